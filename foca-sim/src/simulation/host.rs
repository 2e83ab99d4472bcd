//! A machine that runs a driver and a tokio runtime on one clock.
//!
//! The tasks run in *ticks*, on whole milliseconds since the host's start. Tokio does not reveal
//! its next deadline, so a host ticks after anything that may have woken a task, and otherwise once
//! per step.

use std::cell::Cell;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::pin::Pin;
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

use foca_core::Instant;
use foca_sim_network::Machine;
use foca_sim_network::levels::DriverMachine;
use tokio::runtime::{Builder, Runtime};
use tokio::time::{advance, sleep};

use super::panics::FirstPanic;

/// The resolution of tokio's timers.
pub(super) const TICK: Duration = Duration::from_millis(1);

/// A node and its application's tasks, started by [`Simulation::start`](crate::Simulation::start).
#[derive(Debug)]
pub struct Host {
    pub(super) runtime: Runtime,
    driver: DriverMachine,
    /// The time that tokio's clock shows: a millisecond after the previous tick.
    tokio_now: Instant,
    /// When the tasks run next: at `tokio_now`, or whole milliseconds later.
    next_tick: Cell<Instant>,
    /// The longest time between two ticks.
    step: Rc<Cell<Duration>>,
    first_panic: FirstPanic,
}

impl Host {
    #[cfg_attr(not(tokio_unstable), expect(unused_variables))]
    pub(super) fn new(
        driver: DriverMachine,
        now: Instant,
        step: Rc<Cell<Duration>>,
        seed: u64,
    ) -> Self {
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
            tokio_now: now,
            next_tick: Cell::new(now),
            step,
            first_panic,
        }
    }

    /// Polls `future` once, unless the host has missed its tick, as it does while it is paused.
    pub(super) fn poll<F: Future>(&self, now: Instant, mut future: Pin<&mut F>) -> Poll<F::Output> {
        if self.tokio_now <= now {
            return Poll::Pending;
        }
        self.run(poll_fn(|cx| Poll::Ready(future.as_mut().poll(cx))))
    }

    /// Schedules a tick for the first whole millisecond after `now`. Returns whether that is
    /// earlier than planned.
    pub(super) fn wake_after(&self, now: Instant) -> bool {
        let planned = self.next_tick.get();
        self.wake_at(now + Duration::from_micros(1));
        self.next_tick.get() < planned
    }

    /// Schedules a tick for the first whole millisecond from `at` on.
    fn wake_at(&self, at: Instant) {
        let micros = at.as_micros().saturating_sub(self.tokio_now.as_micros());
        let tick = self.tokio_now + Duration::from_millis(micros.div_ceil(1_000));
        self.next_tick.set(self.next_tick.get().min(tick));
    }

    fn is_driver_due(&self, now: Instant) -> bool {
        self.driver.poll_timeout().is_some_and(|at| at <= now)
    }

    /// Runs the tasks until all are idle.
    fn tick(&mut self, now: Instant) {
        // Tokio's clock is late after a long step, a pause or a clock jump. It must stay on a whole
        // millisecond, or it would round each `sleep` up.
        let late = Duration::from_millis((now.as_micros() - self.tokio_now.as_micros()) / 1_000);
        let tick = self.tokio_now + late;
        self.tokio_now = tick + TICK;
        self.next_tick.set(tick + self.step.get());

        self.run(async {
            // With `sleep`, tasks would run in the past, and their timeouts would expire before the
            // node has sent anything.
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
        self.wake_at(now);
    }

    fn handle_refused(&mut self, now: Instant, datagram: &[u8]) {
        self.driver.handle_refused(now, datagram);
        self.wake_at(now);
    }

    fn handle_timeout(&mut self, now: Instant) {
        let is_driver_due = self.is_driver_due(now);
        if is_driver_due {
            self.driver.handle_timeout(now);
        }
        if self.next_tick.get() <= now {
            // The tasks read the node's clock, which only advances when the driver is called.
            self.driver.command(now, |_| ());
            self.tick(now);
        } else if is_driver_due {
            // While the socket is blocked, the driver runs here instead of in `poll_transmit`.
            self.wake_after(now);
        }
    }

    fn poll_transmit(&mut self, now: Instant, out: &mut [u8]) -> Option<(SocketAddr, usize)> {
        let is_driver_due = self.is_driver_due(now);
        let transmit = self.driver.poll_transmit(now, out);
        if is_driver_due || transmit.is_some() {
            self.wake_after(now);
        }
        transmit
    }

    fn poll_timeout(&self) -> Option<Instant> {
        let tick = self.next_tick.get();
        Some(self.driver.poll_timeout().map_or(tick, |at| at.min(tick)))
    }

    fn reads_on(&self) -> bool {
        self.driver.reads_on()
    }
}
