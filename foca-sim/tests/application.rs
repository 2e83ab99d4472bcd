//! Tests of `Simulation`. They are a program of their own, so that they build quickly with
//! `--cfg tokio_unstable`.

use std::future::{pending, ready};
use std::net::SocketAddr;
use std::panic::resume_unwind;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use foca_runtime::limits::LOOKUPS_MAX;
use foca_runtime::{Change, GoneReason, Handle};
use foca_sim::{Link, Simulation};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};
use tokio::sync::oneshot;
use tokio::task::{spawn_blocking, yield_now};
use tokio::time::{Instant, interval, sleep, timeout};

const MILLI: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);
const COARSE_STEP: Duration = Duration::from_millis(100);

fn addr(host: u8) -> SocketAddr {
    ([10, 0, 0, host], 7946).into()
}

fn start(sim: &mut Simulation, host: u8) -> Handle {
    let node = sim.start(addr(host), |config| config.seeds([addr(1), addr(2)]));
    node.expect("a valid configuration")
}

fn one_host() -> Simulation {
    let mut sim = Simulation::new(1);
    start(&mut sim, 1);
    sim
}

fn two_hosts() -> (Simulation, [Handle; 2]) {
    let mut sim = Simulation::new(1);
    let nodes = [1, 2].map(|host| start(&mut sim, host));
    sim.run_for(SECOND);
    (sim, nodes)
}

#[derive(Clone, Default)]
struct Log<T>(Arc<Mutex<Vec<T>>>);

impl<T> Log<T> {
    fn push(&self, entry: T) {
        self.0.lock().expect("not poisoned").push(entry);
    }

    fn take(&self) -> Vec<T> {
        std::mem::take(&mut self.0.lock().expect("not poisoned"))
    }
}

/// Logs tokio's time in milliseconds after each sleep of 100 ms, from a task that a task spawns.
fn log_timer(sim: &Simulation, host: u8) -> Log<u128> {
    let log = Log::default();
    let times = log.clone();
    let timer = async move {
        let started = Instant::now();
        loop {
            sleep(100 * MILLI).await;
            times.push(started.elapsed().as_millis());
        }
    };
    sim.spawn(addr(host), async { drop(tokio::spawn(timer)) });
    log
}

async fn echo(node: Handle) {
    let mut queries = node.queries();
    while let Some(query) = queries.next().await {
        let payload = query.payload.clone();
        query.respond(payload).expect("a short response");
    }
}

async fn next_departure(node: Handle) -> Option<GoneReason> {
    let mut updates = node.watch();
    loop {
        for change in &updates.next().await?.changes {
            if let Change::Gone(_, reason) = change {
                return Some(*reason);
            }
        }
    }
}

#[test]
fn timers_fire_at_the_time_of_the_network() {
    let mut sim = one_host();
    let log = log_timer(&sim, 1);
    sim.run_for(299 * MILLI);
    assert_eq!(log.take(), [100, 200]);
    sim.run_for(MILLI);
    assert_eq!(log.take(), [300]);
}

#[test]
fn query_does_not_wait_for_a_timer_of_the_driver() {
    let (mut sim, [client, server]) = two_hosts();
    sim.spawn(addr(2), echo(server.clone()));
    let server = server.identity();
    for _ in 0..20 {
        let deadline = sim.now() + 8 * MILLI;
        let response = sim.block_on(addr(1), client.query(&server, "echo", b"hi", SECOND));
        assert_eq!(response.unwrap(), b"hi");
        assert!(sim.now() <= deadline);
    }
}

#[test]
fn command_from_the_test_is_noticed() {
    let (mut sim, [a, b]) = two_hosts();
    let departure = sim.spawn(addr(1), next_departure(a));
    sim.run_for(MILLI);
    b.leave();
    sim.run_for(5 * MILLI);
    assert!(departure.is_finished());
}

#[test]
fn tasks_outlive_a_graceful_leave() {
    let (mut sim, [a, b]) = two_hosts();
    let departure = sim.spawn(addr(1), next_departure(a));
    sim.block_on(addr(2), b.leave_gracefully(3 * SECOND))
        .unwrap();
    let reason = sim.block_on(addr(2), departure).unwrap();
    assert_eq!(reason, Some(GoneReason::Left));
}

