//! Node status and identity changes through `set_identity`.

use crate::support;

use std::collections::BTreeSet;

use foca_core::{
    Config, Event, IdentityError, Instant, Member, Message, Reject, State, Status, Timer, Wire,
};
use support::wire::{exchange, next_ping, packet, receive, sent};
use support::{
    addr, at, both_wires, drain_events, id, id_gen, member, node, node_with_members, on_both_wires,
    seconds,
};

use State::{Alive, Down, Left, Suspect};

const NOW: Instant = Instant::ZERO;

/// Rule: ID-1
#[test]
fn new_node_is_alone_and_silent() {
    for config in on_both_wires(&Config::lan()) {
        let mut node = node(id(0), config, 1);
        assert_eq!(node.status(), Status::Alone);
        assert_eq!((node.members().len(), node.all_members().count()), (0, 0));
        assert_eq!(node.poll_timeout(), None);
        assert_eq!(node.poll_event(), None);
        assert_eq!(sent(&mut node, NOW), []);
    }
}

/// Rule: ID-2
#[test]
fn first_active_member_starts_tasks() {
    let announcing = Config::lan().with(|settings| settings.reconciliation = None);
    for config in on_both_wires(&announcing.expect("valid config")) {
        let mut node = node(id(0), config, 1);
        node.merge(NOW, [member(1, 0, Down)]);
        assert_eq!(node.status(), Status::Alone);
        node.merge(NOW, [member(2, 0, Alive)]);
        assert_eq!(node.status(), Status::Joined);
        assert_eq!(
            drain_events(&mut node),
            [Event::MemberUp(id(2)), Event::Joined]
        );
        let mut timers = BTreeSet::new();
        let mut kinds = BTreeSet::new();
        let until = at(66);
        while let Some((now, timer)) = node.next_timer().filter(|(at, _)| *at <= until) {
            timers.insert(timer);
            node.handle_timeout(now);
            for (to, sent) in sent(&mut node, now) {
                kinds.insert((to == addr(1), kind(&sent.header.message)));
                if let Message::Ping { number } = sent.header.message {
                    let ack = packet(id(2), id(0), Message::Ack { number });
                    assert_eq!(receive(&mut node, now, &ack), Ok(()));
                }
            }
        }
        let expected = [
            Timer::Probe,
            Timer::Gossip,
            Timer::Announce,
            Timer::AnnounceToDown,
        ];
        assert_eq!(timers, BTreeSet::from(expected));
        let expected = [
            (false, "Announce"),
            (false, "Gossip"),
            (false, "Ping"),
            (true, "Announce"),
        ];
        assert_eq!(kinds, BTreeSet::from(expected));
    }
}

const fn kind<T>(message: &Message<T>) -> &'static str {
    match message {
        Message::Ping { .. } => "Ping",
        Message::Gossip => "Gossip",
        Message::Announce { .. } => "Announce",
        Message::Ack { .. }
        | Message::PingReq { .. }
        | Message::IndirectPing { .. }
        | Message::IndirectAck { .. }
        | Message::ForwardedAck { .. }
        | Message::Nack { .. }
        | Message::Feed { .. }
        | Message::Broadcast
        | Message::TurnUndead { .. }
        | Message::Challenge { .. }
        | Message::Compare { .. }
        | Message::Differences { .. } => "other",
    }
}

/// A node that loses its last peer stops probing and announces to known members until one returns.
/// Rule: ID-3
#[test]
fn losing_last_member_ends_probe() {
    for config in on_both_wires(&Config::lan()) {
        let mut node = node_with_members(config, [member(1, 0, Alive)]);
        let (now, _, number) = next_ping(&mut node);
        node.merge(now, [member(1, 0, Down)]);
        assert_eq!(node.status(), Status::Alone);
        assert_eq!(
            drain_events(&mut node),
            [Event::MemberDown(id(1)), Event::Alone]
        );
        let until = now + seconds(600);
        let mut announced = 0;
        while let Some((now, timer)) = node.next_timer().filter(|(at, _)| *at <= until) {
            assert_eq!(timer, Timer::Lonely);
            node.handle_timeout(now);
            announced += sent(&mut node, now).len();
        }
        assert!(announced >= 20, "{announced} attempts in ten minutes");
        assert_eq!(node.stats().probes_failed, 0);

        let back = packet(id_gen(1, 1), id(0), Message::Ack { number });
        assert_eq!(receive(&mut node, until, &back), Ok(()));
        node.merge(until, [Member::alive(id_gen(1, 1))]);
        assert_eq!(node.status(), Status::Joined);
        assert_eq!(
            next_ping(&mut node).1,
            id_gen(1, 1),
            "probing should resume"
        );
    }
}

