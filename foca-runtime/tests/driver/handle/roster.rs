//! The roster: members by name, and the stream of its changes.

use std::time::{Duration, SystemTime};

use foca_runtime::{ChangeKind, Config, MemberView, NodeId, State, Updates};

use crate::support::sim::{Member, Net};

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3_600);

/// Starts a member whose role is its name without the number.
fn start(net: &Net, n: u16, generation: u64, name: &str) -> Member {
    let member = net.start(n, generation, |config| {
        config
            .config(Config::lan())
            .seeds([Net::addr(0)])
            .retain_departed(HOUR)
            .name(name)
            .tags([("role", name.trim_end_matches(char::is_numeric))])
    });
    drop(member.handle.view());
    member
}

/// The member `lb`, with a listener that reads every update.
struct Observer {
    net: Net,
    member: Member,
    updates: Updates,
    filter: fn(&MemberView) -> bool,
}

impl Observer {
    fn new(net: &Net) -> Self {
        let member = start(net, 0, 1, "lb");
        Self {
            net: net.clone(),
            updates: member.handle.watch(),
            member,
            filter: |member| !member.is_me,
        }
    }

    fn tolerating(net: &Net, seconds: u32) -> Self {
        let observer = Self::new(net);
        observer.member.tolerate(seconds);
        observer
    }

    /// Runs the cluster, and returns the changes other than `Updated`, such as `Joined web1`.
    fn run<'a>(
        &'a mut self,
        peers: impl IntoIterator<Item = &'a mut Member>,
        seconds: u32,
    ) -> Vec<String> {
        let mut members: Vec<_> = peers.into_iter().chain([&mut self.member]).collect();
        let mut changes = Vec::new();
        self.net.run_until(&mut members, seconds * SECOND, |_| {
            let update = self.updates.try_next();
            changes.extend(
                update
                    .iter()
                    .flat_map(|update| update.roster_changes(self.filter)),
            );
            false
        });
        changes.retain(|change| change.kind != ChangeKind::Updated);
        changes
            .iter()
            .map(|change| format!("{:?} {}", change.kind, change.member().name()))
            .collect()
    }

    /// The name, role and state of each peer.
    fn roster(&self) -> Vec<String> {
        let peers = self
            .member
            .handle
            .view()
            .roster()
            .filter(|member| !member.is_me);
        peers
            .map(|member| {
                format!(
                    "{} {} {:?}",
                    member.name(),
                    member.tag("role"),
                    member.state
                )
            })
            .collect()
    }
}

#[test]
fn roster_reports_each_join_once_with_its_tags_despite_loss() {
    let net = Net::new();
    net.lose_every(5);
    let mut observer = Observer::new(&net);
    let mut members: Vec<_> = (1..=30)
        .map(|n| start(&net, n, 1, &format!("web{n:02}")))
        .collect();
    let mut changes = observer.run(&mut members, 20);
    changes.sort();
    assert_eq!(
        changes,
        (1..=30)
            .map(|n| format!("Joined web{n:02}"))
            .collect::<Vec<_>>()
    );
}

#[test]
fn cached_rings_are_shared_and_evictions_are_counted() {
    let net = Net::new();
    let handle = &Observer::new(&net).member.handle;
    let view = handle.view();
    for name in 0..20 {
        let named = || view.cached_ring(&name.to_string(), |_| true);
        let unnamed = || view.ring(|_| true);
        for [one, other] in [[named(), named()], [unnamed(), unnamed()]] {
            assert!(std::ptr::eq(one.owners("", 1)[0], other.owners("", 1)[0]));
        }
    }
    assert_eq!(handle.driver_stats().rings_evicted, 4);
}

#[test]
fn roster_waits_for_late_metadata() {
    let net = Net::new();
    let mut observer = Observer::new(&net);
    observer.run([], 15);
    let mut late = net.member_with(1, |config| config.seeds([Net::addr(0)]).tags([("", ""); 0]));
    assert_eq!(observer.run([&mut late], 5), [""; 0]);
    let view = observer.member.handle.view();
    assert!(view.get(&Net::addr(1)).is_some_and(MemberView::is_pending));
    late.handle.set_tags([("name", "web1")]).expect("short");
    assert_eq!(observer.run([&mut late], 5), ["Joined web1"]);
}

