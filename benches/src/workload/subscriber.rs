//! Workload that carries one membership update from a driver's socket to a subscriber.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};

use foca_core::{Instant, Member, Wire};
use foca_runtime::io::Io;
use foca_runtime::{Driver, Handle, NodeConfig, PostcardCodec, Updates, start};

use super::Workload;
use crate::bench_node::{Message, write};
use crate::identity::{Id, others};

/// Number of datagrams prepared per batch.
const DATAGRAMS: usize = 256;

/// A workload in which each run delivers a datagram that tells a running node of one peer's
/// restart.
pub struct WatchedNode {
    members: Vec<Id>,
    /// Index of the most recently restarted peer.
    next: usize,
    datagrams: Vec<Vec<u8>>,
    socket: Socket,
    driver: Driver<Socket, Id>,
    handle: Handle<Id>,
    /// The subscription to membership updates, if any.
    subscriber: Option<Updates<Id>>,
    changes: usize,
    runs: usize,
}

impl WatchedNode {
    /// Creates a node with `members` peers, and with a subscriber if `is_watched` is set.
    #[must_use]
    pub fn new(members: usize, is_watched: bool) -> Self {
        let members: Vec<Id> = others(members);
        let socket = Socket::default();
        let config = NodeConfig::new(Id::new(0), PostcardCodec)
            .receive_meta(false)
            .saved(members.iter().map(|id| Member::alive(*id)));
        let (handle, driver) = start(config, socket.clone()).expect("a valid configuration");
        let mut subscriber = is_watched.then(|| handle.watch());
        if let Some(subscriber) = &mut subscriber {
            let first = subscriber.try_next().expect("the first update");
            assert_eq!(first.changes.len(), members.len() + 1);
        }
        let mut node = Self {
            members,
            next: 0,
            datagrams: Vec::new(),
            socket,
            driver,
            handle,
            subscriber,
            changes: 0,
            runs: 0,
        };
        node.write_datagrams();
        node
    }

    fn write_datagrams(&mut self) {
        let from = self.members[0];
        for _ in 0..DATAGRAMS {
            // Skip the sender, which never restarts.
            self.next = self.next % (self.members.len() - 1) + 1;
            let member = &mut self.members[self.next];
            member.generation += 1;
            let update = [Member::alive(*member)];
            let datagram = write(Wire::Native, from, Message::Gossip, &update);
            self.datagrams.push(datagram);
        }
        self.datagrams.reverse();
    }
}

impl Workload for WatchedNode {
    fn runs_left(&self) -> u64 {
        self.datagrams.len() as u64
    }

    fn replenish(&mut self) {
        self.verify();
        if self.members[self.next].generation > u16::MAX - DATAGRAMS as u16 {
            *self = Self::new(self.members.len(), self.subscriber.is_some());
        } else {
            self.write_datagrams();
        }
    }

    fn run(&mut self, runs: u64) {
        for _ in 0..runs {
            self.socket
                .deliver(self.datagrams.pop().expect("runs are left"));
            let polled = Pin::new(&mut self.driver).poll(&mut Context::from_waker(Waker::noop()));
            assert!(polled.is_pending());
            if let Some(update) = self.subscriber.as_mut().and_then(Updates::try_next) {
                self.changes += update.changes.len();
            }
            while self.handle.events().try_next().is_some() {}
            self.runs += 1;
        }
    }

    fn verify(&self) {
        assert_eq!(
            self.handle.stats().updates_applied as usize,
            self.members.len() + self.runs
        );
        if self.subscriber.is_some() {
            assert_eq!(
                self.changes,
                2 * self.runs,
                "each restart must cause one departure and one join"
            );
        }
    }
}

/// A mock socket that holds one inbound datagram and has a frozen clock.
#[derive(Clone, Default)]
struct Socket(Arc<Mutex<Option<Vec<u8>>>>);

impl Socket {
    fn inbox(&self) -> std::sync::MutexGuard<'_, Option<Vec<u8>>> {
        self.0.lock().expect("lock is not poisoned")
    }

    fn deliver(&self, datagram: Vec<u8>) {
        *self.inbox() = Some(datagram);
    }
}

impl Io for Socket {
    /// No real host can reach this socket.
    fn is_encrypted(&self) -> bool {
        true
    }

    fn now(&self) -> Instant {
        Instant::ZERO
    }

    fn poll_recv(
        &mut self,
        _: &mut Context<'_>,
        buf: &mut [u8],
    ) -> Poll<io::Result<(usize, SocketAddr)>> {
        let Some(datagram) = self.inbox().take() else {
            return Poll::Pending;
        };
        buf[..datagram.len()].copy_from_slice(&datagram);
        Poll::Ready(Ok((datagram.len(), Id::new(1).addr)))
    }

    fn poll_send(&mut self, _: &mut Context<'_>, _: &[u8], _: SocketAddr) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_sleep(&mut self, _: &mut Context<'_>, _: Instant) -> Poll<()> {
        Poll::Pending
    }
}