/// `set_identity` accepts a later generation or a new address, but not the same or an earlier
/// generation.
/// Rule: ID-4
#[test]
fn earlier_generation_is_rejected() {
    for config in both_wires() {
        let mut node = node(id_gen(0, 5), config, 1);
        for rejected in [id_gen(0, 5), id_gen(0, 4)] {
            let result = node.set_identity(NOW, rejected);
            assert_eq!(result, Err(IdentityError::NotLater));
        }
        assert_eq!(node.identity(), &id_gen(0, 5));
        assert_eq!(sent(&mut node, NOW), []);
        assert_eq!(node.set_identity(NOW, id_gen(0, 9)), Ok(()));
        assert_eq!(node.set_identity(NOW, id_gen(7, 0)), Ok(()));
        assert_eq!(node.identity(), &id_gen(7, 0));
    }
}

/// Rule: ID-4
#[test]
fn oversized_identity_is_rejected() {
    let small = Config::simple().with(|settings| settings.datagram_bytes_max = 100);
    let mut node = node(var_len_id(0, 1), small.expect("valid config"), 1);
    let rejected = node.set_identity(NOW, var_len_id(9, 60));
    assert_eq!(rejected, Err(IdentityError::DoesNotFit));
    assert_eq!(node.identity(), &var_len_id(0, 1));
}

fn var_len_id(n: u8, bytes: usize) -> support::VarLenId {
    support::VarLenId {
        addr: addr(n.into()),
        generation: n,
        name: "x".repeat(bytes),
    }
}

/// A new generation starts at incarnation 0 and is gossiped immediately.
/// Rule: ID-5
#[test]
fn new_generation_starts_at_zero() {
    for config in both_wires() {
        let mut node = node_with_members(config, (1..=5).map(|n| member(n, 0, Alive)));
        node.merge(NOW, [member(0, 6, Suspect)]);
        assert_eq!(node.incarnation(), 7);
        sent(&mut node, NOW);
        assert_eq!(node.set_identity(NOW, id_gen(0, 3)), Ok(()));
        assert_eq!(node.incarnation(), 0);
        assert_eq!(node.status(), Status::Joined);
        let sent = sent(&mut node, NOW);
        let to: BTreeSet<_> = sent.iter().map(|(to, _)| to).collect();
        assert_eq!(
            to.len(),
            node.config().indirect_probes,
            "recipients should be distinct"
        );
        for (_, sent) in &sent {
            assert_eq!(
                (sent.header.src, sent.header.incarnation),
                (id_gen(0, 3), 0)
            );
            assert_eq!(sent.members[0], Member::alive(id_gen(0, 3)));
        }
        assert_eq!(node.members().len(), 5, "member table should be kept");
    }
}

/// Rule: ID-6
#[test]
fn moved_node_leaves_old_address() {
    for (config, leave_state) in both_wires().into_iter().zip([Left, Down]) {
        let mut node = node_with_members(config, [member(1, 0, Alive)]);
        node.merge(NOW, [member(0, 6, Suspect)]);
        sent(&mut node, NOW);
        assert_eq!(node.set_identity(NOW, id(9)), Ok(()));
        let sent = sent(&mut node, NOW);
        assert_eq!(sent[0].1.header.src, id(9));
        assert!(sent[0].1.members.contains(&Member::alive(id(9))));
        assert!(sent[0].1.members.contains(&member(0, 7, leave_state)));
    }
}

/// A node that moves drops the record of the member that previously had its new address.
/// Rule: ID-5
#[test]
fn record_of_new_address_is_dropped() {
    for config in both_wires() {
        let mut node = node_with_members(config, [member(1, 0, Alive), member(9, 4, Alive)]);
        assert_eq!(node.set_identity(NOW, id_gen(9, 1)), Ok(()));
        assert_eq!(node.member(&addr(9)), None);
        assert_eq!(node.members().len(), 1);
    }
}

