//! Whole clusters of `standby` in virtual milliseconds. `FOCA_SEEDS` sets the runs per schedule.

mod cluster;
mod host;

use std::env;
use std::ops::Range;

use cluster::{Cluster, FOREVER, Fault, Figures};

const THREE: &[bool] = &[true; 3];
const FIVE: &[bool] = &[true; 5];
const MIXED: &[bool] = &[true, true, false];

fn seeds(default: u64) -> Range<u64> {
    0..env::var("FOCA_SEEDS").map_or(default, |count| count.parse().unwrap())
}

/// Runs a schedule. Checks that no lease starts a second copy, and that one runs in the end.
fn run(seed: u64, profile: &str, hosts: &[bool], schedule: impl Fn(&mut Cluster)) -> Figures {
    let mut cluster = Cluster::new(seed, profile, hosts);
    schedule(&mut cluster);
    cluster.run(if profile == "wan" { 40_000 } else { 20_000 });
    assert_eq!(cluster.copies(), 1, "seed {seed}");
    assert_eq!(cluster.figures.early_takeovers, 0, "seed {seed}");
    cluster.figures
}

/// Returns the seeds with which two copies ran.
fn overlaps(runs: u64, hosts: &[bool], schedule: impl Fn(&mut Cluster)) -> Vec<u64> {
    let has_overlap = |seed: &u64| run(*seed, "lan", hosts, &schedule).overlap > 0;
    seeds(runs).filter(has_overlap).collect()
}

/// Checks the time without a copy and the number of starts.
#[track_caller]
fn assert_moves(
    profile: &str,
    hosts: &[bool],
    gap: Range<u64>,
    starts_max: u64,
    schedule: impl Fn(&mut Cluster),
) {
    for seed in seeds(2) {
        let figures = run(seed, profile, hosts, &schedule);
        let is_quick = gap.contains(&figures.without_copy) && figures.starts <= starts_max;
        assert!(
            is_quick && figures.overlap == 0,
            "{profile}, seed {seed}: {figures:?}"
        );
    }
}

#[test]
#[ignore = "slow simulation, which the gate runs"]
fn planned_moves_take_under_a_second() {
    for profile in ["lan", "wan", "fast"] {
        assert_moves(profile, THREE, 0..500, 1, |it| {
            it.inject(0, Fault::Stop(FOREVER))
        });
        assert_moves(profile, THREE, 0..500, 1, |it| it.inject(0, Fault::Crash));
        assert_moves(profile, THREE, 0..1_000, 1, |it| {
            it.inject(0, Fault::StepDown)
        });
    }
}

#[test]
fn short_outage_costs_under_a_second() {
    assert_moves("lan", THREE, 0..1_000, 1, |it| it.cut(&[0], 3_000));
}

/// Each failed probe makes the leader ping its peers, so this fails if the pings get too few
/// attempts for the rate of the probes.
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn lasting_loss_alone_rarely_stops_the_service() {
    const LENGTH: u64 = 300_000;
    let (mut total, mut without_copy) = (0, 0);
    for seed in seeds(6) {
        let figures = run(seed, "lan", THREE, |cluster| {
            cluster.set_loss(50);
            cluster.run(LENGTH);
            cluster.set_loss(0);
        });
        assert_eq!(figures.overlap, 0, "seed {seed}");
        total += LENGTH;
        without_copy += figures.without_copy;
    }
    assert!(without_copy < total / 50, "{without_copy} of {total} ms");
}

#[test]
fn rollout_in_the_worst_order_is_quick() {
    for pause in [3_000, 12_000] {
        assert_moves("lan", THREE, 0..1_500, 3, |cluster| {
            for host in 0..3 {
                cluster.inject(host, Fault::Stop(100));
                cluster.run(pause);
            }
        });
    }
}