#[test]
fn crash_drops_the_tasks_without_a_graceful_leave() {
    struct LeaveOnDrop(Handle);

    impl Drop for LeaveOnDrop {
        fn drop(&mut self) {
            self.0.leave();
        }
    }

    for crash in [foca_sim::Network::remove, foca_sim::Network::kill] {
        let (mut sim, [a, b]) = two_hosts();
        let logs = [1, 2].map(|host| log_timer(&sim, host));
        let task = sim.spawn(addr(2), async {
            let _guard = LeaveOnDrop(b);
            pending::<()>().await;
        });
        sim.run_for(MILLI);

        crash(&mut sim, &addr(2));
        assert_eq!(Arc::strong_count(&logs[1].0), 1);
        let reason = sim.block_on(addr(1), next_departure(a));
        assert_eq!(reason, Some(GoneReason::Down));
        assert!(sim.block_on(addr(1), task).unwrap_err().is_cancelled());
        assert_eq!(logs.map(|log| log.take().is_empty()), [false, true]);
    }
}

#[test]
fn restart_replaces_the_old_member() {
    let (mut sim, [a, old]) = two_hosts();
    sim.remove(&addr(2));
    let new = start(&mut sim, 2);
    let id = new.identity();
    assert!(id.generation() > old.identity().generation());

    sim.spawn(addr(2), echo(new));
    let joined = a.wait_until(|view| view.iter().any(|member| member.id == id));
    sim.block_on(addr(1), joined).unwrap();
    let response = sim.block_on(addr(1), a.query(&id, "echo", b"hi", SECOND));
    assert_eq!(response.unwrap(), b"hi");
}

#[test]
fn timers_of_a_paused_host_fire_late() {
    let (mut sim, _) = two_hosts();
    let [running, paused] = [1, 2].map(|host| log_timer(&sim, host));
    // The tasks start at the next millisecond.
    sim.run_for(151 * MILLI);
    sim.pause(&addr(2));
    sim.run_for(300 * MILLI + MILLI / 2);
    assert_eq!(running.take(), [100, 200, 300, 400]);
    assert_eq!(paused.take(), [100]);

    sim.resume(&addr(2));
    sim.run_for(200 * MILLI);
    assert_eq!(running.take(), [500, 600]);
    assert_eq!(paused.take(), [450, 550, 650]);
}

#[test]
fn resumed_leader_does_not_act_on_its_old_term() {
    let mut sim = Simulation::new(1);
    let nodes = [1, 2, 3].map(|host| start(&mut sim, host));
    let elections = nodes.map(|node| node.election(|_| true).quorum(2));
    sim.run_for(15 * SECOND);
    let leader = elections[0].leader().expect("a leader").id.socket_addr();
    let election = elections.iter().find(|it| it.leadership().is_some());
    let election = election.expect("a leader").clone();
    let leads = sim.spawn(leader, async move {
        sleep(SECOND).await;
        election.leadership().is_some()
    });
    sim.run_for(MILLI);

    sim.pause(&leader);
    sim.run_for(20 * SECOND);
    sim.resume(&leader);
    assert!(!sim.block_on(leader, leads).unwrap());
}

#[test]
fn clock_jump_reaches_the_tasks() {
    let mut sim = one_host();
    let log = log_timer(&sim, 1);
    sim.run_for(50 * MILLI);
    sim.jump_clock(&addr(1), SECOND);
    sim.run_for(100 * MILLI);
    assert_eq!(log.take(), [1050, 1150]);
}

#[test]
fn tasks_run_while_the_socket_is_blocked() {
    let (mut sim, _) = two_hosts();
    let log = log_timer(&sim, 1);
    sim.block(&addr(1));
    sim.run_for(3 * SECOND + MILLI);
    assert_eq!(log.take().len(), 30);
}

#[test]
fn coarse_step_delays_a_timer_by_less_than_a_step() {
    let (mut sim, _) = two_hosts();
    sim.set_step(COARSE_STEP);
    let (log, events) = (log_timer(&sim, 1), sim.stats().events);
    sim.run_for(60 * SECOND);

    let times = log.take();
    assert!(times.len() >= 300 && times.last() <= Some(&60_000));
    for pair in times.windows(2) {
        assert!((100..200).contains(&(pair[1] - pair[0])), "{pair:?}");
    }
    // The default step takes 120,000 events.
    assert!(sim.stats().events - events < 4_000);
}

