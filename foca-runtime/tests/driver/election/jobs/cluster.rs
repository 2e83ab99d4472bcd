//! Candidates with tasks and wall clocks of their own.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Waker};
use std::time::{Duration, UNIX_EPOCH};

use foca_runtime::io::{Clock, Instant};
use foca_runtime::{Config, MemberView};

use crate::election::Election;
use crate::support::log::Log;
use crate::support::poll::now_or_never;
use crate::support::sim::{Member, MemberConfig, MemberHandle, Net, WakeFlag};

pub(crate) const SECOND: Duration = Duration::from_secs(1);

thread_local! {
    /// The network's time, and the Unix time on the host that is running.
    static CLOCKS: Cell<(Instant, Duration)> = const { Cell::new((Instant::ZERO, Duration::ZERO)) };
    /// The total time for which applications find their machine to have been suspended.
    pub(crate) static SUSPENDED: Cell<Duration> = const { Cell::new(Duration::ZERO) };
    /// When a sleeping task must next be polled.
    static ALARM: Cell<Option<Instant>> = const { Cell::new(None) };
}

pub(crate) async fn sleep(time: Duration) {
    let end = CLOCKS.get().0 + time;
    poll_fn(|_| {
        if CLOCKS.get().0 >= end {
            return Poll::Ready(());
        }
        ALARM.set(Some(ALARM.get().map_or(end, |other| other.min(end))));
        Poll::Pending
    })
    .await;
}

pub(crate) fn is_worker(member: &MemberView) -> bool {
    member.tag("role") == "worker"
}

/// The start of a run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Run {
    /// The position of the job among those of its host.
    pub(crate) job: usize,
    pub(crate) tick: u64,
    pub(crate) host: u16,
    pub(crate) at: Instant,
}

pub(crate) struct Process {
    pub(crate) tasks: Vec<Pin<Box<dyn Future<Output = ()>>>>,
    pub(crate) election: Election,
    member: Member,
    is_woken: Arc<WakeFlag>,
    alarm: Option<Instant>,
    pub(crate) is_paused: bool,
    /// Whether only the driver runs.
    pub(crate) is_busy: bool,
}

impl Process {
    /// Polls the driver, and then the tasks if they were woken. Returns whether they were.
    fn poll(&mut self, now: Instant) -> bool {
        self.member.run();
        let is_due = self.alarm.is_some_and(|at| at <= now);
        if self.is_busy || !(self.is_woken.0.swap(false, Ordering::Relaxed) || is_due) {
            return false;
        }
        let waker = Waker::from(Arc::clone(&self.is_woken));
        let mut cx = Context::from_waker(&waker);
        self.tasks
            .retain_mut(|task| task.as_mut().poll(&mut cx).is_pending());
        self.alarm = ALARM.take();
        true
    }
}

pub(crate) struct Cluster {
    pub(crate) net: Net,
    pub(crate) processes: BTreeMap<u16, Process>,
    /// How far each host's wall clock is ahead of the network's time.
    pub(crate) clocks: BTreeMap<u16, Duration>,
    pub(crate) quorum: usize,
    pub(crate) log: Log,
    lines: Vec<String>,
    runs: Rc<RefCell<Vec<Run>>>,
}

impl Cluster {
    pub(crate) fn new(quorum: usize) -> Self {
        let net = Net::new();
        let clock = Clock::new(|| CLOCKS.get().0).with_suspended(|| SUSPENDED.get());
        net.set_clock(clock.with_wall_clock(|| UNIX_EPOCH + CLOCKS.get().1));
        Self {
            net,
            processes: BTreeMap::new(),
            clocks: BTreeMap::new(),
            quorum,
            log: Log::begin(),
            lines: Vec::new(),
            runs: Rc::default(),
        }
    }

    /// Returns the Unix time on a host, and makes it the running one.
    pub(crate) fn enter(&self, host: u16) -> Duration {
        let ahead = self.clocks.get(&host).copied().unwrap_or_default();
        let wall = self.net.now().duration_since(Instant::ZERO) + ahead;
        CLOCKS.set((self.net.now(), wall));
        wall
    }

    pub(crate) fn node(&self, host: u16) -> MemberHandle {
        self.enter(host);
        self.processes[&host].member.handle.clone()
    }

    pub(crate) fn process(&mut self, host: u16) -> &mut Process {
        self.enter(host);
        self.processes.get_mut(&host).expect("a running host")
    }

    /// Starts a candidate without jobs. Of those that start together, the first leads.
    pub(crate) fn start(&mut self, host: u16) -> Election {
        let quorum = self.quorum;
        let seeds = (0..quorum as u16 * 2 - 1).map(Net::addr);
        let join = |node: &MemberHandle| node.election(is_worker).quorum(quorum);
        self.start_with(host, |node| node.seeds(seeds), join)
    }