#[test]
fn heir_that_is_stopped_before_it_starts_passes_the_lease_on() {
    assert_moves("lan", THREE, 0..5_000, 2, |cluster| {
        for host in 0..3 {
            cluster.inject(host, Fault::Stop(100));
            cluster.run(1_200);
        }
    });
}

#[test]
fn heir_is_next_in_line_and_not_the_oldest() {
    assert_moves("lan", THREE, 0..1_500, 2, |cluster| {
        cluster.inject(0, Fault::StepDown);
        cluster.run(15_000);
        cluster.inject(1, Fault::Crash);
    });
}

#[test]
fn move_without_a_lease_takes_the_usual_wait() {
    for hosts in [[true, false, true], [false, true, true]] {
        assert_moves("lan", &hosts, 8_000..9_000, 1, |it| {
            it.inject(0, Fault::Crash)
        });
    }
    assert_moves("lan", THREE, 8_000..9_000, 1, |it| {
        it.inject(0, Fault::Leave)
    });
    // The heir misses the lease, and the third host does not get it instead.
    assert_moves("lan", THREE, 8_000..15_000, 1, |cluster| {
        cluster.cut(&[1], 1_000);
        cluster.inject(0, Fault::Crash);
    });
}

#[test]
fn planned_stop_waits_for_a_slow_service() {
    assert_moves("lan", THREE, 0..500, 1, |cluster| {
        cluster.drain = 15_000;
        cluster.inject(0, Fault::Stop(FOREVER));
        cluster.run(14_900);
        assert_eq!((cluster.copies(), cluster.figures.starts), (1, 0));
    });
}

#[test]
fn copy_of_a_dead_wrapper_gets_two_seconds() {
    assert_moves("lan", THREE, 4_000..12_000, 1, |cluster| {
        cluster.drain = FOREVER;
        cluster.run(100);
        cluster.inject(0, Fault::Kill(1_000));
        for (pause, copies) in [(1_900, 1), (100, 0)] {
            cluster.run(pause);
            assert_eq!(cluster.copies(), copies);
        }
    });
}

#[test]
fn neither_a_stop_nor_the_death_of_the_wrapper_postpones_the_deadline() {
    for fault in [Fault::Stop(FOREVER), Fault::Kill(1_000)] {
        for delay in [3_500, 5_500] {
            let mut cluster = Cluster::new(0, "lan", THREE);
            cluster.drain = FOREVER;
            cluster.inject(0, Fault::StepDown);
            cluster.run(delay);
            assert_eq!(cluster.copies(), 1);
            cluster.inject(0, fault);
            cluster.run(6_040 - delay);
            assert_eq!(cluster.copies(), 0, "{fault:?} after {delay} ms");
        }
    }
}

/// The active host may be a fresh heir, and may be in a planned stop, when it is cut off.
#[test]
#[ignore = "long simulation, which the step `long-tests` runs"]
fn wrapper_of_a_stubborn_service_dies_in_a_partition() {
    let schedule = |cluster: &mut Cluster| {
        cluster.inject(0, Fault::Stop(50));
        let delay_max = cluster.pick(&[1_800, 15_000]);
        cluster.run_random(260..delay_max);
        cluster.drain = FOREVER;
        if cluster.pick(&[true, false]) {
            cluster.inject(1, Fault::Stop(FOREVER));
        }
        cluster.cut(&[1, 3], FOREVER);
        cluster.run_random(0..9_000);
        cluster.inject(1, Fault::Kill(1_000));
    };
    assert_eq!(overlaps(20, FIVE, schedule), [0; 0]);
}

#[test]
fn last_host_of_a_shutdown_gets_no_lease() {
    let mut cluster = Cluster::new(0, "lan", THREE);
    for host in [2, 0] {
        cluster.inject(host, Fault::Stop(FOREVER));
        cluster.run(10_000);
    }
    assert_eq!((cluster.copies(), cluster.figures.starts), (0, 0));
}

