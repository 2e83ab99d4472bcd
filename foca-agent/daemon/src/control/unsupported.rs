//! Stands in for the control server on Windows, whose command line rejects `--control`.

use std::net::SocketAddr;
use std::path::Path;

use foca_http::StatusService;

use crate::Failure;
use crate::cli::run_args::AgentOptions;
use crate::context::Context;
use crate::util::ready::Ready;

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
