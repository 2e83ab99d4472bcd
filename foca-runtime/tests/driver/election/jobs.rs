//! `Election::every` on real drivers. The unit tests of `jobs` cover its decisions.

use std::cell::RefCell;
use std::future::{pending, poll_fn};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use foca_core_support::random::SplitMix64;
use foca_core_support::seed_count;
use foca_runtime::Config;

use super::Election;
use crate::support::log::Log;
use crate::support::poll::now_or_never;
use crate::support::sim::{Member, Net, WakeFlag};

const SECOND: Duration = Duration::from_secs(1);
const STEP: Duration = Duration::from_millis(10);

/// A task that is polled only when it has been woken.
struct Task<'a> {
    future: Option<Pin<Box<dyn Future<Output = ()> + 'a>>>,
    is_woken: Arc<WakeFlag>,
}

struct Cluster<'a> {
    net: &'a Net,
    members: Vec<Member>,
    tasks: Vec<Task<'a>>,
}

impl<'a> Cluster<'a> {
    fn new(net: &'a Net) -> Self {
        Self {
            net,
            members: Vec::new(),
            tasks: Vec::new(),
        }
    }

    /// Starts or restarts a candidate.
    fn start(&mut self, n: u16, quorum: usize) -> Election {
        let generation = 1 + self.net.now().as_micros() / 1_000 + u64::from(n);
        let member = self.net.start(n, generation, |node| {
            let node = node.config(Config::lan()).tags([("role", "worker")]);
            node.seeds((0..quorum as u16 * 2 - 1).map(Net::addr))
        });
        let election = member.handle.election(|it| it.tag("role") == "worker");
        match self.members.get_mut(usize::from(n)) {
            Some(old) => *old = member,
            None => self.members.push(member),
        }
        election.quorum(quorum)
    }

    fn spawn(&mut self, future: impl Future<Output = ()> + 'a) {
        self.tasks.push(Task {
            future: Some(Box::pin(future)),
            is_woken: Arc::new(WakeFlag(AtomicBool::new(true))),
        });
    }

    fn run(&mut self, time: Duration) {
        let end = self.net.now() + time;
        while self.net.now() < end {
            let members = &mut self.members.iter_mut().collect::<Vec<_>>();
            self.net.run(members, STEP);
            for task in &mut self.tasks {
                if task.is_woken.0.swap(false, Ordering::Relaxed) {
                    let waker = Waker::from(Arc::clone(&task.is_woken));
                    let mut cx = Context::from_waker(&waker);
                    task.future
                        .take_if(|it| it.as_mut().poll(&mut cx).is_ready());
                }
            }
        }
    }

    /// Stops a member gracefully, and returns how long that took.
    fn leave(&mut self, n: usize) -> Duration {
        let (start, handle) = (self.net.now(), self.members[n].handle.clone());
        now_or_never(handle.leave_gracefully(3 * SECOND));
        while !handle.has_ended() {
            assert!(self.net.now() < start + 60 * SECOND);
            self.run(STEP);
        }
        self.net.now().duration_since(start)
    }

    /// Runs until just after the next full second.
    fn run_past_tick(&mut self) {
        self.run(Duration::from_micros(
            1_050_000 - self.net.now().as_micros() % 1_000_000,
        ));
    }
}

async fn sleep(net: &Net, time: Duration) {
    let end = net.now() + time;
    poll_fn(|cx| {
        cx.waker().wake_by_ref();
        if net.now() < end {
            Poll::Pending
        } else {
            Poll::Ready(())
        }
    })
    .await;
}

#[test]
fn rolling_restarts_neither_lose_nor_repeat_a_tick() {
    for seed in 0..u64::from(seed_count(4)) {
        let (net, log, ticks) = (&Net::new(), Log::begin(), &RefCell::new(Vec::new()));
        let mut random = SplitMix64::new(seed);
        let duration = Duration::from_millis(random.below(500) as u64);
        let job = move |tick| async move {
            sleep(net, duration).await;
            ticks.borrow_mut().push(tick);
            Ok::<_, String>(())
        };

        let mut cluster = Cluster::new(net);
        for n in 0..3 {
            let election = cluster.start(n, 2);
            cluster.spawn(election.every("job", SECOND, SECOND, job));
        }
        for _ in 0..9 {
            cluster.run(Duration::from_millis(5_000 + random.below(1_000) as u64));
            let n = random.below(3);
            assert!(cluster.leave(n) < 5 * SECOND);
            let election = cluster.start(n as u16, 2);
            cluster.spawn(election.every("job", SECOND, SECOND, job));
        }
        cluster.run(10 * SECOND);

        let ticks = ticks.borrow();
        let last = net.now().as_micros() / 1_000_000 - 1;
        assert!(
            ticks.is_sorted_by(|a, b| a + 1 == *b),
            "seed {seed}: {ticks:?}"
        );
        assert!(ticks.len() > 50 && ticks.contains(&last), "seed {seed}");
        assert!(!log.text().contains("WARN"), "{}", log.text());
        let running = cluster.tasks.iter().filter(|task| task.future.is_some());
        assert_eq!(running.count(), 3, "a task ends with its node");
    }
}

