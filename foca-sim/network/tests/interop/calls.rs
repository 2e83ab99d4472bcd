//! The tables of calls and events in `docs/MIGRATING.md`. Each test gives the published crate and
//! ours the same input.

use std::net::SocketAddr;

use chacha20::ChaCha8Rng;
use chacha20::rand_core::SeedableRng as _;
use foca::{AccumulatingRuntime, Codec as _, Header, Message, OwnedNotification};
use foca_codec::PostcardCodec;
use foca_core::{
    Config, Event, Foca, Identity as _, Instant, Member, MigrationStep, Periodic, State,
};

use crate::support::broadcast_store::BroadcastStore;
use crate::support::identity::{Id, addr, id};
use crate::support::ours::ours;
use crate::support::peer::{MemberEvent, Peer};
use crate::support::published_2::{Published, published_node};
use crate::support::{at, guide_table, millis};

const NOW: Instant = Instant::ZERO;

/// Node 0 of each implementation, with its `simple` preset.
struct Pair {
    published: Published<Id, foca::PostcardCodec>,
    ours: Foca<Id, PostcardCodec, BroadcastStore>,
}

impl Pair {
    fn new() -> Self {
        let config = Config::simple().migration_step(MigrationStep::AcceptBoth);
        Self {
            published: published_node(id(0), foca::Config::simple(), 1),
            ours: ours(id(0), config, PostcardCodec, 1),
        }
    }

    /// Creates nodes that know these members, and have no pending updates or events.
    fn knowing(members: &[Member<Id>]) -> Self {
        let mut pair = Self::new();
        pair.apply_many(members, false);
        pair.ours.restore(NOW, members.iter().copied());
        for node in pair.both() {
            node.take_events();
        }
        pair
    }

    fn both(&mut self) -> [&mut dyn Peer<Id>; 2] {
        [&mut self.published, &mut self.ours]
    }

    fn apply_many(&mut self, members: &[Member<Id>], gossips: bool) {
        let members = members.iter().map(to_published);
        self.published.act(NOW, |foca, runtime| {
            foca.apply_many(members, gossips, runtime)
        });
    }
}

fn member(id: Id, state: State) -> Member<Id> {
    Member {
        id,
        incarnation: 0,
        state,
    }
}

fn alive(n: u8) -> Member<Id> {
    Member::alive(id(n))
}

fn restarted(n: u8) -> Id {
    id(n).next().expect("a generation")
}

fn to_published(member: &Member<Id>) -> foca::Member<Id> {
    let state = match member.state {
        State::Alive => foca::State::Alive,
        State::Suspect => foca::State::Suspect,
        State::Down | State::Left => foca::State::Down,
    };
    foca::Member::new(member.id, 0, state)
}

/// A datagram, as the published codec reads it.
#[derive(Debug)]
struct Sent {
    to: SocketAddr,
    header: Header<Id>,
    updates: Vec<foca::Member<Id>>,
    /// The custom broadcasts, each after its length.
    rest: Vec<u8>,
}

fn decode(to: SocketAddr, mut bytes: &[u8]) -> Sent {
    let mut codec = foca::PostcardCodec;
    let header: Header<Id> = codec.decode_header(&mut bytes).expect("a header");
    let mut updates = Vec::new();
    if header.message != Message::Broadcast
        && let Some((count, rest)) = bytes.split_first_chunk()
    {
        bytes = rest;
        for _ in 0..u16::from_be_bytes(*count) {
            updates.push(codec.decode_member(&mut bytes).expect("a member"));
        }
    }
    let rest = bytes.to_vec();
    Sent {
        to,
        header,
        updates,
        rest,
    }
}

fn encode(src: Id, message: Message<Id>, rest: &[u8]) -> Vec<u8> {
    let header = Header {
        src,
        src_incarnation: 0,
        dst: id(0),
        message,
    };
    let mut bytes = Vec::new();
    let encoded = foca::PostcardCodec.encode_header(&header, &mut bytes);
    encoded.expect("room");
    [&bytes, rest].concat()
}

fn sent(node: &mut dyn Peer<Id>, now: Instant) -> Vec<Sent> {
    let mut buffer = [0; 1_400];
    let next = || {
        let (to, len) = node.poll_transmit(now, &mut buffer)?;
        Some(decode(to, &buffer[..len]))
    };
    std::iter::from_fn(next).collect()
}

