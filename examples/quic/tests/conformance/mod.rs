// SPDX-License-Identifier: CC0-1.0
//! The conformance suite, with members addressed by public key.

use std::cell::{Cell, RefCell};
use std::io;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use foca_quic_example::{MemberId, PublicKey, Quic};
use foca_runtime::testing::testbed::{NODES_MAX, Testbed};
use foca_runtime_tokio::TokioTime;
use foca_runtime_tokio::io::{Instant, Transport as _, TransportIo};
use tokio::runtime::{Builder, Runtime};

use crate::{Host, directory};

struct OverQuic {
    /// The last one injects datagrams.
    hosts: [Host; NODES_MAX + 1],
    opened: Cell<usize>,
    injector: RefCell<Option<Quic>>,
    runtime: Runtime,
}

impl OverQuic {
    fn new() -> Self {
        let runtime = Builder::new_current_thread().enable_all().build();
        Self {
            hosts: std::array::from_fn(|_| Host::new()),
            opened: Cell::new(0),
            injector: RefCell::new(None),
            runtime: runtime.expect("a runtime"),
        }
    }
}

impl Testbed for OverQuic {
    type Id = MemberId;
    type Io = TransportIo<Quic, TokioTime>;

    fn open(&self) -> (Self::Io, MemberId) {
        let host = &self.hosts[self.opened.replace(self.opened.get() + 1)];
        let time = TokioTime::new().expect("a runtime");
        let io = TransportIo::new(host.open(directory(&self.hosts)), time);
        (io, MemberId::starting_now(host.public()))
    }

    fn inject(&self, datagram: &[u8], to: PublicKey) -> io::Result<()> {
        let open = || self.hosts[NODES_MAX].open(directory(&self.hosts));
        let mut injector = self.injector.borrow_mut();
        let quic = injector.get_or_insert_with(open);
        let cx = &mut Context::from_waker(Waker::noop());
        match quic.poll_send(cx, Instant::ZERO, datagram, to) {
            Poll::Ready(sent) => sent,
            Poll::Pending => unreachable!("sends are queued"),
        }
    }

    fn spawn(&self, future: impl Future<Output = ()> + Send + 'static) {
        self.runtime.spawn(future);
    }

    async fn sleep(&self, duration: Duration) {
        tokio::time::sleep(duration).await;
    }

    fn block_on<T>(&self, future: impl Future<Output = T>) -> T {
        self.runtime.block_on(future)
    }
}

foca_runtime::transport_conformance!(OverQuic::new());
