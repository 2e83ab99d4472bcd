//! The [`Transport`] that combines accepted and dialled connections.

use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::{fmt, io};

use foca_core::{Instant, Reject, RoundTrip};

use crate::io::adapter::WriteMetrics;
use crate::io::transport::Transport;
use crate::tcp::counters::Counters;
use crate::tcp::dialled_peer::Frame;
use crate::tcp::inbound::Inbound;
use crate::tcp::limits::Limits;
use crate::tcp::network::{Network, is_out_of_files};
use crate::tcp::outbound::Outbound;
use crate::tcp::signal::Task;

/// A [`Transport`] that carries datagrams over TCP. It spawns no tasks.
pub struct Tcp<N: Network> {
    network: N,
    inbound: Inbound<N::Stream>,
    outbound: Outbound<N::Stream>,
    task: Task,
    counters: Arc<Counters>,
}

impl<N: Network> Tcp<N> {
    /// Creates a transport on a listener.
    pub fn new(network: N, limits: Limits) -> Self {
        let limits = limits.at_least_one();
        let task = Task::default();
        let counters = Arc::<Counters>::default();
        Self {
            network,
            inbound: Inbound::new(limits, task.clone(), Arc::clone(&counters)),
            outbound: Outbound::new(limits, task.clone(), Arc::clone(&counters)),
            task,
            counters,
        }
    }
}

/// Returns a dial function that closes an unverified connection if no file descriptor is left, so
/// that idle connections cannot keep the node from responding.
fn dialler<N: Network>(
    network: &mut N,
    inbound: &mut Inbound<N::Stream>,
) -> impl FnMut(SocketAddr) -> io::Result<N::Stream> {
    |to| match network.dial(to) {
        Err(error) if is_out_of_files(&error) && inbound.release_file() => network.dial(to),
        dialled => dialled,
    }
}

impl<N: Network> Transport for Tcp<N> {
    type Addr = SocketAddr;

    fn poll_recv(
        &mut self,
        cx: &mut Context<'_>,
        now: Instant,
        buf: &mut [u8],
    ) -> Poll<io::Result<(usize, SocketAddr)>> {
        self.task.register(cx);
        let interval = self.outbound.sweep_interval(now);
        self.inbound.sweep(now, interval);
        self.inbound.poll_recv(&mut self.network, now, buf).map(Ok)
    }

    fn poll_send(
        &mut self,
        cx: &mut Context<'_>,
        now: Instant,
        datagram: &[u8],
        to: SocketAddr,
    ) -> Poll<io::Result<()>> {
        self.task.register(cx);
        let mut frame = Frame::new(datagram)?;
        if !self.outbound.contains(to) {
            match self.inbound.respond(frame, to) {
                Some(unsent) => frame = unsent,
                None => return Poll::Ready(Ok(())),
            }
        }
        let mut dial = dialler(&mut self.network, &mut self.inbound);
        Poll::Ready(self.outbound.send(&mut dial, now, frame, to))
    }

    fn poll_refused(
        &mut self,
        cx: &mut Context<'_>,
        now: Instant,
        quoted: &mut [u8],
    ) -> Poll<(usize, SocketAddr)> {
        self.task.register(cx);
        let mut dial = dialler(&mut self.network, &mut self.inbound);
        self.outbound.poll(&mut dial, now);
        let Some((frame, to)) = self.outbound.take_refused() else {
            return Poll::Pending;
        };
        let len = frame.datagram().len().min(quoted.len());
        quoted[..len].copy_from_slice(&frame.datagram()[..len]);
        Poll::Ready((len, to))
    }

    fn handle_verdict(&mut self, now: Instant, verdict: Result<(), Reject>) {
        self.inbound.handle_verdict(now, verdict.is_ok());
    }

    fn handle_round_trip(&mut self, now: Instant, peer: SocketAddr, step: RoundTrip) {
        self.outbound.handle_round_trip(now, peer, step);
    }

    fn deadline(&self) -> Option<Instant> {
        let deadlines = [self.inbound.deadline(), self.outbound.deadline()];
        deadlines.into_iter().flatten().min()
    }

    fn handle_deadline(&mut self, cx: &mut Context<'_>, now: Instant) {
        self.task.register(cx);
        self.inbound.handle_deadline(now);
        let mut dial = dialler(&mut self.network, &mut self.inbound);
        self.outbound.handle_deadline(&mut dial, now);
    }

    /// Returns whether all queued datagrams have been written. Ignores peers that are
    /// stalled, so that one unreachable peer does not hold up a graceful
    /// leave.
    fn is_flushed(&self) -> bool {
        self.outbound.is_flushed()
    }

    fn metrics(&self) -> Option<WriteMetrics> {
        let counters = Arc::clone(&self.counters);
        Some(Arc::new(move |writer| counters.write(writer)))
    }

    fn bound_to(&self) -> Option<SocketAddr> {
        Some(self.network.local_addr())
    }
}

impl<N: Network> fmt::Debug for Tcp<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tcp")
            .field("local_addr", &self.network.local_addr())
            .finish_non_exhaustive()
    }
}
