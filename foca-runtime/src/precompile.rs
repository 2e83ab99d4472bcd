//! Precompiled instance of the default node type, to speed up debug builds of applications.
//!
//! The node is generic, so every application would otherwise compile it again. At `opt-level` 0 and
//! 1, rustc reuses the instantiations that a dependency already contains.

use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll};

use crate::io::Instant;
use crate::io::adapter::Io;
use crate::{NodeConfig, start};

/// A pointer to a function that starts a default node. The function is never called, but this
/// `#[used]` static forces the compiler to instantiate it.
#[used]
static MEMBER: fn(NodeConfig, NeverIo) = member;

fn member(config: NodeConfig, io: NeverIo) {
    if let Ok((handle, driver)) = start(config, io) {
        let futures: [Box<dyn Future<Output = _>>; 1] = [Box::new(driver)];
        drop((handle.clone(), handle.watch(), handle.view(), futures));
    }
}

/// An uninhabited `Io`, so that no executor-specific code is instantiated.
enum NeverIo {}

impl Io for NeverIo {
    fn now(&self) -> Instant {
        match *self {}
    }

    fn poll_recv(
        &mut self,
        _: &mut Context<'_>,
        _: &mut [u8],
    ) -> Poll<io::Result<(usize, SocketAddr)>> {
        match *self {}
    }

    fn poll_send(&mut self, _: &mut Context<'_>, _: &[u8], _: SocketAddr) -> Poll<io::Result<()>> {
        match *self {}
    }

    fn poll_sleep(&mut self, _: &mut Context<'_>, _: Instant) -> Poll<()> {
        match *self {}
    }
}
