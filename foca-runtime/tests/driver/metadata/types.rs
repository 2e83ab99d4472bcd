//! Typed events beside named ones, and types that change in an upgrade.

use std::collections::BTreeMap;
use std::time::Duration;

use foca_runtime::metadata::{AnyEvent, NamedEvent};
use foca_runtime::{Config, MemberView, NodeId};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::support::log::Log;
use crate::support::poll::now_or_never;
use crate::support::sim::{Member, Net};

const SECOND: Duration = Duration::from_secs(1);

/// Sends `event` to a peer's subscriber of type `E`. Returns what arrives, and how many events
/// count as undecodable.
fn deliver<E: DeserializeOwned>(event: &impl Serialize) -> (Option<E>, u64) {
    let net = Net::new();
    let mut members = [0, 1].map(|n| start(&net, n, &()));
    net.run(&mut members.each_mut(), 2 * SECOND);
    let mut events = members[1].handle.user_events::<E>();
    members[0].handle.send_event(event).expect("a small event");
    net.run(&mut members.each_mut(), 2 * SECOND);

    let received = now_or_never(events.next()).flatten();
    let undecodable = members[1].handle.driver_stats().undecodable;
    assert_eq!(events.undecodable(), undecodable);
    (received.map(|event| event.value), undecodable)
}

fn start(net: &Net, n: u16, meta: &impl Serialize) -> Member {
    net.start(n, net.now().as_micros() / 1_000, |config| {
        let config = config.config(Config::lan()).seeds([0, 1].map(Net::addr));
        config.tags([("role", "worker")]).meta(meta)
    })
}

fn deploy() -> NamedEvent {
    NamedEvent::new("deploy", "v2")
}

#[derive(Debug, Deserialize, PartialEq, Serialize)]
struct FlushAll;

#[derive(Debug, Deserialize, PartialEq, Serialize)]
enum OldDisk {
    Hdd,
}

#[derive(Debug, Deserialize, PartialEq, Serialize)]
enum NewDisk {
    Hdd,
    Ssd,
}

#[test]
fn typed_subscriber_skips_named_events() {
    for event in [NamedEvent::default(), deploy()] {
        assert_eq!(deliver::<FlushAll>(&event), (None, 0));
        assert_eq!(deliver::<u8>(&event), (None, 0));
        assert_eq!(deliver::<f64>(&event), (None, 0));
        assert_eq!(deliver::<[u8; 32]>(&event), (None, 0));
        assert_eq!(deliver::<NewDisk>(&event), (None, 0));
    }
}

#[test]
fn named_event_reaches_the_types_that_are_made_for_it() {
    #[derive(Debug, Deserialize, PartialEq)]
    #[serde(from = "NamedEvent")]
    struct Name(String);

    impl From<NamedEvent> for Name {
        fn from(event: NamedEvent) -> Self {
            Self(event.name)
        }
    }

    assert_eq!(deliver(&deploy()), (Some(deploy()), 0));
    assert_eq!(deliver(&deploy()), (Some(AnyEvent(Some(deploy()))), 0));
    assert_eq!(deliver(&deploy()), (Some(Name("deploy".into())), 0));
}

#[test]
fn typed_events_arrive_even_if_they_resemble_named_ones() {
    assert_eq!(deliver(&FlushAll), (Some(FlushAll), 0));
    assert_eq!(deliver(&FlushAll), (Some(AnyEvent(None)), 0));
    let ones = [0xFF_u8; 32];
    assert_eq!(deliver(&ones), (Some(ones), 0));

    // A field that only the sender has, or only the subscriber.
    assert_eq!(deliver(&(ones, 7_u8)), (Some(ones), 0));
    assert_eq!(deliver(&ones), (Some((ones, 0_u8)), 0));
}

/// Pins the limit in `docs/METADATA.md`.
#[test]
fn only_raw_bytes_of_the_same_length_are_mistaken() {
    assert_eq!(deliver::<[u8; 19]>(&deploy()), (None, 0));
    assert!(deliver::<[u8; 20]>(&deploy()).0.is_some());
    assert_eq!(deliver::<[u8; 21]>(&deploy()), (None, 0));
}

#[test]
fn event_with_an_unknown_variant_is_undecodable() {
    assert_eq!(deliver(&NewDisk::Hdd), (Some(OldDisk::Hdd), 0));
    assert_eq!(deliver::<OldDisk>(&NewDisk::Ssd), (None, 1));
}

fn warnings(log: &Log) -> Vec<String> {
    let text = log.text();
    let lines = text.lines().filter(|line| line.contains("does not decode"));
    lines.map(str::to_owned).collect()
}