/// Runs the timers until `end`, and returns what the node has sent.
fn run(node: &mut dyn Peer<Id>, end: Instant) -> Vec<Sent> {
    let mut all = sent(node, NOW);
    while let Some(now) = node.poll_timeout().filter(|due| *due <= end) {
        node.handle_timeout(now);
        all.extend(sent(node, now));
    }
    all
}

/// Returns the updates that the node adds to its response to a `Ping` from node 1.
fn pending_updates(node: &mut dyn Peer<Id>) -> Vec<foca::Member<Id>> {
    sent(node, NOW);
    node.handle_datagram(NOW, &encode(id(1), Message::Ping(7), &[]));
    sent(node, NOW).remove(0).updates
}

#[test]
fn each_row_of_the_call_table_has_a_test() {
    for row in guide_table("| published `foca` | `foca-core` | runtime") {
        let calls = row.split('|').nth(1).expect("a cell").trim();
        let marker = format!("/// Row: {calls}\n#[test]");
        assert!(include_str!("calls.rs").contains(&marker), "{calls}");
    }
}

/// Row: `handle_data`, `Runtime::send_to`
#[test]
fn ping_gets_an_ack() {
    for node in Pair::knowing(&[alive(1)]).both() {
        node.handle_datagram(NOW, &encode(id(1), Message::Ping(7), &[]));
        let [ack] = sent(node, NOW).try_into().expect("one datagram");
        assert_eq!((ack.to, ack.header.dst), (addr(1), id(1)));
        assert_eq!(ack.header.message, Message::Ack(7));
    }
}

/// Row: `Runtime::submit_after`, `handle_timer`
#[test]
fn timers_probe_a_silent_member_and_declare_it_down() {
    for node in Pair::knowing(&[alive(1)]).both() {
        let first = run(node, at(2)).remove(0);
        assert!(matches!(first.header.message, Message::Ping(_)));
        assert_eq!(node.active(), [id(1)]);
        // Ours declares nobody down while it receives nothing.
        for second in 3..20 {
            run(node, at(second));
            node.handle_datagram(at(second), &encode(id(2), Message::Gossip, &[]));
            sent(node, at(second));
        }
        assert_eq!(node.member(addr(1)), Some(member(id(1), State::Down)));
    }
}

/// Row: `Runtime::notify`
#[test]
fn events_correspond_to_notifications() {
    use OwnedNotification as N;

    let last = Id {
        generation: u16::MAX,
        ..id(0)
    };
    let before_last = Id {
        generation: u16::MAX - 1,
        ..id(0)
    };
    let (from, to) = (id(1), restarted(1));
    let steps = [
        (
            alive(1),
            vec![N::MemberUp(from), N::Active],
            vec![Event::MemberUp(from), Event::Joined],
        ),
        (
            member(from, State::Suspect),
            vec![],
            vec![Event::MemberSuspect(from)],
        ),
        (
            Member::alive(to),
            vec![N::Rename(from, to)],
            vec![Event::Renamed { from, to }],
        ),
        (
            member(to, State::Down),
            vec![N::MemberDown(to), N::Idle],
            vec![Event::MemberDown(to), Event::Alone],
        ),
        (
            member(before_last, State::Down),
            vec![N::Rejoin(last)],
            vec![Event::Renewed(last)],
        ),
        // Ours refutes if it cannot renew.
        (member(last, State::Down), vec![N::Defunct], vec![]),
    ];
    let config = Config::simple().migration_step(MigrationStep::AcceptBoth);
    let mut node = ours(before_last, config, PostcardCodec, 1);
    let mut published = foca::Foca::with_custom_broadcast(
        before_last,
        foca::Config::simple(),
        ChaCha8Rng::seed_from_u64(1),
        foca::PostcardCodec,
        BroadcastStore::default(),
    );
    let mut runtime = AccumulatingRuntime::new();
    for (update, notifications, events) in steps {
        let applied = published.apply_many([to_published(&update)].into_iter(), true, &mut runtime);
        applied.expect("an update");
        let notified = std::iter::from_fn(|| runtime.to_notify());
        assert_eq!(notified.collect::<Vec<_>>(), notifications);
        node.merge(NOW, [update]);
        let polled = std::iter::from_fn(|| node.poll_event());
        assert_eq!(polled.collect::<Vec<_>>(), events);
    }
    assert_eq!(node.incarnation(), 1);
}

