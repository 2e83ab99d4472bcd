//! What a member concludes from old responses, from its own machine, and from its own clock.

use std::time::Duration;

use super::cluster::{Cluster, SECOND, is_worker};
use crate::support::sim::{MemberConfig, Net, SECOND_MACHINE};

/// Returns the three workers of a machine.
fn workers(machine: u16) -> [u16; 3] {
    [0, 1, 2].map(|worker| SECOND_MACHINE + 10 * machine + worker)
}

/// Starts three machines with a job. The workers of the first are first in line.
fn machines() -> Cluster {
    let mut cluster = Cluster::new(5);
    for host in (0..3).flat_map(workers) {
        let configure = |config: MemberConfig| config.seeds([Net::addr(SECOND_MACHINE)]);
        cluster.start_with(host, configure, |it| it.election(is_worker).quorum(5));
        cluster.add_job(host, "job", 1, Duration::ZERO);
    }
    cluster.run(15 * SECOND + SECOND / 2);
    assert_eq!(cluster.leader(), Some(SECOND_MACHINE));
    cluster
}

fn cut_off_first_machine(cluster: &Cluster) {
    let others = [workers(1), workers(2)].concat();
    cluster.net.cut(&workers(0), &others);
}

fn set_paused(cluster: &mut Cluster, is_paused: bool) {
    for host in workers(0) {
        cluster.process(host).is_paused = is_paused;
    }
}

/// Rule: JOB-4
#[test]
fn leader_that_is_cut_off_with_its_machine_begins_no_tick() {
    let mut cluster = machines();
    cut_off_first_machine(&cluster);
    cluster.run(30 * SECOND);
    cluster.assert_exact(0, 1);
}

/// Rule: LEAD-8
#[test]
fn machine_that_wakes_without_its_network_names_no_leader() {
    for offline in [4, 12] {
        let mut cluster = machines();
        set_paused(&mut cluster, true);
        cut_off_first_machine(&cluster);
        cluster.run(21 * SECOND);
        set_paused(&mut cluster, false);

        for _ in 0..10 * offline {
            cluster.run(SECOND / 10);
            for host in workers(0) {
                cluster.enter(host);
                assert_eq!(cluster.processes[&host].election.leader(), None, "{host}");
            }
        }
        cluster.net.heal();
        cluster.run(20 * SECOND);
        cluster.assert_exact(0, 1);
    }
}

/// Rule: LEAD-8
#[test]
fn leader_that_has_stalled_waits_for_responses_that_are_new() {
    for has_network in [true, false] {
        let mut cluster = Cluster::new(2);
        for host in 0..3 {
            cluster.start(host);
            // A ping then waits for longer than the handover delay.
            let node = cluster.node(host);
            let config = node.config().with(|it| it.probe_period = 2 * SECOND);
            node.set_config(config.unwrap()).unwrap();
            cluster.add_job(host, "job", 10, Duration::ZERO);
        }
        cluster.run(20 * SECOND);
        assert_eq!(cluster.leader(), Some(0));

        // The responses to the pings of a tick wait in the socket.
        cluster.run_to(10, Duration::from_micros(500));
        (0..3).for_each(|host| cluster.process(host).is_paused = host == 0);
        cluster.run(SECOND / 10);
        (0..3).for_each(|host| cluster.process(host).is_paused = true);
        cluster.run(8 * SECOND);
        if !has_network {
            cluster.net.cut(&[0], &[1, 2]);
        }
        (0..3).for_each(|host| cluster.process(host).is_paused = false);
        cluster.run_until(4 * SECOND, |it| it.leader() == Some(0));
        assert_eq!(cluster.leader() == Some(0), has_network);
    }
}

/// Rule: JOB-2, JOB-6
#[test]
fn follower_blames_the_clocks_if_they_are_over_30_s_apart() {
    for (leader_ahead, follower_ahead, expected) in [
        (0, 45, Some("this member's clock is that far ahead")),
        (45, 0, Some("to a leader whose clock is at least 4")),
        (0, 25, None),
        (25, 0, None),
    ] {
        let mut cluster = Cluster::new(2);
        for host in 0..3 {
            cluster.start(host);
        }
        cluster.run(8 * SECOND);
        for (host, ahead) in [(0, leader_ahead), (1, leader_ahead), (2, follower_ahead)] {
            cluster.clocks.insert(host, ahead * SECOND);
            cluster.add_job(host, "job", 2, Duration::ZERO);
        }
        cluster.run(50 * SECOND);

        let mut lines = cluster.lines().to_vec();
        lines.retain(|line| line.contains("job job") && !line.contains("starts after"));
        assert_eq!(lines.len(), usize::from(expected.is_some()), "{lines:?}");
        assert!(expected.is_none_or(|it| lines[0].contains(it)), "{lines:?}");
        assert_eq!(cluster.node(2).driver_stats().job_ticks_skipped, 0);
    }
}
