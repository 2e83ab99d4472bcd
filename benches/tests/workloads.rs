//! Every workload does what its name says, for every implementation.

use benches::Make;
use benches::workload::{Work, time};

/// Enough to reach a limit on replies, if a workload ran into one.
const RUNS: u64 = 600;

/// Enough for workloads without answers.
const RUNS_BULK: u64 = 8;

#[test]
fn ping_is_answered_by_ack() {
    run_all(Work::Ping, &[10, 1_000], RUNS);
}

#[test]
fn known_updates_change_nothing() {
    run_all(Work::KnownUpdates, &[10, 1_000], RUNS);
}

#[test]
fn new_updates_are_applied_and_passed_on() {
    run_all(Work::AppliedUpdates, &[1_000], RUNS);
}

#[test]
fn announce_is_answered_by_feed() {
    run_all(Work::Announce, &[10, 1_000], RUNS);
}

#[test]
fn gossip_rounds_stay_full() {
    run_all(Work::GossipRound, &[10, 1_000], RUNS);
}

#[test]
fn all_members_are_added() {
    for work in [Work::Restore, Work::Merge] {
        run_all(work, &[10, 1_000], RUNS_BULK);
    }
}

fn run_all(work: Work, sizes: &[usize], runs: u64) {
    for members in sizes {
        for make in Make::ALL.iter().copied().filter(|make| work.suits(*make)) {
            let mut workload = work.prepare(make, *members);
            time(workload.as_mut(), runs);
            workload.verify();
        }
    }
}
