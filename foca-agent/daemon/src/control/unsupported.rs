//! Stands in for the control server on Windows, whose command line rejects `--control`.

use std::net::SocketAddr;
use std::path::Path;

use foca_agent_os::error::Failure;
use foca_http::StatusService;

use crate::context::Context;
use crate::options::run_args::AgentOptions;
use crate::ready::Ready;

pub(crate) enum Control {}

impl Control {
    pub(crate) const fn bind(_: &AgentOptions, _: SocketAddr) -> Result<Option<Self>, Failure> {
        Ok(None)
    }

    pub(crate) const fn check(_: &AgentOptions) -> Result<(), Failure> {
        Ok(())
    }

    pub(crate) const fn path(&self) -> Option<&Path> {
        None
    }

    pub(crate) async fn serve(self, _: StatusService, _: Context, _: Ready) {}
}
