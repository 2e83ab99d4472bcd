//! Receipts in the cases that random faults do not reach.

use std::time::Duration;

use foca_runtime::limits::{JOB_RECEIPTS_MAX, VALUE_BYTES_MAX};

use super::cluster::{Cluster, SECOND};
use crate::support::sim::Net;

const MILLISECOND: Duration = Duration::from_millis(1);

/// Starts three candidates with these jobs, and runs until host 0 leads.
fn three(jobs: &[(&str, u32)]) -> Cluster {
    let mut cluster = Cluster::new(2);
    for host in 0..3 {
        cluster.start(host);
        for (name, period) in jobs {
            cluster.add_job(host, name, *period, Duration::ZERO);
        }
    }
    cluster.run(8 * SECOND + 500 * MILLISECOND);
    assert_eq!(cluster.leader(), Some(0));
    cluster
}

/// Rule: JOB-5
#[test]
fn tick_that_kills_its_process_does_not_reach_the_successor() {
    // Gossip alone would not carry the receipts of so many jobs.
    for jobs in [1, 40] {
        let mut cluster = three(&vec![("job", 20); jobs]);
        cluster.run_until(20 * SECOND, |it| !it.ticks(0).is_empty());
        cluster.kill(0);
        cluster.run(35 * SECOND);
        for job in 0..jobs {
            assert_eq!(cluster.ticks(job), [1_020, 1_040]);
        }
    }
}

/// Rule: JOB-5
#[test]
fn run_waits_for_a_full_socket_but_not_forever() {
    for (blocked, late) in [(300, 301), (1_400, 1_002)] {
        let mut cluster = three(&[("job", 20)]);
        cluster.run_to(20, MILLISECOND);
        cluster.net.socket(0, |socket| socket.is_blocked = true);
        cluster.run(blocked * MILLISECOND);
        cluster.net.socket(0, |socket| socket.is_blocked = false);
        cluster.run(SECOND);
        let at = cluster.runs(0)[0].at.as_micros() / 1_000 - 1_020_000;
        assert!((late..late + 60).contains(&at), "{at}");
    }
}

/// Rule: JOB-4
#[test]
fn leader_that_is_cut_off_begins_no_tick() {
    let mut cluster = three(&[("job", 20)]);
    cluster.run_to(20, 19_900 * MILLISECOND);
    cluster.net.cut(&[0], &[1, 2]);
    cluster.run(15 * SECOND);
    let runs: Vec<_> = cluster
        .runs(0)
        .iter()
        .map(|it| (it.tick, it.host))
        .collect();
    assert_eq!(runs, [(1_020, 1)]);
}

/// Rule: JOB-3
#[test]
fn successor_that_started_after_the_leader_left_gets_its_receipt() {
    let mut cluster = three(&[("job", 1)]);
    cluster.leave(2);
    cluster.leave(0);
    cluster.run(5 * SECOND);
    cluster.process(1).election.step_down();
    cluster.start(0);
    cluster.add_job(0, "job", 1, Duration::ZERO);
    cluster.run(SECOND);
    cluster.process(1).election.step_down();
    cluster.run(10 * SECOND);
    assert_eq!(cluster.leader(), Some(0));
    cluster.assert_exact(0, 1);
}

/// Rule: JOB-1
#[test]
fn jobs_with_one_name_and_period_have_their_own_receipts() {
    let mut cluster = Cluster::new(2);
    for host in 0..3 {
        cluster.start(host);
        for duration in [0, 900] {
            cluster.add_job(host, "job", 1, duration * MILLISECOND);
        }
    }
    // The slow job is still catching up at each handover.
    for _ in 0..4 {
        cluster.run(7 * SECOND);
        let leader = cluster.leader().expect("a leader");
        cluster.process(leader).election.step_down();
    }
    cluster.run(150 * SECOND);
    cluster.assert_exact(0, 1);
    cluster.assert_exact(1, 1);
    let metrics = cluster.node(0).prometheus();
    for name in ["job", "job#2"] {
        let series = format!("foca_job_period_seconds{{cluster=\"\",job_name=\"{name}\"}} 1\n");
        assert!(metrics.contains(&series), "{metrics}");
    }
}

/// Rule: JOB-6
#[test]
fn leader_with_another_name_for_the_job_or_a_fast_clock_is_trusted() {
    for (name, ahead) in [("old", 0), ("job", 300)] {
        let mut cluster = Cluster::new(2);
        cluster.start(0);
        cluster.clocks.insert(0, ahead * SECOND);
        cluster.add_job(0, name, 1, Duration::ZERO);
        for host in 1..3 {
            cluster.start(host);
            cluster.add_job(host, "job", 1, Duration::ZERO);
        }
        cluster.run(45_500 * MILLISECOND);
        cluster.leave(0);
        cluster.run(5 * SECOND);

        let mut runs = cluster.runs(0);
        runs.retain(|run| run.host == 1);
        let ticks: Vec<_> = runs.iter().map(|run| run.tick).collect();
        assert_eq!(ticks, Vec::from_iter(1_046..=1_050), "{name}");
        assert_eq!(cluster.logged("job job leaves the ticks from"), 2);
        assert_eq!(cluster.logged("WARN"), 0);
    }
}

