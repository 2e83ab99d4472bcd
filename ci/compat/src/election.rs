//! Leader election in a mixed-version cluster, with handovers while tags change.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

/// Even-numbered members run the released version.
const MEMBERS: u16 = 4;

/// Virtual time between two polls of a driver.
pub(crate) const STEP_MICROS: u64 = 10_000;

/// A lossless network and its clock.
#[derive(Default)]
pub(crate) struct Wire {
    pub(crate) now_micros: u64,
    inboxes: BTreeMap<SocketAddr, VecDeque<(Vec<u8>, SocketAddr)>>,
}

pub(crate) struct Socket(pub(crate) SocketAddr, pub(crate) Rc<RefCell<Wire>>);

/// A driver of either version, behind the calls that both support.
struct Worker {
    driver: Pin<Box<dyn Future<Output = io::Result<()>>>>,
    leading: Box<dyn Fn() -> Option<u64>>,
    step_down: Box<dyn Fn()>,
    set_load: Box<dyn Fn(u64)>,
}

pub(crate) fn addr(number: u16) -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], 7_000 + number))
}

macro_rules! version {
    ($start:ident, $runtime:ident) => {
        impl $runtime::Io for Socket {
            fn now(&self) -> $runtime::Instant {
                $runtime::Instant::from_micros(self.1.borrow().now_micros)
            }

            fn poll_recv(
                &mut self,
                _: &mut Context<'_>,
                buf: &mut [u8],
            ) -> Poll<io::Result<(usize, SocketAddr)>> {
                let mut wire = self.1.borrow_mut();
                let Some((datagram, from)) = wire.inboxes.entry(self.0).or_default().pop_front()
                else {
                    return Poll::Pending;
                };
                buf[..datagram.len()].copy_from_slice(&datagram);
                Poll::Ready(Ok((datagram.len(), from)))
            }

            fn poll_send(
                &mut self,
                _: &mut Context<'_>,
                datagram: &[u8],
                to: SocketAddr,
            ) -> Poll<io::Result<()>> {
                let mut wire = self.1.borrow_mut();
                let inbox = wire.inboxes.entry(to).or_default();
                inbox.push_back((datagram.to_vec(), self.0));
                Poll::Ready(Ok(()))
            }

            fn poll_sleep(&mut self, _: &mut Context<'_>, _: $runtime::Instant) -> Poll<()> {
                Poll::Pending
            }
        }

        #[allow(deprecated, reason = "the oldest releases have no `Election`")]
        fn $start(number: u16, wire: &Rc<RefCell<Wire>>) -> Worker {
            let id = $runtime::NodeId::new(addr(number), 10 + u64::from(number));
            let config = $runtime::NodeConfig::new(id, $runtime::PostcardCodec)
                .random_seed(number.into())
                .seeds([addr(0)])
                .tags([("role", "worker")]);
            let socket = Socket(addr(number), Rc::clone(wire));
            let (node, driver) = $runtime::start(config, socket).expect("a valid configuration");
            let [leader, resigner] = [node.clone(), node.clone()];
            Worker {
                driver: Box::pin(driver),
                leading: Box::new(move || leader.leading(|member| member.tag("role") == "worker")),
                step_down: Box::new(move || resigner.step_down()),
                set_load: Box::new(move |load| {
                    let tags = [("role", "worker".to_owned()), ("load", load.to_string())];
                    node.set_tags(tags).expect("short tags");
                }),
            }
        }
    };
}

version!(start_released, released_runtime);
version!(start_current, foca_runtime);

/// Returns whether the members lead in turn, without overlap. A member that has stepped down is not
/// polled until its next turn.
pub(crate) fn passes() -> bool {
    let wire = Rc::<RefCell<Wire>>::default();
    let mut workers: Vec<Worker> = (0..MEMBERS)
        .map(|number| match number % 2 {
            0 => start_released(number, &wire),
            _ => start_current(number, &wire),
        })
        .collect();
    let mut leaders: Vec<usize> = Vec::new();
    let mut overlaps = 0;
    for second in 1..=96 {
        for _ in 0..1_000_000 / STEP_MICROS {
            wire.borrow_mut().now_micros += STEP_MICROS;
            for worker in &mut workers {
                let cx = &mut Context::from_waker(Waker::noop());
                assert!(worker.driver.as_mut().poll(cx).is_pending());
            }
        }
        let leading: Vec<usize> = (0..workers.len())
            .filter(|number| leaders.last() != Some(number))
            .filter(|number| (workers[*number].leading)().is_some())
            .collect();
        overlaps += usize::from(leading.len() > 1);
        if let (0, Some(leader)) = (second % 12, leading.first()) {
            (workers[*leader].step_down)();
            leaders.push(*leader);
        }
        workers.iter().for_each(|worker| (worker.set_load)(second));
    }
    let passes = overlaps == 0 && leaders == [0, 1, 2, 3, 0, 1, 2, 3];
    let verdict = if passes { "holds" } else { "MISSED" };
    println!("election: leaders {leaders:?}, {overlaps} overlaps: {verdict}");
    passes
}