    /// Like [`start`](Self::start), with other seeds and another election.
    pub(crate) fn start_with(
        &mut self,
        host: u16,
        configure: impl FnOnce(MemberConfig) -> MemberConfig,
        join: impl FnOnce(&MemberHandle) -> Election,
    ) -> Election {
        self.kill(host);
        let generation = self.enter(host).as_millis() as u64 + u64::from(host % 100);
        let member = self.net.start(host, generation, |node| {
            configure(node.config(Config::lan()).tags([("role", "worker")]))
        });
        let election = join(&member.handle);
        let process = Process {
            tasks: Vec::new(),
            election: election.clone(),
            member,
            is_woken: Arc::new(WakeFlag(AtomicBool::new(true))),
            alarm: None,
            is_paused: false,
            is_busy: false,
        };
        self.processes.insert(host, process);
        election
    }

    pub(crate) fn spawn(&mut self, host: u16, task: impl Future<Output = ()> + 'static) {
        let process = self.process(host);
        process.tasks.push(Box::pin(task));
        process.is_woken.0.store(true, Ordering::Relaxed);
    }

    /// Adds a job whose runs take `duration`, and are recorded.
    pub(crate) fn add_job(&mut self, host: u16, name: &str, period: u32, duration: Duration) {
        let runs = Rc::clone(&self.runs);
        let job = self.process(host).tasks.len();
        let run = move |tick| {
            runs.borrow_mut().push(Run {
                job,
                tick,
                host,
                at: CLOCKS.get().0,
            });
            async move {
                sleep(duration).await;
                Ok::<_, String>(())
            }
        };
        let election = &self.process(host).election;
        let task = election.every(name, period * SECOND, 10 * SECOND, run);
        self.spawn(host, task);
    }

    /// Ends a process without a word to its peers or its log.
    pub(crate) fn kill(&mut self, host: u16) {
        self.lines();
        self.enter(host);
        self.processes.remove(&host);
        self.log.take();
    }

    /// Stops a member gracefully, and returns how long that took.
    pub(crate) fn leave(&mut self, host: u16) -> Duration {
        let (start, node) = (self.net.now(), self.node(host));
        now_or_never(node.leave_gracefully(3 * SECOND));
        self.run_until(60 * SECOND, |_| node.has_ended());
        assert!(node.has_ended());
        assert!(self.process(host).tasks.is_empty() || self.process(host).is_busy);
        self.kill(host);
        self.net.now().duration_since(start)
    }

    pub(crate) fn run(&mut self, time: Duration) {
        self.run_until(time, |_| false);
    }

    /// Runs until the clocks that are not ahead show `offset` past a multiple of `period`.
    pub(crate) fn run_to(&mut self, period: u32, offset: Duration) {
        let period = u64::from(period) * 1_000_000;
        let past = (self.net.now().as_micros() - offset.as_micros() as u64) % period;
        self.run(Duration::from_micros(period - past));
    }

    pub(crate) fn run_until(&mut self, time: Duration, mut done: impl FnMut(&Self) -> bool) {
        let end = self.net.now() + time;
        loop {
            let now = self.net.now();
            for host in Vec::from_iter(self.processes.keys().copied()) {
                let process = self.process(host);
                while !process.is_paused && process.poll(now) {}
            }
            if now >= end || done(self) {
                return;
            }
            let alarms = self.processes.values().filter_map(|it| it.alarm);
            let moments = alarms.filter(|at| *at > now).chain(self.net.next_moment());
            self.net.advance(moments.fold(end, Instant::min));
        }
    }

    pub(crate) fn leader(&self) -> Option<u16> {
        self.processes.iter().find_map(|(host, process)| {
            self.enter(*host);
            (!process.is_paused && process.election.leadership().is_some()).then_some(*host)
        })
    }

    pub(crate) fn runs(&self, job: usize) -> Vec<Run> {
        let runs = self.runs.borrow();
        runs.iter().copied().filter(|run| run.job == job).collect()
    }

    pub(crate) fn ticks(&self, job: usize) -> Vec<u64> {
        self.runs(job).iter().map(|run| run.tick).collect()
    }

    /// Returns the log of all hosts.
    pub(crate) fn lines(&mut self) -> &[String] {
        self.lines.extend(self.log.take());
        &self.lines
    }

    pub(crate) fn logged(&mut self, text: &str) -> usize {
        self.lines().iter().filter(|it| it.contains(text)).count()
    }

    /// Asserts that a job has run each tick once and in order, up to the last few seconds.
    #[track_caller]
    pub(crate) fn assert_exact(&self, job: usize, period: u64) {
        let ticks = self.ticks(job);
        assert!(ticks.is_sorted_by(|a, b| a + period == *b), "{ticks:?}");
        let now = self.net.now().as_micros() / 1_000_000;
        assert!(ticks.last().is_some_and(|last| last + period >= now));
    }
}
