//! Compiles the member that most programs run, so that they need not.
//!
//! A member is generic, and each program that runs one compiles it. With `opt-level` 0 or 1 the compiler takes what a
//! library has compiled for the same types instead.

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll};

use crate::{Instant, Io, NodeConfig, NodeId, PostcardCodec, start};

/// Nothing calls it: it is compiled because a static that must be kept points at it.
#[used]
static MEMBER: fn(NodeConfig<NodeId, PostcardCodec>, Nowhere) = member;

fn member(config: NodeConfig<NodeId, PostcardCodec>, io: Nowhere) {
    if let Ok((handle, driver)) = start(config, io) {
        let futures: [Box<dyn Future<Output = _>>; 1] = [Box::new(driver)];
        drop((handle.clone(), handle.watch(), handle.view(), futures));
    }
}

/// A socket that cannot exist: what depends on the executor is compiled with it.
enum Nowhere {}

impl Io for Nowhere {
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