/// Taking over an active member's address emits `MemberDown`, so that applications remove that
/// member.
/// Rule: ID-5
#[test]
fn taking_over_address_emits_member_down() {
    for config in both_wires() {
        for state in [Alive, Suspect, Down] {
            let mut node =
                node_with_members(config.clone(), [member(1, 0, Alive), member(9, 4, state)]);
            assert_eq!(node.set_identity(NOW, id_gen(9, 1)), Ok(()));
            let lost = state.is_active().then_some(Event::MemberDown(id(9)));
            assert_eq!(drain_events(&mut node), lost.as_slice(), "{state:?}");
        }
    }
}

/// A datagram addressed to the node's previous identity is rejected.
/// Rule: ID-7
#[test]
fn datagram_to_former_identity_is_rejected() {
    for config in both_wires() {
        let mut node = node_with_members(config, [member(1, 0, Alive)]);
        let (now, _, number) = next_ping(&mut node);
        assert_eq!(node.set_identity(now, id_gen(0, 1)), Ok(()));
        let late = packet(id(1), id(0), Message::Ack { number });
        assert_eq!(receive(&mut node, now, &late), Err(Reject::NotForMe));
    }
}

/// An identity change in any phase of a probe causes no suspicion, and probing continues.
/// Rule: ID-7
#[test]
fn change_during_probe_causes_no_suspicion() {
    for config in both_wires() {
        for sends_before in [false, true] {
            for phases in [1, 2] {
                let members = (1..=4).map(|n| member(n, 0, Alive));
                let mut node = node_with_members(config.clone(), members);
                let mut now = NOW;
                for _ in 0..phases {
                    now = node.poll_timeout().unwrap_or(now);
                    node.handle_timeout(now);
                    if sends_before {
                        sent(&mut node, now);
                    }
                }
                assert_eq!(node.set_identity(now, id_gen(0, 1)), Ok(()));
                sent(&mut node, now);
                let until = now + seconds(60);
                let mut pings = 0;
                while let Some(now) = node.poll_timeout().filter(|at| *at <= until) {
                    node.handle_timeout(now);
                    for (_, sent) in sent(&mut node, now) {
                        if let Message::Ping { number } = sent.header.message {
                            pings += 1;
                            let dst = id_gen(0, 1);
                            let ack = packet(sent.header.dst, dst, Message::Ack { number });
                            assert_eq!(receive(&mut node, now, &ack), Ok(()));
                        }
                    }
                }
                assert!(pings >= 35, "{pings} probes in a minute");
                assert_eq!(drain_events(&mut node), []);
                assert_eq!(node.stats().probes_failed, 0);
            }
        }
    }
}

/// A node that has left can rejoin under the same identity, at the next incarnation.
/// Rule: ID-8
#[test]
fn stopped_node_can_return() {
    for config in both_wires() {
        let mut node = node_with_members(config, [member(1, 0, Alive)]);
        node.leave(NOW);
        sent(&mut node, NOW);
        assert_eq!(node.set_identity(NOW, id(0)), Ok(()));
        assert_eq!(node.status(), Status::Joined);
        assert_eq!(node.incarnation(), 1, "rejoin should override the leave");
        assert!(drain_events(&mut node).contains(&Event::Joined));
        assert!(node.poll_timeout().is_some());
        let responses = exchange(
            &mut node,
            at(1),
            &packet(id(1), id(0), Message::Ping { number: 9 }),
        );
        let acks = responses
            .iter()
            .filter(|(_, packet)| packet.header.message == Message::Ack { number: 9 });
        assert_eq!(acks.count(), 1);
    }
}

/// Rule: ID-13
#[test]
fn stopped_isolated_node_returns_alone() {
    for config in both_wires() {
        let wire = config.wire;
        let mut node = node(id(0), config, 1);
        node.leave(NOW);
        assert_eq!(node.status(), Status::Left);
        assert_eq!(node.set_identity(NOW, id_gen(0, 2)), Ok(()));
        assert_eq!(node.status(), Status::Alone);
        assert_eq!(node.announce(NOW, &addr(1)), Ok(()));
        let sent = sent(&mut node, NOW);
        assert_eq!(sent.len(), 1, "{wire:?}");
        assert_eq!(sent[0].1.header.src, id_gen(0, 2));
        assert!(wire == Wire::Foca2 || sent[0].1.header.dst == id(1));
    }
}
