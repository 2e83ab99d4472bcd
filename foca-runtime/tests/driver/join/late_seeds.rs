//! Lone nodes whose network, seed or DNS record appears late, on both sides of the join timeout.

use std::io::ErrorKind;
use std::time::Duration;

use foca_core_support::salted;
use foca_runtime::io::Instant;
use foca_runtime::protocol::Node;
use foca_runtime::{Config, NodeConfig, NodeId, PostcardCodec};

use crate::support::sim::{Member, Net};

const SECOND: Duration = Duration::from_secs(1);

/// The join timeout plus the handover delay.
const LEADS_ALONE_AFTER: Duration = Duration::from_secs(12);

/// Returns delays from 0 to 30 s, which are densest around the join timeout.
fn delays() -> impl Iterator<Item = Duration> {
    let millis = (0..=30_000)
        .step_by(3_000)
        .chain([8_000, 9_300, 9_900, 11_000]);
    millis.map(Duration::from_millis)
}

/// Returns the time by which a lone node must have tried a seed that appears after `delay`.
fn deadline(config: &Config, delay: Duration) -> Duration {
    if delay < 9 * SECOND {
        9 * SECOND
    } else if delay < 10 * SECOND {
        11 * SECOND
    } else {
        delay + config.lonely_retry_max
    }
}

/// Starts two candidates whose seed is cut off, or else not running, for `delay`. They may start
/// alone, as agents do. Checks that they join in time, and returns how many have led alone.
fn lone_leaders(config: &Config, delay: Duration, is_cut_off: bool) -> usize {
    let net = Net::new();
    let start = |n| {
        let random = salted(delay.as_millis() as u64 + u64::from(n));
        net.member_with(n, |it| {
            it.config(config.clone())
                .seeds([Net::addr(0)])
                .may_start_alone(true)
                .random_seed(random)
        })
    };
    let mut members: Vec<_> = (1..=2).map(start).collect();
    let handles: Vec<_> = members.iter().map(|it| it.handle.clone()).collect();
    let elections: Vec<_> = handles
        .iter()
        .map(|it| it.election(|_| true).quorum(1))
        .collect();
    let mut has_led = [false; 2];
    let have_joined = || handles.iter().all(|it| !it.members().is_empty());
    let mut run = |members: &mut [Member], time| {
        net.run_until(&mut members.iter_mut().collect::<Vec<_>>(), time, |_| {
            for (n, election) in elections.iter().enumerate() {
                has_led[n] |= election.leadership().is_some() && handles[n].members().is_empty();
            }
            have_joined()
        });
    };

    net.cut(&[0], &[1, 2]);
    members.extend(is_cut_off.then(|| start(0)));
    run(&mut members, delay);

    net.heal();
    members.extend((!is_cut_off).then(|| start(0)));
    let handshake = SECOND / 100;
    run(
        &mut members,
        deadline(config, delay).saturating_sub(delay) + handshake,
    );
    assert!(have_joined(), "{delay:?}");
    has_led.into_iter().filter(|it| *it).count()
}

/// Rule: JOIN-13
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn no_node_leads_alone_if_its_network_or_seed_appears_within_the_join_timeout() {
    for config in [Config::lan(), Config::wan()] {
        for delay in delays() {
            let leaders = [true, false].map(|is_cut_off| lone_leaders(&config, delay, is_cut_off));
            if delay < 10 * SECOND {
                assert_eq!(leaders, [0, 0], "{delay:?}");
            } else if delay > LEADS_ALONE_AFTER {
                assert_eq!(leaders, [2, 2], "{delay:?}");
            }
        }
    }
}

/// Returns the times of the join requests in a lone node's first minute. Its seed's name resolves
/// after `delay`, and `wake` gives the time at which a timer fires.
fn requests(
    config: &Config,
    n: u16,
    delay: Duration,
    wake: fn(Duration) -> Duration,
) -> Vec<Duration> {
    let node = NodeConfig::new(NodeId::new(Net::addr(n), 1), PostcardCodec)
        .config(config.clone())
        .seed_names(["seed:7000"])
        .random_seed(salted(n.into()));
    let mut node = Node::new(node, Instant::ZERO).expect("a valid configuration");
    let mut times = Vec::new();
    loop {
        let due = node.poll_timeout().expect("another round");
        let time = wake(due.duration_since(Instant::ZERO));
        if time > 60 * SECOND {
            return times;
        }

        let now = Instant::ZERO + time;
        node.handle_timeout(now);
        for name in node.poll_lookup().unwrap_or_default() {
            let found = (time >= delay).then(|| vec![Net::addr(0)]);
            node.handle_lookup(now, &name, found.ok_or_else(|| ErrorKind::NotFound.into()));
        }
        while node.poll_transmit(now, &mut [0; 1_500]).is_some() {
            times.push(time);
        }
    }
}

/// Rule: JOIN-13
#[test]
fn late_dns_record_is_found_as_soon_as_a_late_seed() {
    for config in [Config::lan(), Config::wan()] {
        for delay in delays() {
            for n in 1..=5 {
                let first = requests(&config, n, delay, |due| due)[0];
                assert!(first <= deadline(&config, delay), "{delay:?}: {first:?}");
            }
        }
    }
}

/// Rule: JOIN-13
#[test]
fn stall_across_the_last_call_still_restarts_the_backoff() {
    let wake = |due: Duration| {
        if due < 3 * SECOND {
            due
        } else {
            due.max(SECOND * 91 / 10)
        }
    };
    for n in 1..=20 {
        let first = requests(&Config::lan(), n, SECOND * 93 / 10, wake)[0];
        assert!(first < 10 * SECOND, "{first:?}");
    }
}

/// Rule: JOIN-13
#[test]
fn restarted_backoff_loads_a_seed_no_more_than_the_start() {
    let mut per_second = [0; 61];
    for n in 1..=1_000 {
        for time in requests(&Config::lan(), n, Duration::ZERO, |due| due) {
            per_second[time.as_secs() as usize] += 1;
        }
    }

    // Pauses of up to 1/8, 1/4 and 1/2 s make four rounds in a second, and very rarely five.
    assert!(per_second.iter().all(|it| *it < 4_020), "{per_second:?}");
    // The backoff restarts only once, so the pauses return to between 4 and 8 s.
    assert!(
        per_second[20..60].iter().sum::<u32>() <= 10_000,
        "{per_second:?}"
    );
}
