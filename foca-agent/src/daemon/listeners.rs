//! Where others ask the agent: the web address and the control socket.

use std::net::SocketAddr;

use foca_http::Board;
use foca_runtime_tokio::Handle;

use crate::Failure;
use crate::cli::args::MemberOptions;
#[cfg(unix)]
use crate::control::Control;
use crate::daemon::http::Web;
use crate::daemon::tasks::Tasks;
use crate::tags::overrides::OwnTags;

/// Those that the options ask for. Nobody answers there yet.
pub(crate) struct Doors {
    web: Option<Web>,
    #[cfg(unix)]
    control: Option<Control>,
}

impl Doors {
    /// An error is best found before others know of us. The member is `bound` to this address.
    #[cfg_attr(
        not(unix),
        expect(unused_variables, reason = "there is no control socket")
    )]
    pub(crate) fn bind(options: &MemberOptions, bound: SocketAddr) -> Result<Self, Failure> {
        Ok(Self {
            web: Web::bind(options)?,
            #[cfg(unix)]
            control: Control::bind(options, bound)?,
        })
    }

    /// The control socket.
    #[cfg(unix)]
    pub(crate) fn socket(&self) -> Option<&std::path::Path> {
        self.control.as_ref().map(Control::path)
    }

    /// Shows these boards from now on: one to everybody, and one at the control socket. Without a door nobody keeps
    /// them, which ends their history.
    #[cfg_attr(
        not(unix),
        expect(unused_variables, reason = "there is no control socket")
    )]
    pub(crate) fn open(
        self,
        [board, own]: [Board; 2],
        handle: &Handle,
        tags: &OwnTags,
        tasks: &mut Tasks,
    ) -> Result<(), Failure> {
        #[cfg(unix)]
        if let Some(control) = self.control {
            tasks.spawn(control.serve(own, tags.clone(), handle.clone()));
        }
        self.web.map_or(Ok(()), |web| web.serve(&board))
    }
}
