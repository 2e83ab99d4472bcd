//! HTTP and control-socket listeners.

use std::net::SocketAddr;
use std::path::Path;

use foca_agent_os::error::Failure;
use foca_agent_os::hung_files::watch_blocking;
use foca_agent_os::tasks::Tasks;
use foca_http::StatusService;

use crate::context::Context;
use crate::control::Control;
use crate::http::HttpServer;
use crate::options::run_args::AgentOptions;
use crate::ready::Ready;

/// The configured listeners, bound but not yet serving.
pub struct Listeners {
    http: Option<HttpServer>,
    control: Option<Control>,
}

impl Listeners {
    /// Binds the listeners. Call this before joining the cluster, so that peers never see an agent
    /// that then fails to start.
    ///
    /// `bound` is the node's gossip address, from which the default control socket's name is
    /// derived.
    pub fn bind(options: &AgentOptions, bound: SocketAddr) -> Result<Self, Failure> {
        Ok(Self {
            http: HttpServer::bind(options, bound)?,
            control: watch_blocking(&[options.control.as_ref()], || {
                Control::bind(options, bound)
            })?,
        })
    }

    /// Returns the path of the control socket, if there is one.
    pub(crate) fn control_path(&self) -> Option<&Path> {
        self.control.as_ref().and_then(Control::path)
    }

    /// Serves `public` on `--http`, which any host may reach, and `private` on the control socket.
    ///
    /// If there are no listeners, both are dropped, which stops the recording of the event history.
    pub(crate) fn serve(
        self,
        context: &Context,
        ready: Ready,
        public: StatusService,
        private: StatusService,
        tasks: &mut Tasks,
    ) -> Result<(), Failure> {
        if let Some(control) = self.control {
            tasks.spawn(control.serve(private, context.clone(), ready.clone()));
        }
        self.http.map_or(Ok(()), |http| {
            http.serve(&context.options, &public, ready, tasks)
        })
    }
}