#[test]
fn roster_lists_a_member_without_metadata_after_a_timeout() {
    let net = Net::new();
    let mut observer = Observer::new(&net);
    observer.run([], 15);
    let mut bare = net.member_with(1, |config| config.seeds([Net::addr(0)]).tags([("", ""); 0]));
    assert_eq!(observer.run([&mut bare], 17), ["Joined "]);
    assert_eq!(observer.member.handle.driver_stats().pending_timeouts, 1);
    assert_eq!(
        observer
            .member
            .handle
            .view()
            .ring(|_| true)
            .owners("key", 3)
            .len(),
        2
    );
}

#[test]
fn roster_never_fails_a_name_that_has_moved() {
    let net = Net::new();
    let mut observer = Observer::new(&net);
    observer.run([&mut start(&net, 1, 1, "web1")], 40);
    let mut moved = start(&net, 2, 2, "web1");
    assert_eq!(
        observer.run([&mut moved], 60),
        ["Joined web1", "Replaced web1"]
    );
    assert_eq!(observer.roster(), ["web1 web Alive"]);
}

/// The generations of two hosts come from different clocks, so either may be higher.
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn move_is_no_failure_with_any_pause_tolerance_or_clock() {
    for tolerance in [0, 40, 300] {
        // The new host starts before the old one is suspected, or while it is.
        for (generation, pause) in [(1, 0), (9, 0), (1, 6), (9, 6)] {
            let net = Net::new();
            let mut observer = Observer::tolerating(&net, tolerance);
            observer.run([&mut start(&net, 1, 5, "web1")], 40);
            observer.run([], pause);
            let mut moved = start(&net, 2, generation, "web1");
            moved.tolerate(tolerance);
            let changes = observer.run([&mut moved], tolerance + 30);
            let case = format!("{tolerance} s, generation {generation}, after {pause} s");
            assert_eq!(changes.last().expect("a change"), "Replaced web1", "{case}");
            assert_eq!(observer.roster(), ["web1 web Alive"], "{case}");
            assert_eq!(moved.handle.view().gone().count(), 0, "{case}");
        }
    }
}

#[test]
fn move_is_no_failure_when_probes_are_too_slow_to_raise_a_suspicion_in_time() {
    let slow = Config::lan().with_probe_period(60 * SECOND).expect("valid");
    let net = Net::new();
    let mut observer = Observer::new(&net);
    observer.run([&mut start(&net, 1, 1, "web1")], 5);
    let mut moved = start(&net, 2, 2, "web1");
    for member in [&observer.member, &moved] {
        member.handle.set_config(slow.clone()).expect("allowed");
    }
    let changes = observer.run([&mut moved], 900);
    assert_eq!(changes, ["Joined web1", "Replaced web1"]);
}

#[test]
fn failed_member_is_replaced_by_a_host_with_a_slower_clock() {
    let net = Net::new();
    let mut observer = Observer::new(&net);
    observer.run([&mut start(&net, 1, 5, "web1")], 5);
    assert_eq!(observer.run([], 60), ["Failed web1"]);
    assert_eq!(
        observer.run([&mut start(&net, 2, 1, "web1")], 5),
        ["Joined web1"]
    );
    assert_eq!(observer.roster(), ["web1 web Alive"]);
}

#[test]
fn member_that_stays_alive_replaces_a_brief_duplicate() {
    let net = Net::new();
    let mut observer = Observer::new(&net);
    let mut older = start(&net, 1, 1, "web1");
    observer.run([&mut older], 40);
    observer.run([&mut older, &mut start(&net, 2, 2, "web1")], 5);
    assert_eq!(observer.run([&mut older], 60), ["Replaced web1"]);
    assert_eq!(observer.run([], 60), ["Failed web1"]);
}

