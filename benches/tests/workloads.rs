//! Checks that every workload does its stated work on every implementation.

use benches::Implementation;
use benches::workload::{Work, time};

/// Enough runs to hit the reply rate limit, if a workload were subject to it.
const RUNS: u64 = 600;

/// Number of runs for workloads that send no responses.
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
fn new_updates_are_applied_and_gossiped() {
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
        for implementation in Implementation::ALL
            .iter()
            .copied()
            .filter(|implementation| work.is_supported_by(*implementation))
        {
            let mut workload = work.prepare(implementation, *members);
            time(workload.as_mut(), runs);
            workload.verify();
        }
    }
}