#[test]
fn coarse_step_does_not_shorten_a_timeout() {
    let (mut sim, [client, server]) = two_hosts();
    sim.set_step(COARSE_STEP);
    sim.spawn(addr(2), echo(server.clone()));
    let queries = sim.spawn(addr(1), async move {
        let server = server.identity();
        for _ in 0..20 {
            sleep(30 * MILLI).await;
            let response = timeout(8 * MILLI, client.query(&server, "echo", b"hi", SECOND));
            assert_eq!(response.await, Ok(Ok(b"hi".to_vec())));
        }
    });
    sim.run_for(3 * SECOND);
    assert!(queries.is_finished());
}

#[test]
fn test_does_not_wait_for_a_coarse_step() {
    let (mut sim, [a, b]) = two_hosts();
    sim.set_step(60 * SECOND);
    sim.jump_clock(&addr(1), SECOND / 3);
    for _ in 0..20 {
        let (sender, receiver) = oneshot::channel();
        let (spawned, woken) = (sim.spawn(addr(1), async {}), sim.spawn(addr(2), receiver));
        sim.run_for(MILLI);
        assert!(spawned.is_finished());

        sender.send(()).unwrap();
        let deadline = sim.now() + 12 * MILLI;
        let sleep_after_wake = async {
            assert!(woken.is_finished());
            sleep(10 * MILLI).await;
        };
        sim.block_on(addr(1), sleep_after_wake);
        assert!(sim.now() <= deadline);
    }

    let departure = sim.spawn(addr(1), next_departure(a));
    sim.run_for(MILLI);
    b.leave();
    sim.run_for(5 * MILLI);
    assert!(departure.is_finished());
}

#[test]
fn new_host_polls_a_future_at_once_at_a_coarse_step() {
    let mut sim = one_host();
    sim.set_step(COARSE_STEP);
    sim.block_on(addr(1), async {});
    assert_eq!(sim.now(), foca_sim::Instant::ZERO + MILLI);
}

#[test]
fn crash_at_a_coarse_step_sends_nothing_more() {
    let (mut sim, [a, b]) = two_hosts();
    sim.set_step(COARSE_STEP);
    let log = log_timer(&sim, 2);
    sim.run_for(10 * SECOND + 50 * MILLI);
    let sent = sim.stats().datagrams_sent;
    b.leave();
    sim.kill(&addr(2));
    assert_eq!(sim.stats().datagrams_sent, sent);
    assert_eq!(Arc::strong_count(&log.0), 1);
    let reason = sim.block_on(addr(1), next_departure(a));
    assert_eq!(reason, Some(GoneReason::Down));
}

#[test]
fn pause_and_clock_jump_reach_the_tasks_at_a_coarse_step() {
    let mut sim = one_host();
    sim.set_step(COARSE_STEP);
    let log = log_timer(&sim, 1);
    sim.run_for(50 * MILLI);
    sim.pause(&addr(1));
    sim.run_for(SECOND);
    assert!(log.take().is_empty());

    sim.resume(&addr(1));
    sim.run_for(50 * MILLI);
    assert_eq!(log.take(), [1050]);

    sim.jump_clock(&addr(1), SECOND);
    sim.run_for(50 * MILLI);
    assert_eq!(log.take(), [2100]);
}

#[test]
#[should_panic(expected = "whole number of milliseconds, not 0ns")]
fn step_of_zero_is_refused() {
    Simulation::new(1).set_step(Duration::ZERO);
}

#[test]
#[should_panic(expected = "whole number of milliseconds, not 1.5ms")]
fn fractional_step_is_refused() {
    Simulation::new(1).set_step(MILLI * 3 / 2);
}

#[test]
fn yielding_and_blocking_take_no_virtual_time() {
    let mut sim = one_host();
    let task = sim.spawn(addr(1), async {
        for _ in 0..1_000 {
            yield_now().await;
        }
        spawn_blocking(|| std::thread::sleep(20 * MILLI)).await
    });
    sim.run_for(Duration::ZERO);
    assert!(task.is_finished());
}

#[test]
#[should_panic(expected = "a task on 10.0.0.1:7946 panicked at")]
fn panic_in_a_detached_task_fails_the_test() {
    let mut sim = one_host();
    sim.block_on(addr(1), async {
        tokio::spawn(async {
            sleep(SECOND).await;
            panic!("bug");
        });
    });
    sim.run_for(2 * SECOND);
}