#[test]
fn suspicion_pauses_the_overlap_of_a_name_without_restarting_it() {
    for (seconds, expected) in [(1, "Replaced web1"), (20, "Failed web1")] {
        let net = Net::new();
        let mut observer = Observer::tolerating(&net, 60);
        let [mut first, mut second] = [1, 2].map(|n| start(&net, n, 1, "web1"));
        first.tolerate(60);
        second.tolerate(60);
        observer.run([&mut first, &mut second], 12);
        observer.run([&mut second], 40);
        observer.run([&mut first, &mut second], seconds);
        assert_eq!(observer.run([&mut second], 100), [expected]);
    }
}

#[test]
fn crash_of_one_of_two_members_with_one_name_is_a_failure() {
    let net = Net::new();
    let mut observer = Observer::new(&net);
    let mut older = start(&net, 1, 1, "web1");
    observer.run([&mut older, &mut start(&net, 2, 2, "web1")], 35);
    assert_eq!(observer.run([&mut older], 20), ["Failed web1"]);
    assert_eq!(observer.run([], 60), ["Failed web1"]);

    let newer = NodeId::new(Net::addr(2), 2);
    assert_eq!(
        observer.member.handle.forget_member("web1", &newer).len(),
        1
    );
    assert_eq!(observer.roster(), ["web1 web Down"]);
}

#[test]
fn roster_reports_a_move_to_a_slow_listener() {
    let net = Net::new();
    let mut observer = Observer::new(&net);
    observer.run([&mut start(&net, 1, 1, "web1")], 40);
    let mut moved = start(&net, 2, 2, "web1");
    net.run(&mut [&mut observer.member, &mut moved], 60 * SECOND);
    assert_eq!(observer.run([&mut moved], 1), ["Moved web1"]);
}

#[test]
fn roster_reports_a_quick_restart_as_one_change() {
    let net = Net::new();
    let mut observer = Observer::new(&net);
    observer.run([&mut start(&net, 1, 1, "web1")], 5);
    assert_eq!(
        observer.run([&mut start(&net, 1, 2, "web1")], 60),
        ["Restarted web1"]
    );
}

#[test]
fn roster_keeps_a_failed_member_whose_address_is_reused() {
    // Before and after the failure is detected.
    for pause in [0, 60] {
        let net = Net::new();
        let mut observer = Observer::new(&net);
        observer.run([&mut start(&net, 1, 1, "db3")], 40);
        let mut changes = observer.run([], pause);
        changes.extend(observer.run([&mut start(&net, 1, 2, "web7")], 10));
        assert_eq!(changes, ["Failed db3", "Joined web7"]);
        assert_eq!(observer.roster(), ["web7 web Alive", "db3 db Down"]);
        assert_eq!(observer.run([], 60), ["Failed web7"]);
        assert_eq!(observer.roster(), ["db3 db Down", "web7 web Down"]);
        assert_eq!(
            observer.run([&mut start(&net, 2, 3, "db3")], 10),
            ["Joined db3"]
        );
        assert_eq!(observer.roster(), ["web7 web Down", "db3 db Alive"]);
    }
}

#[test]
fn roster_filter_reports_members_that_start_and_stop_matching() {
    let net = Net::new();
    let mut observer = Observer::new(&net);
    observer.filter = |member| member.tag("role") == "web";
    let mut member = start(&net, 1, 1, "db1");
    assert_eq!(observer.run([&mut member], 5), [""; 0]);
    for (role, expected) in [("web", "Joined db1"), ("db", "Unmatched db1")] {
        member.handle.set_tags([("role", role)]).expect("short");
        assert_eq!(observer.run([&mut member], 5), [expected]);
    }
}

#[test]
fn ring_moves_no_key_during_a_restart() {
    for n in [1, 2] {
        let net = Net::new();
        let mut observer = Observer::new(&net);
        observer.run([&mut start(&net, 1, 1, "web1")], 5);
        let handle = observer.member.handle.clone();
        let own_keys = || {
            let ring = handle.view().ring(|_| true);
            (0..40_u8)
                .filter(|key| ring.owners([*key], 1).iter().any(|owner| owner.is_me))
                .collect::<Vec<_>>()
        };
        let before = own_keys();
        let mut restarted = start(&net, n, 2, "web1");
        net.run_until(
            &mut [&mut observer.member, &mut restarted],
            20 * SECOND,
            |_| {
                assert_eq!(own_keys(), before);
                false
            },
        );
    }
}

