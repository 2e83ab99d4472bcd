//! Rejected datagrams and commands, which must leave a node indistinguishable from a twin that
//! never saw them.

use crate::support;

use foca_core::{
    AnnounceError, BroadcastError, Config, ConfigError, IdentityError, Member, Message, Reject,
    State, Stats, VERSION, Wire,
};
use support::fixture::Fixture;
use support::wire::{Packet, packet, sealed};
use support::{Id, addr, both_wires, id, id_gen, member, transmits};

/// Creates two identical nodes, each with a running probe, a suspect, and queued updates and
/// replies.
fn twins(config: &Config) -> [Fixture; 2] {
    [(); 2].map(|()| {
        let mut fixture = Fixture::new(config, 9);
        fixture.next_probe();
        fixture.step();
        fixture.next_probe();
        fixture.node.merge(fixture.now, [Member::alive(id(30))]);
        assert_eq!(fixture.deliver(2, Message::Ping { number: 5 }), Ok(()));
        fixture
    })
}

/// Fires 30 timers and returns all observable behaviour: timed datagrams, members, events and
/// status.
fn observe(mut fixture: Fixture) -> impl PartialEq + std::fmt::Debug {
    let mut sent = vec![(fixture.now, transmits(&mut fixture.node, fixture.now))];
    for _ in 0..30 {
        fixture.fire_timer();
        sent.push((fixture.now, transmits(&mut fixture.node, fixture.now)));
    }
    let members: Vec<_> = fixture.node.all_members().copied().collect();
    let identity = (*fixture.node.identity(), fixture.node.incarnation());
    (
        sent,
        members,
        fixture.events(),
        identity,
        fixture.node.status(),
    )
}

/// Returns the node's counters with the rejection counts cleared.
fn stats_without_rejects(fixture: &Fixture) -> Stats {
    let mut stats = fixture.node.stats();
    stats.datagrams_rejected = Default::default();
    stats
}

/// Returns invalid datagrams for `id(0)` with their expected rejections. Their updates would be
/// visible if applied.
fn invalid_datagrams(wire: Wire) -> Vec<(Reject, Vec<u8>)> {
    let local = id(0);
    let updates = [member(2, 9, State::Down), member(0, 0, State::Suspect)];
    let gossip = || {
        packet(id(1), local, Message::Gossip)
            .incarnation(7)
            .members(updates)
    };
    let from_self = |src| packet(src, local, Message::Gossip).bytes(wire);
    let third = |target| packet(id(1), local, Message::PingReq { target, number: 1 });
    let frame = |payload: Vec<u8>| match wire {
        Wire::Native => sealed(&payload),
        Wire::Foca2 => payload,
    };
    let truncated = {
        let mut payload = gossip().payload(wire);
        payload.pop();
        frame(payload)
    };
    let broken_items = {
        let mut payload = gossip().items(&[b"fine"]).payload(wire);
        payload.extend([0, 0]);
        frame(payload)
    };
    let bytes = |packet: Packet<Id>| packet.bytes(wire);
    let mut all = vec![
        (Reject::FromMyself, from_self(local)),
        (Reject::FromMyself, from_self(id_gen(0, 4))),
        (
            Reject::NotForMe,
            bytes(packet(id(1), id(5), Message::Gossip).members(updates)),
        ),
        (
            Reject::NotForMe,
            bytes(packet(id(1), id_gen(0, 4), Message::Ping { number: 5 })),
        ),
        (Reject::NamesMyself, bytes(third(local).members(updates))),
        (Reject::TooLong, vec![0xF0; 1_401]),
        (Reject::Undecodable, truncated),
        (Reject::Undecodable, broken_items),
    ];
    match wire {
        Wire::Native => {
            let flip = |at: usize| {
                let mut datagram = bytes(gossip());
                datagram[at] ^= 1;
                datagram
            };
            assert_eq!(VERSION, 1);
            all.extend([
                (Reject::TooShort, vec![]),
                (Reject::TooShort, vec![0xF0, 0xCA, 1, 0]),
                (Reject::WrongWire, gossip().payload(Wire::Foca2)),
                (Reject::UnknownVersion, flip(2)),
                (Reject::ForeignCluster, flip(5)),
                (Reject::BadChecksum, flip(20)),
            ]);
        }
        Wire::Foca2 => all.extend([
            (Reject::WrongWire, gossip().bytes(Wire::Native)),
            (Reject::Undecodable, vec![]),
            (Reject::Undecodable, vec![0xFF; 40]),
        ]),
    }
    all
}

/// A rejected datagram changes only the counter for its rejection reason.
/// Rule: RCV-6
#[test]
fn rejected_datagram_changes_nothing() {
    for config in both_wires() {
        for (reject, datagram) in invalid_datagrams(config.wire) {
            let [mut fixture, twin] = twins(&config);
            let result = fixture.node.handle_datagram(fixture.now, &datagram);
            assert_eq!(result, Err(reject), "{datagram:02x?}");
            let rejects = fixture.node.stats().datagrams_rejected;
            assert_eq!((rejects.of(reject), rejects.total()), (1, 1));
            assert_eq!(stats_without_rejects(&fixture), twin.node.stats());
            assert_eq!(observe(fixture), observe(twin), "after {reject:?}");
        }
    }
}

/// Rule: ID-12
#[test]
fn datagrams_after_leave_are_rejected() {
    for config in both_wires() {
        let [fixture, twin] = twins(&config).map(|mut fixture| {
            fixture.node.leave(fixture.now);
            fixture
        });
        let mut fixture = fixture;
        for n in 1..=9 {
            let updates = [member(0, 0, State::Down), Member::alive(id(40))];
            let result = fixture.deliver_with(n, Message::Gossip, &updates);
            assert_eq!(result, Err(Reject::Stopped));
        }
        assert_eq!(stats_without_rejects(&fixture), twin.node.stats());
        let output = |mut fixture: Fixture| {
            let sent = transmits(&mut fixture.node, fixture.now);
            (sent, fixture.node.poll_timeout())
        };
        assert_eq!(output(fixture), output(twin));
    }
}

/// Rule: BOUND-4
#[test]
fn rejected_command_changes_nothing() {
    type Command = fn(&mut Fixture) -> bool;
    let commands: [Command; 7] = [
        |fixture| fixture.node.announce(fixture.now, &addr(0)) == Err(AnnounceError::Myself),
        |fixture| fixture.node.broadcast(fixture.now, b"") == Err(BroadcastError::Empty),
        |fixture| fixture.node.broadcast(fixture.now, &[1; 1_400]) == Err(BroadcastError::TooLong),
        |fixture| fixture.node.broadcast(fixture.now, b"item") == Err(BroadcastError::Malformed),
        |fixture| fixture.node.set_identity(fixture.now, id(0)) == Err(IdentityError::NotLater),
        |fixture| {
            let local = *fixture.node.identity();
            fixture.node.set_identity(fixture.now, local) == Err(IdentityError::NotLater)
        },
        |fixture| {
            let tiny = fixture
                .node
                .config()
                .with(|settings| settings.datagram_bytes_max = 63);
            tiny == Err(ConfigError::DatagramBytes)
        },
    ];
    for config in both_wires() {
        for (index, command) in commands.into_iter().enumerate() {
            let [mut fixture, twin] = twins(&config);
            assert!(command(&mut fixture), "command {index}");
            assert_eq!(fixture.node.stats(), twin.node.stats());
            assert_eq!(observe(fixture), observe(twin), "after command {index}");
        }
    }
}
