//! Metadata of members and events between them, used as in an application.

use std::time::Duration;

use foca_runtime::{
    Change, Config, ConfigError, EventError, MetaError, NodeConfig, NodeId, PostcardCodec,
    StartError, State, View, start,
};
use serde::{Deserialize, Serialize};

use crate::sim::Net;
use crate::termination::now_or_never;

const SECOND: Duration = Duration::from_secs(1);

#[derive(Debug, Deserialize, PartialEq, Serialize)]
struct Facts {
    zone: String,
    load: u8,
}

fn facts(zone: &str, load: u8) -> Facts {
    let zone = zone.to_owned();
    Facts { zone, load }
}

#[test]
fn metadata_shows_in_views_and_changes() {
    let net = Net::new();
    let join = |n, facts| net.member_with(n, |config| config.seeds([Net::addr(0)]).meta(&facts));
    let (mut first, mut second) = (join(0, facts("a", 1)), join(1, facts("b", 2)));
    let handle = first.handle.clone();
    let mut listener = handle.watch();
    let view = listener.try_next().expect("the first update").view;
    assert_eq!(view.me().and_then(|me| me.meta()), Some(&facts("a", 1)));

    let knows = |load| {
        let arrived = handle.wait_until(move |view| {
            let mut known = view.with_meta::<Facts>();
            known.any(|(_, facts)| facts.load == load)
        });
        async move { arrived.await.expect("it runs") }
    };
    let view = net.wait(&mut [&mut first, &mut second], 30 * SECOND, knows(2));
    let other = view.get(&Net::addr(1)).expect("a member");
    assert_eq!(other.meta(), Some(&facts("b", 2)));
    assert_eq!(other.meta::<u8>(), None, "it was decoded as another type");
    while listener.try_next().is_some() {}

    second
        .handle
        .set_meta(&facts("b", 3))
        .expect("short enough");
    net.wait(&mut [&mut first, &mut second], 30 * SECOND, knows(3));
    let changes = listener.try_next().expect("an update").changes;
    let [Change::Changed { from, to }] = &changes[..] else {
        panic!("{changes:?}");
    };
    assert_eq!((from.state, to.state), (State::Alive, State::Alive));
    assert_eq!(
        [from, to].map(|it| it.meta()),
        [&facts("b", 2), &facts("b", 3)].map(Some)
    );
    assert_eq!(changes[0].to_string(), "10.0.0.1:7001#1 has other metadata");
}

#[test]
fn tags_are_beside_the_type_of_the_program() {
    let net = Net::new();
    let mut program = net.member_with(0, |config| {
        let config = config.name("cache-0").tags([("zone", "a")]);
        config.meta(&facts("a", 1))
    });
    let mut agent = net.member_with(1, |config| {
        let config = config.seeds([Net::addr(0)]);
        config.tags([("zone", "b"), ("load", "7")])
    });
    let handles = [program.handle.clone(), agent.handle.clone()];
    let knows_all = async {
        for handle in &handles {
            let all =
                |view: &View<NodeId>| view.iter().filter(|it| !it.tag("zone").is_empty()).count();
            handle
                .wait_until(|view| all(view) == 2)
                .await
                .expect("it runs");
        }
    };
    net.wait(&mut [&mut program, &mut agent], 30 * SECOND, knows_all);
    let view = agent.handle.view();
    let member = view.get(&Net::addr(0)).expect("a member");
    assert_eq!((member.name(), member.tag("zone")), ("cache-0", "a"));
    assert_eq!(member.meta(), Some(&facts("a", 1)));
    // Its type has other fields than texts.
    let view = program.handle.view();
    let agents = view.get(&Net::addr(1)).expect("a member");
    assert_eq!((agents.name(), agents.meta::<Facts>()), ("", None));

    let mut listener = program.handle.watch();
    drop(listener.try_next());
    let set = program.handle.set_tags([("zone", "c")]);
    set.and_then(|()| program.handle.set_meta(&facts("c", 2)))
        .expect("short enough");
    let view = program.handle.view();
    let me = view.me().expect("it runs");
    assert_eq!((me.name(), me.tag("zone")), ("cache-0", "c"));
    assert_eq!(me.meta(), Some(&facts("c", 2)));
    let changes = listener.try_next().expect("an update").changes;
    let line = "10.0.0.1:7000#1 (cache-0) has other metadata";
    assert_eq!(changes[0].to_string(), line);
}

#[test]
fn views_for_tests_have_metadata() {
    let ids = [1, 2].map(|n| NodeId::new(Net::addr(n), 1));
    let members = [(ids[0], facts("a", 1)), (ids[1], facts("b", 2))];
    let view = View::from_meta(members);
    let shown: Vec<_> = view.with_meta::<Facts>().collect();
    assert_eq!(shown.len(), 2);
    assert_eq!((shown[1].0.id, shown[1].1), (ids[1], &facts("b", 2)));
}