#[test]
fn forgetting_reaches_earlier_processes_only_with_that_name_and_address() {
    let net = Net::new();
    let mut observer = Observer::new(&net);
    observer.run([&mut start(&net, 1, 2, "db1")], 5);
    observer.run([], 60);
    for (name, host, generation, removed) in [
        ("db1", 2, 3, 0),
        ("db2", 1, 3, 0),
        ("db1", 1, 1, 0),
        ("db1", 1, 3, 1),
    ] {
        let id = NodeId::new(Net::addr(host), generation);
        let members = observer.member.handle.forget_member(name, &id);
        assert_eq!(members.len(), removed, "{name} {id}");
    }
}

#[test]
fn forgetting_covers_a_failure_that_is_detected_later() {
    // A member that stays alive was forgotten by mistake.
    for (alive_seconds, expected) in [(0, &[][..]), (130, &["db1 db Down"])] {
        let net = Net::new();
        let mut observer = Observer::new(&net);
        let mut member = start(&net, 1, 1, "db1");
        observer.run([&mut member], 5);
        let removed = observer
            .member
            .handle
            .forget_member("db1", &member.handle.identity());
        assert_eq!(removed, []);
        observer.run([&mut member], alive_seconds);
        drop(member);
        observer.run([], 60);
        assert_eq!(observer.roster(), expected);
    }
}

#[test]
fn forgetting_outlasts_a_brief_revival() {
    let net = Net::new();
    let mut observer = Observer::new(&net);
    observer.run([&mut start(&net, 1, 1, "db1")], 5);
    observer.run([], 60);
    let id = NodeId::new(Net::addr(1), 1);
    assert_eq!(observer.member.handle.forget_member("db1", &id).len(), 1);
    observer.run([&mut start(&net, 1, 1, "db1")], 5);
    assert_eq!(observer.roster(), ["db1 db Alive"]);
    observer.run([], 60);
    assert_eq!(observer.roster(), [""; 0]);
}

#[test]
fn retention_differs_for_members_that_failed_and_left() {
    let net = Net::new();
    let mut first = net.member_with(0, |config| {
        config
            .name("lb")
            .retain_failed(HOUR)
            .retain_left(20 * SECOND)
    });
    let handle = first.handle.clone();
    let states = || {
        handle
            .view()
            .with_departed()
            .gone()
            .map(|member| member.state)
            .collect::<Vec<_>>()
    };
    assert_eq!(states(), []);
    let mut leaver = start(&net, 2, 1, "web1");
    net.run(
        &mut [&mut first, &mut start(&net, 1, 1, "db1"), &mut leaver],
        5 * SECOND,
    );
    leaver.handle.leave();
    net.run(&mut [&mut first, &mut leaver], 10 * SECOND);
    assert_eq!(states().last(), Some(&State::Left));
    net.run(&mut [&mut first], 60 * SECOND);
    assert_eq!(states(), [State::Down]);
    assert_eq!(handle.view().gone().count(), 0, "it is only listed");
}

#[test]
fn metrics_name_every_failed_member() {
    let net = Net::new();
    let mut observer = Observer::new(&net);
    for n in 1..=55 {
        let id = NodeId::new(Net::addr(n), 1);
        assert!(observer.member.handle.remember(
            &id,
            SystemTime::now(),
            [("name", format!("old{n}"))]
        ));
    }
    observer.run([&mut start(&net, 99, 1, "db1")], 5);
    observer.run([], 60);
    let metrics = observer.member.handle.prometheus();
    let down = metrics
        .lines()
        .filter(|line| line.starts_with("foca_member_down_timestamp_seconds{"));
    assert_eq!(down.count(), 56);
    assert!(metrics.contains("name=\"db1\""));
}