#[test]
fn leave_is_member_down_until_step_3_and_member_left_from_then() {
    for (step, expected) in [
        (MigrationStep::AcceptBoth, Event::MemberDown(id(1))),
        (MigrationStep::SendNative, Event::MemberDown(id(1))),
        (MigrationStep::NativeRules, Event::MemberLeft(id(1))),
    ] {
        let config = Config::simple().migration_step(step);
        let [mut stayer, mut leaver] =
            [0, 1].map(|n| ours(id(n), config.clone(), PostcardCodec, 1));
        stayer.restore(NOW, [alive(1)]);
        leaver.restore(NOW, [alive(0)]);
        stayer.take_events();
        leaver.leave(NOW);
        let mut buffer = [0; 1_400];
        let len = leaver
            .poll_transmit(NOW, &mut buffer)
            .expect("a notice")
            .len;
        let handled = stayer.handle_datagram(NOW, &buffer[..len]);
        handled.expect("a valid datagram");
        assert_eq!(stayer.poll_event(), Some(expected), "{step:?}");
    }
}

/// Row: `announce(identity)`
#[test]
fn announce_goes_to_the_address() {
    for node in Pair::new().both() {
        node.announce(NOW, addr(1));
        let [announce] = sent(node, NOW).try_into().expect("one datagram");
        assert_eq!(announce.to, addr(1));
        assert_eq!(announce.header.dst, Id::placeholder(&addr(1)));
        assert_eq!(announce.header.message, Message::Announce);
    }
}

/// Row: `gossip`
#[test]
fn periodic_gossip_spreads_a_pending_update() {
    let mut pair = Pair::knowing(&[alive(1)]);
    let every = millis(200);
    let config = pair.ours.config().with(|settings| {
        settings.periodic_gossip = Some(Periodic { every, members: 3 });
    });
    let configured = pair.ours.set_config(NOW, config.expect("valid settings"));
    configured.expect("a configuration that fits");
    pair.apply_many(&[alive(2)], true);
    pair.ours.merge(NOW, [alive(2)]);

    pair.published.act(NOW, |foca, rt| foca.gossip(rt));
    for node in pair.both() {
        let mut gossip = run(node, NOW + every);
        gossip.retain(|sent| sent.header.message == Message::Gossip && sent.to == addr(1));
        assert_eq!(gossip[0].updates, [to_published(&alive(2))]);
    }
}

/// Row: `iter_members`, `iter_membership_state`
#[test]
fn members_are_the_active_peers_and_all_members_adds_the_departed() {
    let records = [
        alive(1),
        member(id(2), State::Suspect),
        member(id(3), State::Down),
    ];
    let mut pair = Pair::knowing(&records);
    for node in pair.both() {
        let mut active = node.active();
        active.sort();
        assert_eq!(active, [id(1), id(2)]);
    }
    let mut all: Vec<_> = pair.ours.all_members().map(to_published).collect();
    all.sort_by_key(|member| *member.id());
    assert_eq!(all, records.each_ref().map(to_published));
    pair.published.act(NOW, |foca, _| {
        let mut published: Vec<_> = foca.iter_membership_state().cloned().collect();
        published.sort_by_key(|member| *member.id());
        assert_eq!(published, all);
        Ok(())
    });
}

/// Row: `apply_many(_, true)`
#[test]
fn merged_records_are_applied_and_gossiped() {
    let mut pair = Pair::knowing(&[alive(1), alive(2)]);
    let down = member(id(2), State::Down);
    pair.apply_many(&[down], true);
    pair.ours.merge(NOW, [down]);
    for node in pair.both() {
        assert_eq!(node.take_events(), [MemberEvent::Down(id(2))]);
        assert_eq!(pending_updates(node), [to_published(&down)]);
    }
}

/// Row: `apply_many(_, false)` with live records
#[test]
fn merge_readmits_a_restarted_member_and_restore_does_not() {
    let mut pair = Pair::knowing(&[alive(1), member(id(2), State::Down)]);
    let record = Member::alive(restarted(2));
    pair.ours.restore(NOW, [record]);
    assert_eq!(pair.ours.active(), [id(1)]);

    pair.apply_many(&[record], false);
    pair.ours.merge(NOW, [record]);
    for node in pair.both() {
        assert_eq!(node.member(addr(2)), Some(record));
    }
    assert_eq!(pending_updates(&mut pair.published), []);
    assert_eq!(pending_updates(&mut pair.ours), [to_published(&record)]);
}