#[test]
#[should_panic(expected = "attribute in driver::metadata::")]
fn views_for_tests_refuse_a_variant_that_becomes_another() {
    #[derive(Deserialize, Serialize)]
    enum Stage {
        #[serde(skip)]
        _Unknown,
        Draining,
        Gone,
    }
    let id = NodeId::new(Net::addr(1), 1);
    drop(View::from_meta([(id, Stage::Gone)]));
    drop(View::from_meta([(id, Stage::Draining)]));
}

#[test]
fn values_of_another_type_are_counted() {
    let net = Net::new();
    let mut member = net.member_with(0, |config| config.meta(&facts("a", 1)));
    let mut events = member.handle.user_events::<u128>();
    let count = || member.handle.driver_stats().undecodable;
    for _ in 0..3 {
        let view = member.handle.view();
        assert_eq!(view.me().and_then(|me| me.meta::<[char; 9]>()), None);
    }
    assert_eq!(count(), 1);
    member
        .handle
        .send_event(&[0xFF_u8; 30])
        .expect("not too many");
    net.run(&mut [&mut member], SECOND);
    assert!(now_or_never(events.next()).is_none());
    assert_eq!(member.handle.driver_stats().undecodable, 2);
}

#[test]
fn new_identity_keeps_the_metadata() {
    let net = Net::new();
    let member = net.member_with(0, |config| config.meta(&7_u8));
    let next = NodeId::new(Net::addr(5), 2);
    member.handle.set_identity(next).expect("a free address");
    let view = member.handle.view();
    assert_eq!(view.me().and_then(|me| me.meta()), Some(&7_u8));
}

#[test]
fn unusable_metadata_is_refused() {
    let net = Net::new();
    let config = |n| NodeConfig::new(NodeId::new(Net::addr(n), 1), PostcardCodec);
    let refused = |config: NodeConfig<_, _>| start(config, net.io(9)).err();
    let long = vec![0_u8; 70_000];
    let too_long = refused(config(0).meta(&long));
    assert_eq!(too_long, Some(StartError::Meta(MetaError::TooLong)));
    let foca2 = refused(config(0).config(Config::lan().foca2()).meta(&()));
    assert_eq!(foca2, Some(StartError::Config(ConfigError::Extensions)));

    let mut ended = net.member(3);
    ended.handle.stop();
    net.run(&mut [&mut ended], SECOND);
    assert_eq!(ended.handle.set_meta(&1), Err(MetaError::Stopped));
    assert_eq!(ended.handle.send_event(&1), Err(EventError::Stopped));

    let member = net.member_with(1, |config| config.config(Config::lan().foca2()));
    let handle = &member.handle;
    assert_eq!(handle.set_meta(&1), Err(MetaError::NeedsNative));
    assert_eq!(handle.send_event(&1), Err(EventError::NeedsNative));
    // A plain configuration does not end the metadata of a member that has some.
    let member = net.member_with(2, |config| config.meta(&1_u8));
    member.handle.set_config(Config::wan()).expect("valid");
    assert!(member.handle.config().extensions);
    let refused = member.handle.set_config(Config::lan().foca2());
    assert_eq!(refused, Err(ConfigError::Extensions));
}

#[test]
fn event_from_before_a_suspension_is_old() {
    for (slept, expected) in [(Duration::ZERO, 1), (3_600 * SECOND, 0)] {
        let net = Net::new();
        let (mut first, mut second) = (net.member(0), net.member_with(1, |config| config));
        let mut events = second.handle.user_events::<u8>();
        first.handle.send_event(&7_u8).expect("not too many");
        net.run(&mut [&mut first, &mut second], SECOND);
        net.socket(0, |socket| socket.suspended += slept);
        second.handle.join(Net::addr(0)).expect("another member");
        net.run(&mut [&mut first, &mut second], 30 * SECOND);
        let received = std::iter::from_fn(|| now_or_never(events.next()).flatten());
        assert_eq!(received.count(), expected, "{slept:?}");
    }
}

#[test]
fn listeners_receive_all_events_from_their_beginning() {
    let net = Net::new();
    let (mut first, mut second) = net.pair();
    let mut early = second.handle.user_events::<u16>();
    for number in 0..600_u16 {
        first.handle.send_event(&number).expect("not too many");
        net.run(&mut [&mut first, &mut second], SECOND / 4);
    }
    net.run(&mut [&mut first, &mut second], 20 * SECOND);
    let mut received = Vec::new();
    while let Some(Some(event)) = now_or_never(early.next()) {
        assert_eq!(event.from, first.handle.identity());
        received.push(event.value);
    }
    assert_eq!(early.missed(), 600 - 512);
    received.sort_unstable();
    assert!(
        received.iter().copied().eq(88..600),
        "{:?}",
        received.first()
    );
    let mut late = second.handle.user_events::<u16>();
    assert!(now_or_never(late.next()).is_none());
    first.handle.send_event(&u64::MAX).expect("not too many");
    net.run(&mut [&mut first, &mut second], 5 * SECOND);
    assert!(now_or_never(late.next()).is_none());
    assert_eq!(late.undecodable(), 1);
    drop(second);
    assert!(matches!(now_or_never(late.next()), Some(None)));
}