#[test]
#[should_panic(expected = "bug in a closure")]
fn panic_on_a_blocking_thread_fails_the_test() {
    let mut sim = one_host();
    sim.spawn(addr(1), async {
        spawn_blocking(|| panic!("bug in a closure"));
    });
    sim.run_for(MILLI);
}

#[test]
fn panics_outside_the_hook_or_the_hosts_are_ignored() {
    let mut sim = one_host();
    let task = sim.spawn(addr(1), async { resume_unwind(Box::new(())) });
    assert!(sim.block_on(addr(1), task).unwrap_err().is_panic());
    assert!(std::panic::catch_unwind(|| panic!("in the test")).is_err());
    sim.run_for(MILLI);
}

#[test]
#[should_panic(expected = "the future on 10.0.0.1:7946 is still pending after 60s")]
fn endless_wait_fails_the_test() {
    one_host().block_on(addr(1), pending::<()>());
}

#[test]
#[should_panic(expected = "still pending")]
fn paused_host_polls_no_future() {
    let mut sim = one_host();
    sim.run_for(MILLI);
    sim.pause(&addr(1));
    sim.block_on(addr(1), async {});
}

#[test]
#[should_panic(expected = "no host at 10.0.0.2:7946")]
fn wait_on_a_missing_host_fails_the_test() {
    one_host().block_on(addr(2), async {});
}

#[tokio::test]
#[should_panic(expected = "use #[test]")]
async fn async_test_is_refused() {
    let _sim = Simulation::new(1);
}

#[test]
fn ticks_start_at_a_recent_midnight() {
    // 2026-01-01 00:00 UTC.
    const MIDNIGHT: u64 = (56 * 365 + 14) * 86_400;

    let mut sim = Simulation::new(1);
    sim.run_for(3_570 * SECOND);
    let election = start(&mut sim, 1).election(|_| true).quorum(1);
    let log = Log::default();
    let ticks = log.clone();
    let job = move |tick| {
        ticks.push(tick);
        ready(Ok::<(), String>(()))
    };
    sim.spawn(addr(1), election.every("job", 3_600 * SECOND, SECOND, job));
    sim.run_for(29 * SECOND);
    assert!(log.take().is_empty());
    sim.run_for(2 * SECOND);
    assert_eq!(log.take(), [MIDNIGHT + 3_600]);
}

#[test]
fn same_seed_gives_the_same_run_with_seed_names() {
    // The lookups take different amounts of real time in each run, and are more than run at once.
    let run = |lookup_time: Duration| {
        let mut sim = Simulation::new(1);
        let nodes = [1, 2, 3].map(|host| {
            let names = (0..=LOOKUPS_MAX).map(|n| format!("peer{n}:7946"));
            let resolve = move |name: &str| {
                std::thread::sleep(lookup_time);
                Ok(vec![addr(name.as_bytes()[4] % 3 + 1)])
            };
            let node = sim.start(addr(host), |it| it.seed_names(names).resolver(resolve));
            node.unwrap()
        });
        sim.run_for(12 * SECOND);
        assert!(nodes.iter().all(|node| node.view().len() == 3));
        sim.trace_hash()
    };
    assert_eq!(run(Duration::ZERO), run(10 * MILLI));
}

#[test]
fn only_addresses_resolve_without_a_resolver() {
    let mut sim = Simulation::new(1);
    let local = |port| SocketAddr::from(([127, 0, 0, 1], port));
    sim.start(local(1), |config| config).unwrap();
    let nodes = [(2, "127.0.0.1:1"), (3, "localhost:1")]
        .map(|(port, name)| sim.start(local(port), |it| it.seed_names([name])).unwrap());
    sim.run_for(5 * SECOND);
    assert_eq!(nodes.map(|node| node.view().len()), [2, 1]);
}

/// Tokio's random choice of a branch can be seeded only with `--cfg tokio_unstable`.
macro_rules! select {
    ($($branches:tt)*) => {
        #[cfg(tokio_unstable)]
        tokio::select! { $($branches)* }
        #[cfg(not(tokio_unstable))]
        tokio::select! { biased; $($branches)* }
    };
}

