//! Log messages about joining and name conflicts.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use foca_runtime::NodeId;
use foca_runtime::protocol::Member as Record;

use crate::support::log::Log;
use crate::support::sim::{Member, Net};

/// Runs `scenario` and returns its log lines about joining and name conflicts.
fn lines(scenario: impl FnOnce()) -> Vec<String> {
    let log = Log::begin();
    scenario();
    let text = log.text();
    let lines = text.lines().map(|line| line.trim().to_owned());
    lines
        .filter(|line| {
            ["no answer", "joined", "is called"]
                .iter()
                .any(|it| line.contains(it))
        })
        .collect()
}

fn run(net: &Net, members: &mut [&mut Member], seconds: u64) {
    net.run(members, Duration::from_secs(seconds));
}

#[test]
fn failed_join_is_logged_until_it_succeeds() {
    let net = Net::new();
    let lines = lines(|| {
        let mut first = net.member_with(0, |config| config.cluster("one"));
        let mut second = net.member_with(1, |config| {
            config
                .cluster("two")
                .seeds([1, 0, 2, 0].map(Net::addr))
                .seed_names(["cache:7000"])
                .resolver(|_| Err(io::ErrorKind::NotFound.into()))
        });
        run(&net, &mut [&mut first, &mut second], 45);
        let mut third = net.member_with(2, |config| config.cluster("two"));
        run(&net, &mut [&mut second, &mut third], 60);
    });
    let warning = |seconds: u32| {
        let seeds: [SocketAddr; 2] = [Net::addr(0), Net::addr(2)];
        format!(
            "WARN no answer for {seconds} s from {}, {}: no member runs there, a firewall drops the traffic, it has \
             another secret or cluster name, it uses another transport, or it cannot send to \
             our address {}; if this is the first member, all is well",
            seeds[0],
            seeds[1],
            Net::addr(1)
        )
    };
    let joined = || "INFO joined the cluster".to_owned();
    let unresolved = |seconds: u32| {
        format!(
            "WARN no answer for {seconds} s from cache:7000: name resolution has found no usable address; if this is \
             the first member, all is well"
        )
    };
    let warnings = [10, 20, 40].map(|seconds| [warning(seconds), unresolved(seconds)]);
    let expected = [warnings.concat(), vec![joined(), joined()]].concat();
    assert_eq!(lines, expected);
}

/// The first pod behind a headless service sees this, as does a container whose host name is the
/// seed's name.
#[test]
fn seed_that_resolves_only_to_this_node_is_named() {
    for (count, cause) in [(1, "it resolves only to this node"), (2, "no member runs")] {
        let net = Net::new();
        let mut member = net.member_with(0, |config| {
            config
                .seed_names(["foca:7000"])
                .resolver(move |_| Ok((0..count).map(Net::addr).collect()))
        });
        // The lookup runs on a thread, in real time.
        let warning = (0..3_000).find_map(|_| {
            std::thread::sleep(Duration::from_millis(10));
            let line = lines(|| run(&net, &mut [&mut member], 5)).pop();
            line.filter(|line| !line.contains("no usable address"))
        });
        let warning = warning.expect("the lookup finishes");
        assert!(
            warning.contains(&format!("foca:7000: {cause}")),
            "{warning}"
        );
        assert!(warning.ends_with("all is well"), "{warning}");
    }
}

#[test]
fn node_that_has_lost_its_peers_is_not_called_the_first_member() {
    let net = Net::new();
    let lines = lines(|| {
        let (_first, mut second) = net.pair();
        run(&net, &mut [&mut second], 60);
    });
    let warning = lines.last().expect("a line");
    let end = format!("it cannot send to our address {}", Net::addr(1));
    assert!(warning.ends_with(&end), "{warning}");
}

#[test]
fn node_without_other_seeds_logs_no_warning() {
    let net = Net::new();
    let lines = lines(|| {
        let mut first = net.member(0);
        run(&net, &mut [&mut first], 60);
    });
    assert_eq!(lines, Vec::<String>::new());
}

