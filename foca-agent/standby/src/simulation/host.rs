//! One host: the real runtime, election and state machine, with a model of the supervisor's loop
//! and of the service.

use std::cell::Cell;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use foca_agent_daemon::election::Election;
use foca_agent_daemon::election::lease_exchange::LeaseExchange;
use foca_agent_daemon::lifecycle::LEAVE_TIME_MAX;
use foca_agent_daemon::options::run_args::AgentOptions;
use foca_core::Instant;
use foca_runtime_tokio::Handle;
use foca_sim_network::Machine;
use foca_sim_network::levels::DriverMachine;

use crate::activation::{Action, Activation, GAP_MAX, Report};
use crate::subreaper::kill_at;
use crate::supervisor::POLL_INTERVAL;

thread_local! {
    /// The virtual time in milliseconds.
    static NOW: Cell<u64> = const { Cell::new(0) };
    /// The clock of the host that is being polled.
    static UPTIME: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

fn enter(host: usize, now: Instant) {
    let uptime_at_start = Duration::from_secs([700, 40_000, 0, 702, 5][host]);
    NOW.set(now.as_micros() / 1_000);
    UPTIME.set(uptime_at_start + Duration::from_micros(now.as_micros()));
}

fn uptime() -> Duration {
    UPTIME.get()
}

/// The wrapper is polled at each step, so this needs no waker.
async fn until(is_done: impl Fn() -> bool) {
    poll_fn(|_| {
        if is_done() {
            Poll::Ready(())
        } else {
            Poll::Pending
        }
    })
    .await;
}

/// What faults do to a host's processes. Times are virtual milliseconds.
#[derive(Default)]
pub(super) struct Processes {
    /// When the last process of the service ends.
    pub(super) copy_ends_at: Cell<u64>,
    /// The latest deadline that the subreaper has received.
    deadline: Cell<u64>,
    /// How long the service needs after SIGTERM.
    pub(super) drain: Cell<u64>,
    pub(super) is_heir: Cell<bool>,
    pub(super) has_started: Cell<bool>,
    pub(super) is_stopping: Cell<bool>,
    pub(super) has_agent_left: Cell<bool>,
    pub(super) agent_resumes_at: Cell<u64>,
    pub(super) host_resumes_at: Cell<u64>,
}

impl Processes {
    /// Returns when the subreaper has stopped the copy, if the wrapper dies now.
    pub(super) fn orphan_ends_at(&self, now: u64) -> u64 {
        let now = now.max(self.host_resumes_at.get());
        let deadline = Duration::from_millis(self.deadline.get());
        let killed_at = kill_at(Duration::from_millis(now), deadline).as_millis() as u64;
        let drained_at = now + self.drain.get();
        self.copy_ends_at.get().min(drained_at).min(killed_at)
    }

    fn set_deadline(&self, deadline: Duration) {
        let remaining = deadline.saturating_sub(uptime()).as_millis() as u64;
        self.deadline.set(NOW.get() + remaining);
    }

    fn terminate(&self) {
        let drained_at = NOW.get() + self.drain.get();
        self.copy_ends_at
            .set(self.copy_ends_at.get().min(drained_at));
    }

    fn has_copy(&self) -> bool {
        NOW.get() < self.copy_ends_at.get()
    }

    fn agent_responds(&self) -> bool {
        NOW.get() >= self.agent_resumes_at.get() && !self.has_agent_left.get()
    }
}

struct Wrapper {
    activation: Activation,
    processes: Rc<Processes>,
    handle: Handle,
    election: Election,
    has_leases: bool,
    has_service: bool,
}

impl Wrapper {
    async fn run(mut self) {
        let mut poll_at = uptime() + POLL_INTERVAL;
        let mut sent_at = None;
        while !self.must_exit() {
            let mut action = self.activation.handle_timeout(uptime());
            if action.is_none() && uptime() >= poll_at {
                let sent = *sent_at.get_or_insert_with(uptime);
                if self.processes.agent_responds() || uptime() >= sent + GAP_MAX {
                    let report = self.report();
                    action = self.activation.handle_report(uptime(), sent, report);
                    (poll_at, sent_at) = (uptime() + POLL_INTERVAL, None);
                }
            }

            match action {
                Some(Action::Start | Action::TakeOver) => {
                    assert!(!self.has_service, "a second copy on one host");
                    self.has_service = true;
                    self.processes.copy_ends_at.set(u64::MAX);
                    self.processes.has_started.set(true);
                    self.processes.is_heir.set(action == Some(Action::TakeOver));
                }
                Some(Action::Stop) => self.stop_service().await,
                Some(Action::StepDown) => _ = self.election.step_down(),
                Some(Action::PassLease) => self.pass_lease().await,
                Some(Action::Warn | Action::LeaseLost(_)) | None => {}
            }
            self.processes.set_deadline(self.activation.deadline());
            let step = NOW.get();
            until(|| NOW.get() > step).await;
        }

        let is_crash_loop =
            !self.processes.is_stopping.get() && self.activation.is_crash_loop(uptime());
        self.stop_service().await;
        if !is_crash_loop {
            self.pass_lease().await;
        }
        until(|| NOW.get() >= self.processes.agent_resumes_at.get()).await;
        let _ = self.handle.leave_gracefully(LEAVE_TIME_MAX).await;
    }

    fn must_exit(&self) -> bool {
        let is_stopping = self.processes.is_stopping.get();
        if is_stopping {
            self.processes.terminate();
        }
        let is_done = (is_stopping || self.has_service) && !self.processes.has_copy();
        is_done || self.processes.has_agent_left.get()
    }

    fn report(&mut self) -> Report {
        if !self.processes.agent_responds() {
            return Report::Unresponsive;
        }
        if let Some(confirmed_at) = self.election.leases.claim() {
            self.activation.inherit(confirmed_at);
        }
        Report::from(self.election.status())
    }

    async fn stop_service(&mut self) {
        if !std::mem::take(&mut self.has_service) {
            return;
        }
        let kill_at = self.activation.kill_at(uptime());
        self.processes.set_deadline(kill_at);
        self.processes.terminate();
        until(|| !self.processes.has_copy() || uptime() >= kill_at).await;
        if self.has_leases && !self.processes.has_copy() {
            self.activation.on_ended();
        }
        self.processes.copy_ends_at.set(0);
    }

    async fn pass_lease(&mut self) {
        if let Some(confirmed_at) = self.activation.take_lease()
            && self.processes.agent_responds()
        {
            let _ = self.election.pass_lease(&self.handle, confirmed_at).await;
        }
    }
}

struct WakeFlag(AtomicBool);

impl Wake for WakeFlag {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

pub(super) struct Host {
    number: usize,
    pub(super) driver: DriverMachine,
    pub(super) election: Election,
    pub(super) processes: Rc<Processes>,
    wrapper: Pin<Box<dyn Future<Output = ()>>>,
    agent_tasks: Pin<Box<dyn Future<Output = ()>>>,
    woken: Arc<WakeFlag>,
}

impl Host {
    /// Without leases, the host neither passes nor accepts one.
    pub(super) fn new(
        now: Instant,
        number: usize,
        driver: DriverMachine,
        options: &AgentOptions,
        has_leases: bool,
    ) -> Self {
        enter(number, now);
        let handle = driver.handle().clone();
        let mut election = Election::join(&handle, options).unwrap();
        election.leases = LeaseExchange::new(uptime);

        let (mut queries, agent) = (handle.queries(), election.clone());
        let agent_tasks = async move {
            let dispatch = async {
                while let Some(query) = queries.next().await {
                    if has_leases {
                        agent.leases.handle_query(query);
                    }
                }
            };
            tokio::join!(agent.clone().run(), dispatch, std::future::pending::<()>());
        };

        let wrapper = Wrapper {
            activation: Activation::new(uptime()),
            processes: Rc::default(),
            handle,
            election: election.clone(),
            has_leases,
            has_service: false,
        };
        Self {
            number,
            driver,
            election,
            processes: Rc::clone(&wrapper.processes),
            wrapper: Box::pin(wrapper.run()),
            agent_tasks: Box::pin(agent_tasks),
            woken: Arc::new(WakeFlag(true.into())),
        }
    }

    /// Returns whether the wrapper has exited.
    pub(super) fn poll_wrapper(&mut self, now: Instant) -> bool {
        enter(self.number, now);
        let mut cx = Context::from_waker(Waker::noop());
        let poll = |_: &Handle| self.wrapper.as_mut().poll(&mut cx).is_ready();
        NOW.get() >= self.processes.host_resumes_at.get() && self.driver.command(now, poll)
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
        self.driver.handle_timeout(now);
    }

    fn poll_transmit(&mut self, now: Instant, out: &mut [u8]) -> Option<(SocketAddr, usize)> {
        loop {
            let transmit = self.driver.poll_transmit(now, out);
            if transmit.is_some() || !self.woken.0.swap(false, Ordering::Relaxed) {
                return transmit;
            }
            enter(self.number, now);
            let waker = Waker::from(Arc::clone(&self.woken));
            let _ = self
                .agent_tasks
                .as_mut()
                .poll(&mut Context::from_waker(&waker));
        }
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.driver.poll_timeout()
    }

    fn reads_on(&self) -> bool {
        self.driver.reads_on()
    }
}