#[test]
fn error_panic_and_timeout_are_logged_and_move_the_job() {
    for (fault, line) in [
        ("error", ": no disk"),
        ("panic", ": it panicked"),
        ("hang", "job report timed out after 2 s"),
    ] {
        let (net, log, hosts) = (&Net::new(), Log::begin(), &RefCell::new(Vec::new()));
        let mut cluster = Cluster::new(net);
        for n in 0..3 {
            let job = move |_| async move {
                hosts.borrow_mut().push(n);
                match (n, fault) {
                    (0, "error") => Err("no disk"),
                    (0, "panic") => panic!("on purpose"),
                    (0, _) => pending().await,
                    _ => Ok(()),
                }
            };
            let election = cluster.start(n, 2);
            cluster.spawn(election.every("report", 10 * SECOND, 2 * SECOND, job));
        }
        cluster.run(65 * SECOND);
        assert_eq!(hosts.borrow()[..6], [0, 0, 0, 1, 1, 1], "{fault}");
        assert_eq!(log.text().matches(line).count(), 3, "{}", log.text());
    }
}

#[test]
fn leave_waits_for_a_run_until_its_timeout() {
    for (duration, wait) in [(3, 3), (100, 8)] {
        let (net, finished) = (&Net::new(), &RefCell::new(0));
        let mut cluster = Cluster::new(net);
        let job = move |_| async move {
            sleep(net, duration * SECOND).await;
            *finished.borrow_mut() += 1;
            Ok::<_, String>(())
        };
        let election = cluster.start(0, 1);
        cluster.spawn(election.every("job", 10 * SECOND, 8 * SECOND, job));
        cluster.run(Duration::from_micros(
            10_000_000 - net.now().as_micros() % 10_000_000,
        ));

        assert_eq!(cluster.leave(0).as_secs(), wait);
        assert_eq!(*finished.borrow(), i32::from(duration == 3));
        let late = election.every("late", SECOND, SECOND, job);
        assert_eq!(now_or_never(late), Some(()));
    }
}

#[test]
fn leave_does_not_wait_for_a_dropped_task_or_forever_for_an_idle_one() {
    for is_dropped in [true, false] {
        let net = &Net::new();
        let mut cluster = Cluster::new(net);
        let election = cluster.start(0, 1);
        let task = election.every("job", SECOND, 5 * SECOND, |_| {
            pending::<Result<(), String>>()
        });
        let _unpolled = (!is_dropped).then_some(task);
        cluster.run(4 * SECOND);
        let took = cluster.leave(0);
        assert!(
            took < 12 * SECOND && (took <= STEP) == is_dropped,
            "{took:?}"
        );
    }
}

#[test]
fn starved_task_starts_no_stale_run() {
    let (net, log, ticks) = (&Net::new(), Log::begin(), &RefCell::new(Vec::new()));
    let mut cluster = Cluster::new(net);
    let job = |tick| async move {
        ticks.borrow_mut().push(tick);
        Ok::<_, String>(())
    };
    let first = net.now().as_micros() / 10_000_000 * 10 + 10;
    let task = cluster.start(0, 1).every("job", 10 * SECOND, SECOND, job);
    cluster.run(15 * SECOND);
    cluster.spawn(task);
    cluster.run(10 * SECOND);

    assert_eq!(*ticks.borrow(), [first + 10]);
    assert!(
        log.text()
            .contains(&format!("skipped tick {first}: the application"))
    );
    let stats = cluster.members[0].handle.driver_stats();
    assert_eq!(stats.job_ticks_skipped, 1);
}

#[test]
fn step_down_waits_until_followers_have_forgotten_the_tick() {
    let net = &Net::new();
    let mut cluster = Cluster::new(net);
    let election = cluster.start(0, 1);
    cluster.spawn(election.every("job", SECOND, SECOND, |_| async { Ok::<_, String>(()) }));
    cluster.run(5 * SECOND);
    cluster.run_past_tick();

    election.step_down();
    cluster.run(80 * STEP);
    assert!(election.leadership().is_some());
    cluster.run(12 * STEP);
    assert!(election.leadership().is_none());
}

#[test]
fn new_member_leaves_ticks_to_the_oldest_until_it_sees_a_leader() {
    let (net, ticks) = (&Net::new(), &RefCell::new(Vec::new()));
    let job = |tick| async move {
        ticks.borrow_mut().push(tick);
        Ok::<_, String>(())
    };
    let mut cluster = Cluster::new(net);
    for n in 0..2 {
        let election = cluster.start(n, 1);
        cluster.spawn(election.every("job", SECOND, SECOND, job));
        cluster.run(if n == 0 { 5_300 } else { 1_500 } * SECOND / 1_000);
    }
    cluster.leave(0);
    cluster.run(10 * SECOND);
    let ticks = ticks.borrow();
    assert!(
        ticks.len() > 15 && ticks.is_sorted_by(|a, b| a + 1 == *b),
        "{ticks:?}"
    );
}

#[test]
#[should_panic(expected = "whole number of seconds")]
fn period_must_be_whole_seconds() {
    let net = Net::new();
    let election = Cluster::new(&net).start(0, 1);
    drop(election.every("job", SECOND * 3 / 2, SECOND, |_| async {
        Ok::<_, String>(())
    }));
}
