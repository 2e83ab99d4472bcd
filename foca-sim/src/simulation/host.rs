//! A machine that runs a driver and a tokio runtime on one clock.

use std::future::poll_fn;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::Poll;
use std::time::Duration;

use foca_core::Instant;
use foca_sim_network::Machine;
use foca_sim_network::levels::DriverMachine;
use tokio::runtime::{Builder, Runtime};
use tokio::time::{advance, sleep};

use super::panics::FirstPanic;

/// The resolution of tokio's timers. Tokio does not reveal its next deadline, so a host runs its
/// tasks this often.
pub(super) const TICK: Duration = Duration::from_millis(1);

/// A node and its application's tasks, started by [`Simulation::start`](crate::Simulation::start).
#[derive(Debug)]
pub struct Host {
    pub(super) runtime: Runtime,
    driver: DriverMachine,
    /// When the tasks run next. Between two ticks, tokio's clock already shows this time.
    next_tick: Instant,
    first_panic: FirstPanic,
}

impl Host {
    #[cfg_attr(not(tokio_unstable), expect(unused_variables))]
    pub(super) fn new(driver: DriverMachine, now: Instant, seed: u64) -> Self {
        let mut builder = Builder::new_current_thread();
        builder.enable_time().start_paused(true);
        #[cfg(tokio_unstable)]
        builder.rng_seed(tokio::runtime::RngSeed::from_bytes(&seed.to_le_bytes()));

        // These threads run the closures of `spawn_blocking`.
        let first_panic = FirstPanic::default();
        let shared = first_panic.clone();
        builder.on_thread_start(move || shared.watch_thread());

        Self {
            runtime: builder.build().expect("a runtime without I/O"),
            driver,
            next_tick: now,
            first_panic,
        }
    }

    /// Polls `future` once, unless the host has missed its tick, as it does while it is paused.
    pub(super) fn poll<F: Future>(&self, now: Instant, mut future: Pin<&mut F>) -> Poll<F::Output> {
        if self.next_tick <= now {
            return Poll::Pending;
        }
        self.run(poll_fn(|cx| Poll::Ready(future.as_mut().poll(cx))))
    }

    /// Runs the tasks until all are idle.
    fn tick(&mut self, now: Instant) {
        // The host is late after a pause or a clock jump. Tokio's clock must stay on a whole
        // millisecond, or it would round each `sleep` up.
        let late = Duration::from_millis((now.as_micros() - self.next_tick.as_micros()) / 1_000);
        self.next_tick = self.next_tick + late + TICK;
        self.run(async {
            if !late.is_zero() {
                advance(late).await;
            }
            // A paused clock advances only once every task is idle.
            sleep(TICK).await;
        });
    }

    fn run<F: Future>(&self, future: F) -> F::Output {
        self.first_panic.watch_thread();
        let output = self.runtime.block_on(future);
        if let Some(panic) = self.first_panic.finish() {
            let addr = self.driver.handle().identity().socket_addr();
            panic!("a task on {addr} {panic}");
        }
        output
    }
}

impl Machine for Host {
    type Addr = SocketAddr;

    fn handle_datagram(&mut self, now: Instant, datagram: &[u8]) {
        self.driver.handle_datagram(now, datagram);
    }

    fn handle_refused(&mut self, now: Instant, datagram: &[u8]) {
        self.driver.handle_refused(now, datagram);
    }

    fn handle_timeout(&mut self, now: Instant) {
        if self.driver.poll_timeout().is_some_and(|at| at <= now) {
            self.driver.handle_timeout(now);
        }
        if self.next_tick <= now {
            // The tasks read the node's clock, which only advances when the driver is called.
            self.driver.command(now, |_| ());
            self.tick(now);
        }
    }

    fn poll_transmit(&mut self, now: Instant, out: &mut [u8]) -> Option<(SocketAddr, usize)> {
        self.driver.poll_transmit(now, out)
    }

    fn poll_timeout(&self) -> Option<Instant> {
        let driver = self.driver.poll_timeout();
        Some(driver.map_or(self.next_tick, |at| at.min(self.next_tick)))
    }

    fn reads_on(&self) -> bool {
        self.driver.reads_on()
    }
}
