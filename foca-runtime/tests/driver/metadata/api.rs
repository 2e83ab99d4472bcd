//! Metadata and user events through the public API.

use std::time::Duration;

use foca_runtime::error::{ConfigError, EventError, MetaError, StartError};
use foca_runtime::metadata::{MetaSettings, UserEvents};
use foca_runtime::protocol::MigrationStep;
use foca_runtime::{Change, Config, NodeConfig, NodeId, PostcardCodec, State, View, start};
use serde::{Deserialize, Serialize};

use crate::support::log::Log;
use crate::support::poll::now_or_never;
use crate::support::sim::{Member, Net};

const SECOND: Duration = Duration::from_secs(1);

#[derive(Debug, Deserialize, PartialEq, Serialize)]
struct Metadata {
    zone: String,
    load: u8,
}

fn metadata(zone: &str, load: u8) -> Metadata {
    let zone = zone.to_owned();
    Metadata { zone, load }
}

#[test]
fn metadata_shows_in_views_and_changes() {
    let net = Net::new();
    let join =
        |n, metadata| net.member_with(n, |config| config.seeds([Net::addr(0)]).meta(&metadata));
    let mut first = join(0, metadata("a", 1));
    let mut second = join(1, metadata("b", 2));
    let handle = first.handle.clone();
    let mut listener = handle.watch();
    let view = listener.try_next().expect("the first update").view;
    assert_eq!(view.me().and_then(|me| me.meta()), Some(&metadata("a", 1)));

    let knows = |load| {
        let arrived = handle.wait_until(move |view| {
            let mut known = view.with_meta::<Metadata>();
            known.any(|(_, metadata)| metadata.load == load)
        });
        async move { arrived.await.expect("node is running") }
    };
    let view = net.wait(&mut [&mut first, &mut second], 30 * SECOND, knows(2));
    let other = view.get(&Net::addr(1)).expect("a member");
    assert_eq!(other.meta(), Some(&metadata("b", 2)));
    assert_eq!(other.meta::<u8>(), None, "it was decoded as another type");
    while listener.try_next().is_some() {}

    second
        .handle
        .set_meta(&metadata("b", 3))
        .expect("short enough");
    net.wait(&mut [&mut first, &mut second], 30 * SECOND, knows(3));
    let changes = listener.try_next().expect("an update").changes;
    let [Change::Changed { from, to }] = &changes[..] else {
        panic!("{changes:?}");
    };
    assert_eq!((from.state, to.state), (State::Alive, State::Alive));
    assert_eq!(
        [from, to].map(|member| member.meta()),
        [&metadata("b", 2), &metadata("b", 3)].map(Some)
    );
    assert_eq!(
        changes[0].to_string(),
        "10.0.0.1:7001#1 changed its metadata"
    );
}

#[test]
fn tags_coexist_with_typed_metadata() {
    let net = Net::new();
    let mut app = net.member_with(0, |config| {
        let config = config.name("cache-0").tags([("zone", "a")]);
        config.meta(&metadata("a", 1))
    });
    let mut agent = net.member_with(1, |config| {
        let config = config.seeds([Net::addr(0)]);
        config.tags([("zone", "b"), ("load", "7")])
    });
    let handles = [app.handle.clone(), agent.handle.clone()];
    let knows_all = async {
        for handle in &handles {
            let all = |view: &View<NodeId>| {
                view.iter()
                    .filter(|member| !member.tag("zone").is_empty())
                    .count()
            };
            handle
                .wait_until(|view| all(view) == 2)
                .await
                .expect("node is running");
        }
    };
    net.wait(&mut [&mut app, &mut agent], 30 * SECOND, knows_all);
    let view = agent.handle.view();
    let member = view.get(&Net::addr(0)).expect("a member");
    assert_eq!((member.name(), member.tag("zone")), ("cache-0", "a"));
    assert_eq!(member.meta(), Some(&metadata("a", 1)));
    // The agent's tags do not decode as the application's type, which has a non-string field.
    let view = app.handle.view();
    let agents = view.get(&Net::addr(1)).expect("a member");
    assert_eq!((agents.name(), agents.meta::<Metadata>()), ("", None));

    let mut listener = app.handle.watch();
    drop(listener.try_next());
    let set = app.handle.set_tags([("zone", "c")]);
    set.and_then(|()| app.handle.set_meta(&metadata("c", 2)))
        .expect("short enough");
    let view = app.handle.view();
    let me = view.me().expect("node is running");
    assert_eq!((me.name(), me.tag("zone")), ("cache-0", "c"));
    assert_eq!(me.meta(), Some(&metadata("c", 2)));
    let changes = listener.try_next().expect("an update").changes;
    let line = "10.0.0.1:7000#1 (cache-0) changed its metadata";
    assert_eq!(changes[0].to_string(), line);
}