#[test]
fn service_that_is_broken_on_one_host_settles_on_another() {
    assert_moves("lan", THREE, 0..12_000, 2, |cluster| {
        cluster.broken = 1..2;
        cluster.inject(0, Fault::Crash);
    });
}

#[test]
#[ignore = "slow simulation, which the gate runs"]
fn service_that_is_broken_everywhere_does_not_spin() {
    for hosts in [THREE, FIVE] {
        for lifetime in [0, 1_000, 2_500, 4_200] {
            let mut cluster = Cluster::new(0, "lan", hosts);
            cluster.lifetime = lifetime;
            cluster.broken = 0..hosts.len();
            cluster.inject(0, Fault::Crash);
            cluster.run(60_000);
            let figures = cluster.figures;
            assert!(
                (5..=15).contains(&figures.starts),
                "{hosts:?}, {lifetime} ms: {figures:?}"
            );
        }
    }
}

/// Stalls a host repeatedly, so that it notices a partition late. The election ignores stalls below
/// 2 s.
fn stutter(cluster: &mut Cluster, host: usize, length: u64, times: usize) {
    for _ in 0..times {
        cluster.inject(host, Fault::Stall(length));
        cluster.run(length + length / 10);
    }
}

/// Two copies run if a host may start on its own lease.
#[test]
#[ignore = "long simulation, which the step `long-tests` runs"]
fn leader_resumes_from_a_stall_without_its_network() {
    let schedule = |cluster: &mut Cluster| {
        cluster.cut(&[0, 3], FOREVER);
        cluster.inject(0, Fault::Stall(3_600));
        cluster.run(3_700);
        cluster.inject(0, Fault::AgentStall(1_800));
        cluster.run(2_300);
        cluster.drain = FOREVER;
        stutter(cluster, 0, 1_900, 3);
    };
    assert_eq!(overlaps(10, FIVE, schedule), [0; 0]);
}

/// Hands a stubborn service over to host 1, and then cuts that off together with another host.
fn cut_heir(cluster: &mut Cluster, delay: Range<u64>, partner: usize, length: u64) {
    cluster.inject(0, Fault::Stop(50));
    cluster.run_random(delay);
    cluster.drain = FOREVER;
    cluster.cut(&[1, partner], length);
}

/// Two copies run if an heir has no probation.
#[test]
#[ignore = "long simulation, which the step `long-tests` runs"]
fn heir_is_cut_off_before_peers_know_that_it_leads() {
    let schedule = |cluster: &mut Cluster| {
        cut_heir(cluster, 260..1_800, 3, FOREVER);
        stutter(cluster, 1, 740, 3);
        stutter(cluster, 1, 1_900, 3);
    };
    assert_eq!(overlaps(10, FIVE, schedule), [0; 0]);
}

/// Two copies run if a lease survives a stall of the heir.
#[test]
#[ignore = "long simulation, which the step `long-tests` runs"]
fn heir_stalls_in_a_partition_before_it_leads() {
    // The stall begins before the heir has used its lease, or afterwards.
    for (cut_at, stall_at, length) in [(80, 80, 1_980), (260, 660, 1_900)] {
        let schedule = |cluster: &mut Cluster| {
            cut_heir(cluster, cut_at..cut_at + 20, 3, FOREVER);
            cluster.run(stall_at - cut_at);
            cluster.inject(1, Fault::Stall(length));
            cluster.run(2_100);
            stutter(cluster, 1, 740, 10);
        };
        assert_eq!(overlaps(30, FIVE, schedule), [0; 0], "{stall_at} ms");
    }
}

/// Two copies run unless short stalls add up.
#[test]
#[ignore = "long simulation, which the step `long-tests` runs"]
fn heir_keeps_stalling_briefly_in_a_partition() {
    let schedule = |cluster: &mut Cluster| {
        cut_heir(cluster, 160..300, 3, FOREVER);
        stutter(cluster, 1, 790, 10);
    };
    assert_eq!(overlaps(30, FIVE, schedule), [0; 0]);
}