/// Any sender can forge members, so joins must not be able to flood the log.
#[test]
fn repeated_joins_are_logged_once() {
    let net = Net::new();
    let lines = lines(|| {
        let mut first = net.member_with(0, |config| config);
        for generation in 1..5 {
            let mut second = net.restarted_member(1, generation);
            run(&net, &mut [&mut first, &mut second], 4);
            second.handle.leave();
            run(&net, &mut [&mut first, &mut second], 4);
            assert_eq!(first.handle.members().len(), 0);
        }
    });
    let joined = |it: &&String| *it == "INFO joined the cluster";
    assert_eq!(lines.iter().filter(joined).count(), 5, "{lines:?}");
}

#[test]
fn name_conflict_is_logged_once_a_minute() {
    let net = Net::new();
    let named = |n: u16, name: &str| {
        net.start(n, u64::from(n) + 1, |config| {
            config.seeds([Net::addr(0)]).name(name)
        })
    };
    let lines = lines(|| {
        let mut first = named(0, "a");
        let mut second = named(1, "b");
        let mut third = named(2, "b");
        run(&net, &mut [&mut first, &mut second, &mut third], 29);
        drop(third);
        // The member restarts at another address.
        let mut third = named(3, "b");
        run(&net, &mut [&mut first, &mut second, &mut third], 115);
    });
    let warnings = |n| {
        let line = format!("WARN {} is called b as well: ", Net::addr(n));
        lines
            .iter()
            .filter(|logged| logged.starts_with(&line))
            .count()
    };
    assert_eq!([0, 1, 2, 3].map(warnings), [0, 2, 0, 2], "{lines:?}");
}

#[test]
fn suspect_predecessor_is_no_name_conflict() {
    let net = Net::new();
    let named = |n: u16, name: &str| {
        net.member_with(n, |config| {
            config
                .seeds([Net::addr(0)])
                .pause_tolerance(Duration::from_secs(90))
                .name(name)
        })
    };
    let lines = lines(|| {
        let mut first = named(0, "a");
        run(&net, &mut [&mut first, &mut named(1, "b")], 5);
        run(&net, &mut [&mut first, &mut named(2, "b")], 80);
        assert_eq!(first.handle.members().len(), 2);
    });
    assert!(!lines.concat().contains("is called"), "{lines:?}");
}

#[test]
fn dead_saved_members_do_not_delay_joining() {
    for saved in [0..0, 5..6, 5..25, 0..25] {
        let net = Net::new();
        let records = saved
            .clone()
            .map(|n| Record::alive(NodeId::new(Net::addr(n), 1)));
        let mut member = net.member_with(30, |config| config.seeds([Net::addr(0)]).saved(records));
        let log = lines(|| {
            run(&net, &mut [&mut member], 1);
            // An unverified sender announces itself and exits before it receives the response.
            let mut stranger = net.member_with(40, |config| config.seeds([Net::addr(30)]));
            stranger.run();
            drop(stranger);
            run(&net, &mut [&mut member], 1);
        });
        assert_eq!(log, Vec::<String>::new(), "no peer has responded");
        assert!(!member.handle.unreachable_seeds().is_empty(), "{saved:?}");
        assert!(!member.handle.readiness().is_ready(), "{saved:?}");
        let mut seed = net.start(0, 2, |config| config);
        let handle = member.handle.clone();
        let id = seed.handle.identity();
        let is_known = |_| handle.members().iter().any(|peer| peer.id == id);
        net.run_until(
            &mut [&mut member, &mut seed],
            Duration::from_secs(4),
            is_known,
        );
        assert!(is_known(net.now()), "{saved:?}");
    }
}

#[test]
fn rejoining_node_waits_for_a_new_response() {
    let net = Net::new();
    let seeds = [Net::addr(1), Net::addr(2)];
    let mut member = net.member_with(0, |config| config.seeds(seeds));
    let mut other = net.member_with(1, |config| config);
    run(&net, &mut [&mut member, &mut other], 4);
    assert_eq!(member.handle.unreachable_seeds(), [""; 0]);
    member.handle.leave();
    run(&net, &mut [&mut member, &mut other], 4);
    drop(other);
    let next = NodeId::new(Net::addr(0), 1_000);
    member
        .handle
        .set_identity(next)
        .expect("a later generation");
    run(&net, &mut [&mut member], 2);
    assert!(!member.handle.unreachable_seeds().is_empty());
}