/// Row: `apply_many(_, false)` with saved records, at startup
#[test]
fn restored_records_are_applied_and_not_gossiped() {
    let saved = [alive(1), alive(2), member(id(3), State::Down)];
    for node in Pair::knowing(&saved).both() {
        for record in saved {
            assert_eq!(node.member(record.id.addr), Some(record));
        }
        assert_eq!(pending_updates(node), []);
    }
}

/// Row: `change_identity`, `reuse_down_identity`
#[test]
fn identity_can_be_renewed_or_resumed() {
    let mut pair = Pair::knowing(&[alive(1)]);
    for node in pair.both() {
        node.rejoin(NOW, restarted(0));
        let gossip = sent(node, NOW).remove(0);
        assert_eq!((gossip.to, gossip.header.src), (addr(1), restarted(0)));
    }
    // Only the published crate accepts an earlier generation.
    pair.published.rejoin(NOW, id(0));
    assert_eq!(pair.published.identity(), id(0));
    assert!(pair.ours.set_identity(NOW, id(0)).is_err());

    let mut pair = Pair::knowing(&[alive(1)]);
    for node in pair.both() {
        node.leave(NOW);
        sent(node, NOW);
    }
    pair.published
        .act(NOW, |foca, _| foca.reuse_down_identity());
    pair.ours.rejoin(NOW, id(0));
    for node in pair.both() {
        node.handle_datagram(NOW, &encode(id(1), Message::Ping(7), &[]));
        let is_ack = |sent: &Sent| sent.header.message == Message::Ack(7);
        let ack = sent(node, NOW).into_iter().find(is_ack).expect("an ack");
        assert_eq!(ack.header.src, id(0));
    }
}

/// Row: `leave_cluster`
#[test]
fn leave_gossips_that_the_node_is_down_and_stops_responding() {
    let mut pair = Pair::knowing(&[alive(1)]);
    for node in pair.both() {
        node.leave(NOW);
        let notice = sent(node, NOW).remove(0);
        assert_eq!(notice.to, addr(1));
        assert_eq!(notice.updates, [foca::Member::down(id(0))]);
        node.handle_datagram(NOW, &encode(id(1), Message::Ping(7), &[]));
        let is_ack = |sent: &Sent| sent.header.message == Message::Ack(7);
        assert!(!run(node, at(60)).iter().any(is_ack));
    }
    assert_eq!(pair.published.take_events(), [MemberEvent::Defunct]);
    assert_eq!(pair.ours.poll_event(), Some(Event::Left));
}

/// Row: `add_broadcast`, then `broadcast`
#[test]
fn broadcast_is_sent_at_once() {
    for node in Pair::knowing(&[alive(1)]).both() {
        node.broadcast(NOW, &[5, 1, 42]);
        let datagram = sent(node, NOW).remove(0);
        assert_eq!(datagram.to, addr(1));
        assert_eq!(datagram.rest, [0, 3, 5, 1, 42]);
    }
}

/// Row: `BroadcastHandler`
#[test]
fn received_broadcast_is_handled_and_passed_on_if_it_is_new() {
    for node in Pair::knowing(&[alive(1)]).both() {
        for item in [[0, 3, 5, 2, 42], [0, 3, 5, 1, 41]] {
            node.handle_datagram(NOW, &encode(id(1), Message::Broadcast, &item));
        }
        assert_eq!(node.store().item(5), Some(vec![5, 2, 42]));
        node.handle_datagram(NOW, &encode(id(1), Message::Ping(7), &[]));
        assert_eq!(sent(node, NOW).remove(0).rest, [0, 3, 5, 2, 42]);
    }
}

/// Row: `Invalidates`
#[test]
fn later_version_replaces_only_the_broadcast_of_its_topic() {
    for node in Pair::knowing(&[alive(1)]).both() {
        for item in [[5, 1], [6, 1], [5, 2]] {
            node.broadcast(NOW, &item);
        }
        sent(node, NOW);
        node.handle_datagram(NOW, &encode(id(1), Message::Ping(7), &[]));
        let ack = sent(node, NOW).remove(0);
        let mut items: Vec<_> = ack.rest.chunks(4).map(|item| &item[2..]).collect();
        items.sort();
        assert_eq!(items, [[5, 2], [6, 1]]);
    }
}