/// Queries every member and changes a tag, with timers that often expire together.
async fn application(node: Handle, log: Log<String>) {
    tokio::spawn(echo(node.clone()));
    let (me, started) = (node.identity(), Instant::now());
    let record = move |text: String| log.push(format!("{me} {:?} {text}", started.elapsed()));
    let (mut queries, mut tags) = (interval(200 * MILLI), interval(400 * MILLI));
    let mut updates = node.watch();
    loop {
        select! {
            _ = queries.tick() => for member in node.view().iter() {
                let (node, record, id) = (node.clone(), record.clone(), member.id);
                tokio::spawn(async move {
                    record(format!("{id}: {:?}", node.query(&id, "echo", b"", SECOND).await));
                });
            },
            _ = tags.tick() => {
                record(format!("{:?}", node.set_tag("age", format!("{:?}", started.elapsed()))));
            }
            Some(update) = updates.next() => for change in &update.changes {
                record(change.to_string());
            },
        }
    }
}

/// Has no timer of its own: a job sends events, and each member queries their sender.
async fn application_without_timers(node: Handle, log: Log<String>) {
    tokio::spawn(echo(node.clone()));
    let sender = node.clone();
    let job = move |tick| ready(sender.send_event(&tick));
    let election = node.election(|_| true).quorum(1);
    tokio::spawn(election.every("job", SECOND, SECOND, job));

    let (me, started) = (node.identity(), Instant::now());
    let record = |text: String| log.push(format!("{me} {:?} {text}", started.elapsed()));
    let (mut events, mut updates) = (node.user_events::<u64>(), node.watch());
    loop {
        tokio::select! {
            biased;
            Some(event) = events.next() => {
                record(event.value.to_string());
                record(format!("{:?}", node.query(&event.from, "echo", b"", SECOND).await));
            }
            Some(update) = updates.next() => for change in &update.changes {
                record(change.to_string());
            },
        }
    }
}

/// Returns the hash of the traffic and the log of the application, after 15 random faults.
fn run_with_faults<F: Future<Output = ()> + Send + 'static>(
    seed: u64,
    step: Duration,
    application: fn(Handle, Log<String>) -> F,
) -> (u64, Vec<String>) {
    let mut sim = Simulation::new(seed);
    sim.set_step(step);
    let mut link = Link {
        loss_per_million: 50_000,
        duplicate_per_million: 10_000,
        ..Link::default()
    };
    if seed.is_multiple_of(2) {
        // Datagrams then arrive just when the tasks run.
        link.latency = MILLI..=MILLI;
    }
    sim.set_link(link);

    let log = Log::default();
    let restart = |sim: &mut Simulation, host| {
        sim.kill(&addr(host));
        let node = start(sim, host);
        sim.spawn(addr(host), application(node, log.clone()));
    };
    for host in 1..=4 {
        restart(&mut sim, host);
    }
    sim.run_for(5 * SECOND);

    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    for _ in 0..15 {
        let host = 1 + (rng.next_u32() % 4) as u8;
        let at = addr(host);
        match rng.next_u32() % 9 {
            0 => restart(&mut sim, host),
            1 => sim.pause(&at),
            2 => sim.resume(&at),
            3 => sim.partition(move |from, to| *from == at || *to == at),
            4 => sim.heal(),
            5 => sim.jump_clock(&at, SECOND / 3),
            6 => sim.block(&at),
            7 => sim.unblock(&at),
            _ => sim.slow(&at, 3 * MILLI),
        }
        sim.run_for(Duration::from_micros(rng.next_u64() % 2_000_000));
    }
    (sim.trace_hash(), log.take())
}

#[test]
fn same_seed_gives_the_same_run() {
    for step in [MILLI, COARSE_STEP] {
        let run = |seed| run_with_faults(seed, step, application);
        let runs = [1, 2, 3].map(run);
        assert_eq!(runs, [1, 2, 3].map(run));
        assert_ne!(runs[0], runs[1]);
        assert!(runs.iter().all(|(_, log)| log.len() > 100));
    }
}

#[test]
fn step_affects_only_the_timers_of_the_application() {
    let seeds = std::env::var("FOCA_SEEDS").map_or(4, |n| n.parse().expect("a number"));
    let mut responses = 0;
    for seed in 0..seeds {
        let run = |step| run_with_faults(seed, step, application_without_timers);
        let exact = run(MILLI);
        assert_eq!(run(COARSE_STEP), exact, "seed {seed}");
        assert_eq!(run(60 * SECOND), exact, "seed {seed}");
        responses += exact.1.iter().filter(|it| it.ends_with("Ok([])")).count();
    }
    assert!(responses > 0);
}