#[test]
#[ignore = "long simulation, which the step `long-tests` runs"]
fn stalled_heir_resumes_as_its_replacement_is_cut_off() {
    let schedule = |cluster: &mut Cluster| {
        let (before, after) = (cluster.draw(0..3_000), cluster.draw(2_500..6_000));
        cluster.inject(1, Fault::Stall(before + after));
        cluster.run(before);
        cluster.inject(0, Fault::Stop(50));
        cluster.run_random(after - 1_000..after);
        cluster.cut(&[2], FOREVER);
    };
    assert_eq!(overlaps(10, FIVE, schedule), [0; 0]);
}

#[test]
#[ignore = "long simulation, which the step `long-tests` runs"]
fn leases_do_not_add_to_the_overlaps_of_two_coinciding_faults() {
    let partition_heals = |cluster: &mut Cluster| {
        cut_heir(cluster, 100..1_000, 4, 25_000);
        cluster.run(30_000);
    };
    let leader_returns = |cluster: &mut Cluster| {
        cluster.drain = FOREVER;
        cluster.inject(0, Fault::Stall(16_000));
        cluster.run_random(15_000..16_000);
        cluster.cut(&[1], FOREVER);
    };

    let [new, old] = [true, false].map(|it| overlaps(10, &[it; 3], leader_returns).len());
    assert!(new <= old, "{new} with leases, {old} without");

    // Here both overlap too rarely for a few runs to compare them. No lease may be the cause.
    for seed in seeds(10) {
        run(seed, "lan", FIVE, partition_heals);
    }
}

fn planned_move(cluster: &mut Cluster) {
    let stop = Fault::Stop(cluster.pick(&[50, 1_000, 10_000]));
    let fault = cluster.pick(&[
        stop,
        stop,
        stop,
        Fault::Crash,
        Fault::StepDown,
        Fault::Leave,
    ]);
    cluster.inject(cluster.active, fault);
}

fn random_fault(cluster: &mut Cluster) {
    let line = cluster.line();
    let [any, other] = [(); 2].map(|()| cluster.pick(&line));
    let host = cluster.pick(&[line[0], line[1], any]);
    let length_max = cluster.pick(&[4_000, 15_000]);
    let length = cluster.draw(300..length_max);
    match cluster.draw(0..7) {
        0 => cluster.cut(&[host], length),
        1 => cluster.cut(&[host, other], length),
        2 => cluster.inject(host, Fault::Stall(length)),
        3 => cluster.inject(host, Fault::AgentStall(length)),
        4 => cluster.inject(host, Fault::PowerOff(length)),
        5 => cluster.inject(host, Fault::Kill(length)),
        _ => cluster.inject(host, Fault::Stop(length)),
    }
}

#[test]
#[ignore = "long simulation, which the step `long-tests` runs"]
fn copies_never_overlap_in_moves_under_random_faults() {
    let schedule = |cluster: &mut Cluster| {
        let round_trip = cluster.pick(&[1, 20, 100]);
        for _ in 0..10 {
            cluster.drain = cluster.pick(&[0, 0, 500, 1_800, 10_000]);
            let loss = cluster.pick(&[0, 0, 5, 20]);
            cluster.set_link(round_trip, loss);

            let mut events = [planned_move, random_fault, planned_move];
            events.rotate_left(cluster.pick(&[0, 1, 2]));
            for event in events {
                event(cluster);
                let pause_max = cluster.pick(&[300, 6_000]);
                cluster.run_random(0..pause_max);
            }
            cluster.run_random(15_000..25_000);
        }
        cluster.set_link(round_trip, 0);
        cluster.run(20_000);
    };
    for hosts in [THREE, FIVE, MIXED] {
        assert_eq!(overlaps(4, hosts, schedule), [0; 0], "{hosts:?}");
    }
}