#[test]
fn from_meta_builds_a_view_with_metadata() {
    let ids = [1, 2].map(|n| NodeId::new(Net::addr(n), 1));
    let members = [(ids[0], metadata("a", 1)), (ids[1], metadata("b", 2))];
    let view = View::from_meta(members);
    let shown: Vec<_> = view.with_meta::<Metadata>().collect();
    assert_eq!(shown.len(), 2);
    assert_eq!((shown[1].0.id, shown[1].1), (ids[1], &metadata("b", 2)));
}

#[test]
#[should_panic(expected = "attribute in driver::metadata::")]
fn from_meta_rejects_a_value_that_does_not_round_trip() {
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
    let mut member = net.member_with(0, |config| config.meta(&metadata("a", 1)));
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
        .expect("queue has room");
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
fn invalid_metadata_is_rejected() {
    let net = Net::new();
    let config = |n| NodeConfig::new(NodeId::new(Net::addr(n), 1), PostcardCodec);
    let rejected = |config: NodeConfig<_, _>| start(config, net.io(9)).err();
    let long = vec![0_u8; 70_000];
    let too_long = rejected(config(0).meta(&long));
    assert_eq!(too_long, Some(StartError::Meta(MetaError::TooLong)));
    let foca2 = rejected(config(0).config(Config::lan().foca2()).meta(&()));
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
    // A new configuration keeps extensions enabled on a node that has metadata.
    let member = net.member_with(2, |config| config.meta(&1_u8));
    member.handle.set_config(Config::wan()).expect("valid");
    assert!(member.handle.config().extensions);
    let rejected = member.handle.set_config(Config::lan().foca2());
    assert_eq!(rejected, Err(ConfigError::Extensions));
}

#[test]
fn events_expire_during_a_host_suspend() {
    for (slept, expected) in [(Duration::ZERO, 1), (3_600 * SECOND, 0)] {
        let net = Net::new();
        let mut first = net.member(0);
        let mut second = net.member_with(1, |config| config);
        let mut events = second.handle.user_events::<u8>();
        first.handle.send_event(&7_u8).expect("queue has room");
        net.run(&mut [&mut first, &mut second], SECOND);
        net.socket(0, |socket| socket.suspended += slept);
        second.handle.join(Net::addr(0)).expect("another member");
        net.run(&mut [&mut first, &mut second], 30 * SECOND);
        let received = std::iter::from_fn(|| now_or_never(events.next()).flatten());
        assert_eq!(received.count(), expected, "{slept:?}");
    }
}

#[test]
fn subscribers_get_a_full_catch_up_or_learn_how_much_they_lost() {
    for (is_paused, wait) in [(false, 0), (false, 1), (true, 0), (true, 1)] {
        let net = Net::new();
        let mut settings = MetaSettings::default();
        settings.events_wait = wait * SECOND;
        let [mut sender, mut witness, mut absent] = [0, 1, 2].map(|n| {
            let settings = settings.clone();
            net.member_with(n, |config| {
                config
                    .config(Config::lan())
                    .seeds([Net::addr(0)])
                    .meta_settings(settings)
            })
        });
        let [mut prompt, mut busy] = [(); 2].map(|()| absent.handle.user_events::<u16>());
        net.run(&mut [&mut sender, &mut witness, &mut absent], 10 * SECOND);

        if !is_paused {
            net.cut(&[0, 1], &[2]);
        }
        let running = if is_paused { 2 } else { 3 };
        for number in 0..512_u16 {
            sender.handle.send_event(&number).expect("queue has room");
            net.run(
                &mut [&mut sender, &mut witness, &mut absent][..running],
                SECOND / 20,
            );
        }
        // Events that are still being gossiped would overtake the catch-up.
        net.run(
            &mut [&mut sender, &mut witness, &mut absent][..running],
            10 * SECOND,
        );
        net.heal();
        net.run(&mut [&mut sender, &mut witness, &mut absent], 60 * SECOND);
        let mut received = drain(&mut prompt);

        for number in 512..517_u16 {
            sender.handle.send_event(&number).expect("queue has room");
            net.run(&mut [&mut sender, &mut witness, &mut absent], 2 * SECOND);
        }
        received.extend(drain(&mut prompt));
        assert_eq!((&*drain(&mut busy), busy.missed()), (&received[5..], 5));
        // Only `events_wait` sorts a catch-up.
        if wait == 0 {
            received.sort_unstable();
        }
        assert_eq!(received, Vec::from_iter(0..517), "paused: {is_paused}");
    }
}

fn drain(events: &mut UserEvents<NodeId, u16>) -> Vec<u16> {
    std::iter::from_fn(|| Some(now_or_never(events.next())??.value)).collect()
}

#[test]
fn listeners_receive_events_sent_after_subscribing() {
    let net = Net::new();
    let (mut first, mut second) = net.pair();
    let mut early = second.handle.user_events::<u16>();
    for number in 0..600_u16 {
        first.handle.send_event(&number).expect("queue has room");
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
    first.handle.send_event(&u64::MAX).expect("queue has room");
    net.run(&mut [&mut first, &mut second], 5 * SECOND);
    assert!(now_or_never(late.next()).is_none());
    assert_eq!(late.undecodable(), 1);
    drop(second);
    assert!(matches!(now_or_never(late.next()), Some(None)));
}

#[test]
fn long_delay_by_the_rate_limit_is_logged_once() {
    let net = Net::new();
    let log = Log::begin();
    let mut settings = MetaSettings::default();
    settings.spread_bytes_per_second = 10.try_into().expect("positive");
    let mut member = net.member_with(0, |config| config.meta_settings(settings).name("a"));
    for load in 0..4 {
        member.handle.set_meta(&metadata("a", load)).expect("short");
        net.run_until(&mut [&mut member], 15 * SECOND, |_| false);
    }
    let text = log.text();
    assert_eq!(text.matches("exceed the rate limit").count(), 1, "{text}");
    // Each change costs 21 s, so all but the first wait: for 6, 12 and 18 s.
    assert_eq!(member.handle.meta_stats().changes_delayed, 3);
}

#[test]
fn single_tags_change_without_the_others() {
    let net = Net::new();
    let member = net.member_with(0, |config| config.name("a").tags([("zone", "b")]));
    let handle = &member.handle;
    handle.set_tag("load", "1").expect("short");
    handle.set_tag("role", "web").expect("short");
    handle.set_tag("load", "2").expect("short");
    handle.remove_tag("zone").expect("running");
    handle.remove_tag("unset").expect("running");
    assert_eq!(
        handle.set_tag("load", "x".repeat(70_000)),
        Err(MetaError::TooLong)
    );
    let view = handle.view();
    let tags: Vec<_> = view.me().expect("listed").iter_tags().collect();
    assert_eq!(tags, [("load", "2"), ("name", "a"), ("role", "web")]);
}

#[test]
fn ignored_name_tag_is_logged() {
    let net = Net::new();
    let log = Log::begin();
    let warnings = || log.text().matches("the tag `name` is ignored").count();
    let mut member = net.member_with(0, |config| config.name("a").tags([("name", "api")]));
    let handle = member.handle.clone();
    assert_eq!(warnings(), 1);

    net.run(&mut [&mut member], 60 * SECOND);
    handle.set_tag("zone", "b").expect("short");
    handle.set_tags([("name", "a")]).expect("short");
    handle.set_tags([("zone", "c")]).expect("short");
    assert_eq!(warnings(), 1, "these calls keep the name");
    for name in ["b", "c"] {
        handle.set_tag("name", name).expect("short");
        assert_eq!(warnings(), 2);
    }
    net.run(&mut [&mut member], 60 * SECOND);
    handle.remove_tag("name").expect("running");
    assert_eq!(warnings(), 3);
    assert_eq!(handle.view().me().expect("listed").name(), "a");
}

#[test]
fn name_tag_names_a_member_without_a_name() {
    let net = Net::new();
    let log = Log::begin();
    let mut first = net.member_with(0, |config| config.tags([("name", "api")]));
    let mut second = net.member(1);
    second.handle.set_tag("name", "api").expect("short");
    net.run(&mut [&mut first, &mut second], 60 * SECOND);
    let text = log.text();
    assert!(text.contains("are one owner in a ring"), "{text}");
    second.handle.remove_tag("name").expect("running");
    assert_eq!(second.handle.view().me().expect("listed").name(), "");
    assert!(!log.text().contains("is ignored"));
}

fn at_step(step: MigrationStep) -> Config {
    Config::lan().migration_step(step)
}

/// Takes the members through the migration, with one rollback to the old wire format.
fn migrate(net: &Net, members: &mut [&mut Member]) {
    use MigrationStep::{AcceptBoth, Complete, NativeRules, SendNative};
    for step in [SendNative, AcceptBoth, SendNative, NativeRules, Complete] {
        net.run(members, 5 * SECOND);
        for member in &*members {
            member.handle.set_config(at_step(step)).expect("valid");
        }
    }
}

fn migrating_member(net: &Net, n: u16, receives: bool) -> Member {
    net.member_with(n, |config| {
        config
            .config(at_step(MigrationStep::AcceptBoth))
            .seeds([Net::addr(0)])
            .receive_meta(receives)
    })
}

#[test]
fn reader_receives_tags_after_a_migration() {
    let net = Net::new();
    let mut writer = migrating_member(&net, 0, false);
    let mut reader = migrating_member(&net, 1, true);
    let mut opted_out = migrating_member(&net, 2, false);
    let handle = reader.handle.clone();
    let _early_view = handle.view();
    migrate(&net, &mut [&mut writer, &mut reader, &mut opted_out]);
    writer.handle.set_tag("role", "db").expect("short");
    net.wait(
        &mut [&mut writer, &mut reader, &mut opted_out],
        20 * SECOND,
        handle.wait_until(|view| view.iter().any(|member| member.tag("role") == "db")),
    )
    .expect("running");
    assert!(!opted_out.handle.config().extensions);
}

#[test]
fn reader_that_restarts_during_a_migration_can_roll_back() {
    let net = Net::new();
    let mut reader = net.member_with(0, |config| {
        config
            .config(at_step(MigrationStep::NativeRules))
            .receive_meta(true)
    });
    migrate(&net, &mut [&mut reader]);
    assert!(reader.handle.config().extensions);
}

#[test]
fn subscriber_receives_events_after_a_migration() {
    let net = Net::new();
    let mut sender = migrating_member(&net, 0, false);
    let mut subscriber = migrating_member(&net, 1, false);
    let mut events = subscriber.handle.user_events::<u16>();
    migrate(&net, &mut [&mut sender, &mut subscriber]);
    sender.handle.send_event(&7_u16).expect("queue has room");
    let members = &mut [&mut sender, &mut subscriber];
    let event = net.wait(members, 20 * SECOND, events.next());
    assert_eq!(event.expect("running").value, 7);
}

#[test]
fn several_tags_change_together_or_not_at_all() {
    let net = Net::new();
    let member = net.member_with(0, |config| config.tags([("role", "web"), ("zone", "a")]));
    let handle = &member.handle;
    let long = "x".repeat(70_000);
    let refused = handle.update_tags([("zone", None), ("load", Some(long))]);
    assert_eq!(refused, Err(MetaError::TooLong));
    // The iterator may call the handle.
    let changes = [("load", Some("7")), ("role", None), ("unset", None)];
    let changes = changes.into_iter().inspect(|_| {
        let view = handle.view();
        let tags: Vec<_> = view.me().expect("listed").iter_tags().collect();
        assert_eq!(tags, [("role", "web"), ("zone", "a")]);
    });
    handle.update_tags(changes).expect("short");
    let view = handle.view();
    let tags: Vec<_> = view.me().expect("listed").iter_tags().collect();
    assert_eq!(tags, [("load", "7"), ("zone", "a")]);
}
