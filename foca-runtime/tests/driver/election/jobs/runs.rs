//! The runs of a job on one member, and how they end.

use std::cell::{Cell, RefCell};
use std::future::pending;
use std::rc::Rc;
use std::time::Duration;

use super::cluster::{Cluster, SECOND, sleep};
use crate::support::poll::now_or_never;

async fn succeed(_: u64) -> Result<(), String> {
    Ok(())
}

#[test]
fn error_panic_and_timeout_are_logged_and_move_the_job() {
    for (fault, line) in [
        ("error", ": no disk"),
        ("panic", ": it panicked"),
        ("hang", "job report timed out after 2 s"),
    ] {
        let (mut cluster, hosts) = (Cluster::new(2), Rc::new(RefCell::new(Vec::new())));
        for n in 0..3 {
            let hosts = Rc::clone(&hosts);
            let job = move |_| {
                hosts.borrow_mut().push(n);
                async move {
                    match (n, fault) {
                        (0, "error") => Err("no disk"),
                        (0, "panic") => panic!("on purpose"),
                        (0, _) => pending().await,
                        _ => Ok(()),
                    }
                }
            };
            let election = cluster.start(n);
            cluster.spawn(n, election.every("report", 10 * SECOND, 2 * SECOND, job));
        }
        cluster.run(65 * SECOND);
        assert_eq!(hosts.borrow()[..6], [0, 0, 0, 1, 1, 1], "{fault}");
        assert_eq!(cluster.logged(line), 3, "{:?}", cluster.lines());
        assert_eq!(cluster.node(0).driver_stats().job_runs_failed, 3);

        let succeeded = "last_success_timestamp_seconds{cluster=\"\",job_name=\"report\"}";
        for (host, tick) in [(0, 0), (1, 1_060), (2, 0)] {
            let metrics = cluster.node(host).prometheus();
            assert!(
                metrics.contains(&format!("{succeeded} {tick}\n")),
                "{metrics}"
            );
        }
    }
}

#[test]
fn leave_waits_for_a_run_until_its_timeout() {
    for (duration, wait) in [(3, 3), (100, 8)] {
        let (mut cluster, finished) = (Cluster::new(1), Rc::new(Cell::new(0)));
        let counter = Rc::clone(&finished);
        let job = move |_| {
            let counter = Rc::clone(&counter);
            async move {
                sleep(duration * SECOND).await;
                counter.set(counter.get() + 1);
                Ok::<_, String>(())
            }
        };
        let election = cluster.start(0);
        cluster.spawn(0, election.every("job", 10 * SECOND, 8 * SECOND, job));
        cluster.run_to(10, Duration::ZERO);

        assert_eq!(cluster.leave(0).as_secs(), wait);
        assert_eq!(finished.get(), i32::from(duration == 3));
        assert_eq!(cluster.logged("leaving waits for job job"), 1);
        let late = election.every("late", SECOND, SECOND, succeed);
        assert_eq!(now_or_never(late), Some(()));
    }
}

#[test]
fn leave_does_not_wait_for_a_dropped_task_or_forever_for_an_idle_one() {
    for is_dropped in [true, false] {
        let mut cluster = Cluster::new(1);
        let task = cluster.start(0).every("job", SECOND, 5 * SECOND, succeed);
        let _unpolled = (!is_dropped).then_some(task);
        cluster.run(4 * SECOND);
        let took = cluster.leave(0);
        assert!(
            took < 7 * SECOND && took.is_zero() == is_dropped,
            "{took:?}"
        );
        assert_eq!(cluster.logged("did not start it") == 0, is_dropped);
    }
}

#[test]
fn run_that_is_cut_short_is_logged() {
    for is_stopped in [true, false] {
        let mut cluster = Cluster::new(1);
        cluster.start(0);
        cluster.add_job(0, "job", 10, 5 * SECOND);
        cluster.run_to(10, 9 * SECOND);
        cluster.run(2 * SECOND);
        if is_stopped {
            cluster.node(0).stop();
        } else {
            cluster.process(0).tasks.clear();
        }
        cluster.run(SECOND);
        assert_eq!(cluster.logged("job job is still running for tick 1010"), 1);
    }
}

#[test]
fn busy_application_runs_its_tick_up_to_30_seconds_late() {
    for (busy, ticks) in [(29, vec![1_020, 1_080]), (31, vec![1_080])] {
        let mut cluster = Cluster::new(1);
        cluster.start(0);
        cluster.add_job(0, "job", 60, SECOND);
        cluster.process(0).is_busy = true;
        cluster.run_to(60, Duration::ZERO);
        cluster.run(busy * SECOND);
        cluster.process(0).is_busy = false;
        cluster.run_to(60, 2 * SECOND);

        assert_eq!(cluster.ticks(0), ticks);
        let skipped = cluster.logged("skipped tick 1020: the application");
        let stats = cluster.node(0).driver_stats();
        assert_eq!((skipped, stats.job_runs_failed), (2 - ticks.len(), 0));
        assert_eq!(stats.job_ticks_skipped, skipped as u64);
    }
}

#[test]
fn leave_waits_for_a_run_that_starts_after_its_timeout() {
    let mut cluster = Cluster::new(1);
    cluster.start(0);
    cluster.add_job(0, "job", 60, 4 * SECOND);
    cluster.process(0).is_busy = true;
    cluster.run_to(60, Duration::ZERO);
    cluster.run(12 * SECOND);
    cluster.process(0).is_busy = false;
    assert_eq!(cluster.leave(0).as_secs(), 4);
    assert_eq!(cluster.logged("WARN") + cluster.logged("ERROR"), 0);
}

#[test]
#[should_panic(expected = "whole number of seconds")]
fn period_must_be_whole_seconds() {
    let mut cluster = Cluster::new(1);
    drop(
        cluster
            .start(0)
            .every("job", SECOND * 3 / 2, SECOND, succeed),
    );
}