/// Rule: JOB-6
#[test]
fn receipts_of_a_peer_hold_up_a_leader_for_at_most_30_seconds() {
    // Each side has a leader, because they disagree on who is a candidate.
    let mut cluster = Cluster::new(1);
    cluster.start(0);
    cluster.add_job(0, "job", 1, Duration::ZERO);
    cluster.run(5 * SECOND);
    cluster.clocks.insert(1, 20 * SECOND);
    cluster.start(1);
    let alone = cluster.node(1).election(|member| member.is_me).quorum(1);
    cluster.process(1).election = alone;
    cluster.add_job(1, "job", 1, Duration::ZERO);
    cluster.run(60 * SECOND);

    let mut runs = cluster.runs(0);
    assert!(runs.iter().any(|run| run.host == 1));
    runs.retain(|run| run.host == 0);
    assert!(runs.is_sorted_by(|a, b| b.tick - a.tick <= 31));
    assert_eq!(runs.last().map(|run| run.tick), Some(1_065));
}

/// Rule: JOB-6
#[test]
fn jobs_beyond_the_limit_run_without_receipts() {
    let jobs = JOB_RECEIPTS_MAX + 5;
    let mut cluster = three(&vec![("job", 5); jobs]);
    cluster.kill(0);
    cluster.run(20 * SECOND);
    (0..JOB_RECEIPTS_MAX).for_each(|job| cluster.assert_exact(job, 5));
    let ticks = cluster.ticks(jobs - 1);
    assert!(!ticks.contains(&1_010) && ticks.ends_with(&[1_020, 1_025]));
    assert_eq!(cluster.node(1).driver_stats().job_receipts_omitted, 5);
    assert!(cluster.logged("has over 100 jobs") > 0);
}

/// Rule: JOB-6
#[test]
fn metadata_without_room_for_receipts_stops_nothing() {
    let mut cluster = Cluster::new(1);
    cluster.start(0);
    let padding = "x".repeat(VALUE_BYTES_MAX - 200);
    cluster.node(0).set_tag("padding", &padding).unwrap();
    for _ in 0..30 {
        cluster.add_job(0, "job", 1, Duration::ZERO);
    }
    cluster.run(10 * SECOND);
    cluster.assert_exact(29, 1);
    assert!(cluster.node(0).driver_stats().job_receipts_omitted > 0);
    assert_eq!(cluster.logged("no room for receipts"), 1);
}

#[test]
fn receipts_wake_no_watcher_and_a_healthy_log_names_the_leader() {
    let mut cluster = three(&[("job", 1)]);
    let mut watchers = [0, 1].map(|host| cluster.node(host).watch());
    watchers.iter_mut().for_each(|it| drop(it.try_next()));
    cluster.run(10 * SECOND);
    assert!(watchers.iter_mut().all(|it| it.try_next().is_none()));

    let line = format!("INFO the leader is {}", Net::addr(0));
    assert_eq!((cluster.logged(&line), cluster.logged("WARN")), (3, 0));
    cluster.process(0).election.step_down();
    cluster.run(SECOND);
    assert_eq!(cluster.logged("there is no leader"), 3);
}

#[test]
fn member_that_leaves_without_a_leader_logs_its_ticks() {
    let mut cluster = three(&[("job", 1)]);
    cluster.process(0).election.step_down();
    cluster.run(SECOND);
    cluster.leave(0);
    let handed_over = "INFO job job leaves tick 1009 to the next leader";
    assert_eq!(
        (cluster.logged(handed_over), cluster.logged("WARN")),
        (1, 0)
    );

    cluster.leave(2);
    assert_eq!(cluster.logged("WARN job job may lose tick 1009"), 1);
    cluster.run_to(1_012, 500 * MILLISECOND);
    cluster.leave(1);
    assert_eq!(cluster.logged("may lose 4 ticks, 1009 to 1012"), 1);
}

/// Rule: LEAD-8
#[test]
fn peer_that_completes_a_quorum_counts_after_the_handover_delay() {
    // It could complete the quorum of another lone candidate too, and both would run the ticks.
    let mut cluster = Cluster::new(2);
    cluster.start(0);
    cluster.add_job(0, "job", 1, Duration::ZERO);
    cluster.run(15 * SECOND);
    cluster.start(1);
    cluster.run(1_900 * MILLISECOND);
    assert!(cluster.ticks(0).is_empty());
    cluster.run(1_100 * MILLISECOND);
    assert_eq!(cluster.ticks(0), Vec::from_iter(1_001..=1_017));
}

#[test]
fn tick_that_a_leader_has_skipped_is_not_reported_again_by_a_newcomer() {
    let mut cluster = three(&[("job", 60)]);
    cluster.run_to(60, SECOND);
    cluster.leave(1);
    cluster.leave(2);
    cluster.run(95 * SECOND);
    assert_eq!(cluster.logged("skipped tick 1080"), 1);
    for host in [1, 2] {
        cluster.start(host);
        cluster.add_job(host, "job", 60, Duration::ZERO);
        cluster.run(10 * SECOND);
    }
    assert_eq!(cluster.logged("skipped tick 1080"), 1);
}