#[test]
fn only_a_typed_event_that_a_typed_subscriber_skips_is_a_warning() {
    let log = Log::begin();
    assert_eq!(deliver::<NamedEvent>(&NewDisk::Ssd), (None, 1));
    assert_eq!(deliver::<OldDisk>(&deploy()), (None, 0));
    assert!(deliver::<OldDisk>(&(NewDisk::Hdd, "appended")).0.is_some());
    assert!(deliver::<(OldDisk, String)>(&NewDisk::Hdd).0.is_some());
    assert_eq!(warnings(&log), [""; 0]);

    deliver::<OldDisk>(&NewDisk::Ssd);
    let [line] = &warnings(&log)[..] else {
        panic!("{}", log.text());
    };
    assert!(line.contains("WARN an event") && line.contains("OldDisk"));
}

#[test]
fn only_typed_metadata_is_a_warning_which_repeats_ever_more_rarely() {
    let (net, log) = (Net::new(), Log::begin());
    let mut members = [
        start(&net, 0, &OldDisk::Hdd),
        start(&net, 1, &(NewDisk::Hdd, "appended")),
        // An agent, and one of 0.1.0.
        start(&net, 2, &()),
        net.member_with(3, |config| {
            let config = config.config(Config::lan()).seeds([Net::addr(0)]);
            config.meta(&BTreeMap::from([("role", "db")]))
        }),
    ];
    let old = members[0].handle.clone();
    let decodable = || old.view().with_meta::<(OldDisk, u32)>().count();
    net.run(&mut members.each_mut(), 5 * SECOND);
    assert_eq!((old.view().len(), decodable()), (4, 2));
    assert_eq!(warnings(&log), [""; 0]);

    // These values also decode as a map of strings.
    for load in 0..20_u32 {
        let changed = members[1]
            .handle
            .set_meta(&(NewDisk::Ssd, "", load.to_string()));
        changed.expect("a small value");
        net.run(&mut members.each_mut(), 2 * SECOND);
        assert_eq!(decodable(), 1);
    }
    let lines = warnings(&log);
    assert_eq!(lines.len(), 5, "{lines:?}");
    assert!(lines[4].contains("OldDisk, u32) (16 so far)") && lines[4].contains("enum variant"));
}

type Filter = fn(&MemberView<NodeId>) -> bool;

/// The filters of the old and the new version of an application.
const BY_META: [Filter; 2] = [
    |member| member.meta::<OldDisk>().is_some(),
    |member| member.meta::<NewDisk>().is_some(),
];
const BY_TAG: [Filter; 2] = [|member| member.tag("role") == "worker"; 2];

/// Upgrades five members one by one to a version that publishes `disk`, and then lets all publish
/// the new variant. Returns the highest number of simultaneous leaders.
fn leaders_in_a_rollout([old, new]: [Filter; 2], disk: &NewDisk) -> usize {
    let net = Net::new();
    let elect = |member: &Member, filter: Filter| member.handle.election(filter).quorum(3);
    let mut members = [0, 1, 2, 3, 4].map(|n| start(&net, n, &OldDisk::Hdd));
    let mut elections = members.each_ref().map(|member| elect(member, old));

    let mut most = 0;
    let mut watch = |members: &mut [Member; 5], leaders: &dyn Fn() -> usize| {
        for _ in 0..50 {
            net.run(&mut members.each_mut(), SECOND / 10);
            most = most.max(leaders());
        }
        assert!(most > 1 || leaders() == 1, "no member leads");
    };
    for n in 0..5 {
        members[n].handle.leave();
        net.run(&mut members.each_mut(), SECOND);
        members[n].driver = None;
        members[n] = start(&net, n as u16, disk);
        elections[n] = elect(&members[n], new);
        let leaders = || elections.iter().filter_map(|it| it.leadership()).count();
        watch(&mut members, &leaders);

        // A restarted member ranks last, so the old ones must make way for it to lead.
        for election in &elections[n + 1..] {
            election.step_down();
        }
        watch(&mut members, &leaders);
    }

    for n in 0..5 {
        members[n].handle.set_meta(&NewDisk::Ssd).expect("small");
        let leaders = || elections.iter().filter_map(|it| it.leadership()).count();
        watch(&mut members, &leaders);
    }
    most
}

#[test]
fn variant_that_is_deployed_before_its_use_keeps_one_leader() {
    assert_eq!(leaders_in_a_rollout(BY_META, &NewDisk::Hdd), 1);
}

#[test]
#[ignore = "slow simulation, which the gate runs"]
fn variant_that_is_used_at_once_needs_a_filter_on_tags() {
    assert_eq!(leaders_in_a_rollout(BY_TAG, &NewDisk::Ssd), 1);
    assert_eq!(leaders_in_a_rollout(BY_META, &NewDisk::Ssd), 2);
}
