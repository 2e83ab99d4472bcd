//! The accept or reject verdict that a transport receives for each datagram.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::future::Future as _;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use foca_runtime::io::{Instant, Io};
use foca_runtime::protocol::{Node, Reject};
use foca_runtime::{NodeConfig, NodeId, PostcardCodec, start};

use crate::support::sim::Net;

#[derive(Default)]
struct Script {
    elapsed: Duration,
    incoming: VecDeque<Vec<u8>>,
    verdicts: Vec<Result<(), Reject>>,
}

struct ScriptedIo(Rc<RefCell<Script>>);

impl Io for ScriptedIo {
    /// No real host can reach this socket.
    fn is_encrypted(&self) -> bool {
        true
    }

    fn now(&self) -> Instant {
        Instant::ZERO + self.0.borrow().elapsed
    }

    fn poll_recv(
        &mut self,
        _: &mut Context<'_>,
        buf: &mut [u8],
    ) -> Poll<io::Result<(usize, SocketAddr)>> {
        let Some(datagram) = self.0.borrow_mut().incoming.pop_front() else {
            return Poll::Pending;
        };
        buf[..datagram.len()].copy_from_slice(&datagram);
        Poll::Ready(Ok((datagram.len(), Net::addr(1))))
    }

    fn poll_send(&mut self, _: &mut Context<'_>, _: &[u8], _: SocketAddr) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_sleep(&mut self, _: &mut Context<'_>, _: Instant) -> Poll<()> {
        Poll::Pending
    }

    fn handle_verdict(&mut self, verdict: Result<(), Reject>) {
        self.0.borrow_mut().verdicts.push(verdict);
    }
}

fn config(addr: SocketAddr) -> NodeConfig {
    NodeConfig::new(NodeId::new(addr, 1), PostcardCodec).secret("1".repeat(64).as_str())
}

#[test]
fn recorded_datagram_is_valid_only_once() {
    // An `Announce` is also accepted if it names another member.
    for to in [Net::addr(0), Net::addr(2)] {
        let mut sender = Node::new(config(Net::addr(1)), Instant::ZERO).expect("a node");
        sender.join(Instant::ZERO, &to).expect("room");
        let mut buf = [0; 1_500];
        let (_, len) = sender
            .poll_transmit(Instant::ZERO, &mut buf)
            .expect("an `Announce`");

        let script = Rc::<RefCell<Script>>::default();
        let io = ScriptedIo(Rc::clone(&script));
        let (_handle, mut driver) = start(config(Net::addr(0)), io).expect("a node");
        for seconds in [0, 1, 600, 601] {
            script.borrow_mut().elapsed = Duration::from_secs(seconds);
            script.borrow_mut().incoming.push_back(buf[..len].to_vec());
            let cx = &mut Context::from_waker(Waker::noop());
            assert!(Pin::new(&mut driver).poll(cx).is_pending());
        }
        let replayed = Err(Reject::Replayed);
        let expected = [Ok(()), replayed, replayed, replayed];
        assert_eq!(script.borrow().verdicts, expected, "{to}");
    }
}
