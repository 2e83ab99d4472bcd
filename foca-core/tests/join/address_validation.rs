//! Address validation tokens, and the limit of three times the received bytes for unverified
//! addresses.

use crate::support;

use foca_codec::PostcardCodec;
use foca_core::{Codec, Config, Identity, Instant, Member, Message, State, Wire};
use support::wire::{Packet, exchange, packet, receive, sent};
use support::{
    Id, Node, Policy, VarLenId, addr, at, id, id_gen, member, millis, node, node_with, salted,
    seconds,
};

use State::{Alive, Down, Suspect};

const NOW: Instant = Instant::ZERO;

/// Creates a node with enough members, updates and broadcasts to fill its datagrams.
fn busy_node<I: Identity>(name: impl Fn(u16) -> I) -> Node<I>
where
    PostcardCodec: Codec<I>,
{
    let mut node = node_with(name(0), Config::lan(), Policy::everything(), 1);
    for n in 0..30 {
        node.broadcast(NOW, &[n; 30])
            .expect("broadcast fits a datagram");
    }
    node.merge(NOW, (1..50).map(|n| Member::alive(name(n))));
    node
}

fn every_kind<I: Clone>(third: &I) -> Vec<Message<I>> {
    let target = third.clone();
    let origin = third.clone();
    let number = 5;
    vec![
        Message::Ping { number },
        Message::Ack { number },
        Message::PingReq {
            target: target.clone(),
            number,
        },
        Message::IndirectPing {
            origin: origin.clone(),
            number,
        },
        Message::IndirectAck { target, number },
        Message::ForwardedAck {
            origin: origin.clone(),
            number,
        },
        Message::Nack { origin, number },
        Message::Announce {
            nonce: 77,
            proof: 0,
        },
        Message::Announce {
            nonce: 77,
            proof: 77,
        },
        Message::Feed { echo: 77 },
        Message::Gossip,
        Message::Broadcast,
        Message::TurnUndead { echo: 77 },
        Message::Challenge {
            echo: 77,
            cookie: 77,
        },
    ]
}

/// Spoofs each message type from an unknown address, and asserts that the address gets at most
/// three times the bytes within ten minutes.
fn check_amplification<I: Identity<Addr = std::net::SocketAddr>>(name: impl Fn(u16) -> I)
where
    PostcardCodec: Codec<I>,
{
    let victim = name(999);
    for message in every_kind(&name(3)) {
        let mut node = busy_node(&name);
        let spoofed = packet(victim.clone(), name(0), message.clone());
        let received_bytes = spoofed.bytes(node.config().wire).len();
        assert_eq!(receive(&mut node, NOW, &spoofed), Ok(()));
        let mut sent_bytes = 0;
        let mut now = NOW;
        while now <= at(600) {
            for (to, sent) in sent(&mut node, now) {
                if to == *victim.addr() {
                    sent_bytes += sent.bytes(node.config().wire).len();
                }
            }
            now = node.poll_timeout().expect("joined node has a timer");
            node.handle_timeout(now);
        }
        assert!(
            sent_bytes <= 3 * received_bytes,
            "{message:?}: sent {sent_bytes} bytes for {received_bytes}"
        );
        assert_eq!(node.member(victim.addr()), None);
    }
}

/// An unknown sender gets at most three times the bytes that it sent, including over the next ten
/// minutes.
/// Rule: ADDR-2
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn unknown_sender_amplification_limit() {
    check_amplification(addr);
    check_amplification(id);
    check_amplification(|n| var_len_id(n, 100));
}

/// Rule: ADDR-1
#[test]
fn unknown_sender_gets_bare_ack() {
    let mut node = busy_node(id);
    let ping = packet(id(999), id(0), Message::Ping { number: 5 });
    assert_eq!(receive(&mut node, NOW, &ping), Ok(()));
    let mut responses = sent(&mut node, NOW);
    responses.retain(|(to, _)| *to == addr(999));
    let [(_, ack), (_, challenge)] = &responses[..] else {
        panic!("{responses:?}");
    };
    assert_eq!(ack.header.message, Message::Ack { number: 5 });
    assert_eq!((ack.members.len(), ack.items.len()), (0, 0));
    assert!(matches!(
        challenge.header.message,
        Message::Challenge { echo: 0, .. }
    ));
}

/// The address of a down member is subject to the anti-amplification limit.
/// Rule: ADDR-2
#[test]
fn down_member_amplification_limit() {
    for message in every_kind(&id(3)) {
        let mut node = busy_node(id);
        node.merge(NOW, [member(999, 70_000, Down)]);
        sent(&mut node, NOW);
        let spoofed = packet(id(999), id(0), message);
        let received_bytes = spoofed.bytes(node.config().wire).len();
        let sent_bytes: usize = exchange(&mut node, NOW, &spoofed)
            .iter()
            .filter(|(to, _)| *to == addr(999))
            .map(|(_, sent)| sent.bytes(node.config().wire).len())
            .sum();
        assert!(
            sent_bytes <= 3 * received_bytes,
            "sent {sent_bytes} bytes for {received_bytes}"
        );
    }
}

/// A member known only through gossip is subject to the anti-amplification limit.
/// Rule: ADDR-13
#[test]
fn unverified_member_amplification_limit() {
    for state in [Alive, Suspect] {
        for wire in [Wire::Native, Wire::Foca2] {
            for message in every_kind(&id(3)) {
                let native_only =
                    matches!(message, Message::Challenge { .. } | Message::Nack { .. });
                if wire == Wire::Foca2 && native_only {
                    continue;
                }
                let mut node = busy_node(id);
                let config = match wire {
                    Wire::Native => node.config().clone(),
                    Wire::Foca2 => node.config().foca2(),
                };
                assert_eq!(node.set_config(NOW, config), Ok(()));
                node.merge(NOW, [member(9, 0, state)]);
                sent(&mut node, NOW);
                let spoofed = packet(id(9), id(0), message.clone());
                let received_bytes = spoofed.bytes(wire).len();
                // A refutation is no response. It is gossiped to random members, verified or not.
                let refutes = matches!(message, Message::TurnUndead { .. });
                let sent_bytes: usize = exchange(&mut node, NOW, &spoofed)
                    .iter()
                    .filter(|(to, _)| *to == addr(9))
                    .filter(|(_, sent)| !(refutes && sent.header.message == Message::Gossip))
                    .map(|(_, sent)| sent.bytes(wire).len())
                    .sum();
                assert!(
                    sent_bytes <= 3 * received_bytes,
                    "{state:?} {message:?}: sent {sent_bytes} bytes for {received_bytes}"
                );
            }
        }
    }
}

/// An ack forwarded to an unverified member is limited even if the peer that sent the ack is
/// verified.
/// Rule: ADDR-13
#[test]
fn forwarded_ack_amplification_limit() {
    let mut node = busy_node(id);
    let message = challenge(&mut node, NOW, &id(60)).header.message;
    let Message::Challenge { cookie, .. } = message else {
        panic!("expected Challenge, got {message:?}")
    };
    let announce = Message::Announce {
        nonce: 5,
        proof: cookie,
    };
    exchange(&mut node, NOW, &packet(id(60), id(0), announce));
    let target = id(9);
    let number = 5;
    let response = packet(id(60), id(0), Message::IndirectAck { target, number });
    let sent = exchange(&mut node, NOW, &response);
    let sent_bytes: Vec<_> = sent
        .iter()
        .filter(|(to, _)| *to == addr(9))
        .map(|(_, packet)| packet.bytes(Wire::Native).len())
        .collect();
    assert_eq!(sent_bytes.len(), 1);
    assert!(
        sent_bytes[0] <= 3 * response.bytes(Wire::Native).len(),
        "{sent_bytes:?}"
    );
}

/// Delivers an `Announce` from an unknown sender and returns the resulting `Challenge`.
fn challenge<I: Identity>(node: &mut Node<I>, now: Instant, unverified: &I) -> Packet<I>
where
    PostcardCodec: Codec<I>,
{
    let announce = Message::Announce { nonce: 5, proof: 0 };
    let announce = packet(unverified.clone(), node.identity().clone(), announce);
    let responses = exchange(node, now, &announce);
    assert_eq!(responses.len(), 1, "challenge");
    responses[0].1.clone()
}

fn cookie(node: &mut Node, now: Instant, unverified: Id) -> u32 {
    let message = challenge(node, now, &unverified).header.message;
    let Message::Challenge { echo: 5, cookie } = message else {
        panic!("expected Challenge, got {message:?}");
    };
    cookie
}

/// Delivers an `Announce` with the token `proof` and returns whether the sender was admitted.
fn joins(node: &mut Node, now: Instant, unverified: Id, proof: u32) -> bool {
    let announce = Message::Announce { nonce: 5, proof };
    let responses = exchange(node, now, &packet(unverified, id(0), announce));
    let got_feed = responses
        .iter()
        .any(|(_, packet)| packet.header.message == Message::Feed { echo: 5 });
    assert_eq!(got_feed, node.member(&unverified.addr).is_some());
    got_feed
}

/// Rule: ADDR-5
#[test]
fn token_is_bound_to_address() {
    let mut node = node(id(0), Config::simple(), 1);
    let proof = cookie(&mut node, NOW, id(8));
    assert!(!joins(&mut node, NOW, id(9), proof));
    assert!(!joins(&mut node, NOW, id(8), proof ^ 1));
    assert!(!joins(&mut node, NOW, id(8), 0));
    assert!(
        joins(&mut node, NOW, id_gen(8, 3), proof),
        "token should be valid for any generation"
    );
}

/// An address validation token is valid for between one and two minutes.
/// Rule: ADDR-3
#[test]
fn token_lasts_one_to_two_minutes() {
    for issued_at in [at(0), at(59), at(60), at(100)] {
        let mut node = node(id(0), Config::simple(), 1);
        let proof = cookie(&mut node, issued_at, id(8));
        let latest = issued_at + seconds(60);
        assert!(joins(&mut node, latest, id(8), proof));
    }
    for issued_at in [at(0), at(59), at(60), at(100)] {
        let mut node = node(id(0), Config::simple(), 1);
        let proof = cookie(&mut node, issued_at, id(8));
        let too_late = issued_at + seconds(120);
        assert!(!joins(&mut node, too_late, id(8), proof));
    }
}

/// Rule: ADDR-5
#[test]
fn token_from_other_node_is_invalid() {
    let [mut one, mut other] = [1, 2].map(|seed| node(id(0), Config::simple(), seed));
    let proof = cookie(&mut other, NOW, id(8));
    assert!(!joins(&mut one, NOW, id(8), proof));
}

/// Echoing the nonce of an `Announce` verifies the sender, because only that address received the
/// nonce.
/// Rule: ADDR-4
#[test]
fn echoed_nonce_verifies_sender() {
    for response in [
        |echo| Message::Feed { echo },
        |echo| Message::TurnUndead { echo },
        |echo| Message::Challenge { echo, cookie: 1 },
    ] {
        let mut node = node(id(0), Config::simple(), 1);
        assert_eq!(node.announce(NOW, &addr(9)), Ok(()));
        let Message::Announce { nonce, .. } = sent(&mut node, NOW)[0].1.header.message else {
            panic!("expected Announce");
        };
        for (from, echo, verifies) in [(9, nonce ^ 1, false), (8, nonce, false), (9, nonce, true)] {
            let response = packet(id(from), id(0), response(echo));
            assert_eq!(receive(&mut node, at(1), &response), Ok(()));
            assert_eq!(node.member(&addr(from)).is_some(), verifies);
        }
    }
}

fn var_len_id(n: u16, bytes: usize) -> VarLenId {
    VarLenId {
        addr: addr(n),
        generation: 0,
        name: "x".repeat(bytes),
    }
}

/// Long identities can join, although the `Challenge` has a full identity where the `Announce` has
/// only an address.
/// Rule: JOIN-4
#[test]
fn identities_of_any_length_can_join() {
    for bytes in (0..=275).step_by(25) {
        let mut seed = node(var_len_id(0, bytes), Config::simple(), 1);
        let mut joiner = node(var_len_id(9, bytes), Config::simple(), 2);
        assert_eq!(joiner.announce(NOW, &addr(0)), Ok(()));
        for _ in 0..2 {
            for (_, sent) in sent(&mut joiner, NOW) {
                assert_eq!(receive(&mut seed, NOW, &sent), Ok(()));
            }
            for (_, sent) in sent(&mut seed, NOW) {
                assert_eq!(receive(&mut joiner, NOW, &sent), Ok(()));
            }
        }
        assert!(seed.member(&addr(9)).is_some(), "name of {bytes} bytes");
        assert!(joiner.member(&addr(0)).is_some());
    }
}

/// One spoofed datagram must not start an endless exchange of challenges between two nodes.
/// Rule: ADDR-8
#[test]
fn mutual_challenges_terminate() {
    for message in [Message::Gossip, Message::Ping { number: 5 }] {
        let mut network = foca_sim_network::Network::new(salted(1));
        for n in 0..2 {
            network.insert(addr(n), node(id(n), Config::simple(), u64::from(n)));
        }
        let spoofed = packet(id(1), id(0), message);
        network.inject(&addr(0), &spoofed.bytes(Wire::Native));
        network.run_for(seconds(1));
        let sent = network.stats().datagrams_sent;
        assert!(sent <= 6, "one spoofed datagram caused {sent}");
    }
}

/// Responses to unknown senders cannot fill the outbox and crowd out responses to members.
/// Rule: ADDR-10
#[test]
fn unknown_senders_cannot_fill_outbox() {
    let config = Config::simple().with(|settings| settings.outbox_max = 20);
    let mut node = node(id(0), config.expect("valid config"), 1);
    node.restore(NOW, [member(1, 0, Alive)]);
    for n in 100..300 {
        let unverified = packet(id(n), id(0), Message::Ping { number: 5 });
        assert_eq!(receive(&mut node, NOW, &unverified), Ok(()));
    }
    let ping = packet(id(1), id(0), Message::Ping { number: 6 });
    assert_eq!(receive(&mut node, NOW, &ping), Ok(()));
    let responses = sent(&mut node, NOW);
    let ack = Message::Ack { number: 6 };
    let is_ack = |(to, packet): &(_, Packet<Id>)| *to == addr(1) && packet.header.message == ack;
    assert!(responses.iter().any(is_ack));
    assert!(responses.len() <= 20);
    assert!(node.stats().challenges_dropped > 150);
    assert_eq!(node.stats().outbox_full, 0);
}

/// A member that restarts without seeds rejoins, because its peers keep announcing to it.
/// Rule: ADDR-11
#[test]
fn restarted_member_is_found() {
    for (seed, config) in (0..6).zip(support::on_both_wires(&Config::local()).into_iter().cycle()) {
        let mut network = support::form_cluster(4, &config, seed, addr);
        network.remove(&addr(3));
        network.run_for(seconds(60));
        assert_eq!(support::state(&network, 0, 3), Some(Down));
        network.insert(addr(3), node(addr(3), config, 99));
        let deadline = network.now() + seconds(120);
        let found =
            network.run_until_condition(deadline, foca_sim_network::cluster::views_complete);
        assert!(found, "seed {seed}");
    }
}

/// A `Challenge` from a down member is is_ack with its token, which verifies our address to that
/// member.
/// Rule: ADDR-9
#[test]
fn challenge_of_down_member_is_answered() {
    let mut node = node(id(0), Config::simple(), 1);
    node.restore(NOW, [member(9, 3, Down)]);
    let challenge = Message::Challenge { echo: 0, cookie: 7 };
    let responses = exchange(&mut node, NOW, &packet(id(9), id(0), challenge));
    let echoed = responses.iter().any(|(to, packet)| {
        let message = &packet.header.message;
        *to == addr(9)
            && matches!(
                message,
                Message::TurnUndead { echo: 7 } | Message::Announce { proof: 7, .. }
            )
    });
    assert!(echoed, "{responses:?}");
}

/// Rule: ADDR-6
#[test]
fn unverified_member_is_challenged() {
    let mut node = node(id(0), Config::simple(), 1);
    node.merge(NOW, [member(9, 0, Alive)]);
    let proof = cookie(&mut node, NOW, id(9));
    let announce = packet(id(9), id(0), Message::Announce { nonce: 3, proof });
    let responses = exchange(&mut node, NOW, &announce);
    assert_eq!(responses[0].1.header.message, Message::Feed { echo: 3 });
}

/// A member returning from `Down` must validate its address again, or a node that can only send
/// would rejoin.
/// Rule: ADDR-1
#[test]
fn returning_member_is_revalidated() {
    let config = support::without_down_grace(&Config::simple());
    for (verified, back) in [(true, id(9)), (true, id_gen(9, 1)), (false, id(9))] {
        let mut node = node(id(0), config.clone(), 1);
        node.restore(NOW, [member(9, 0, Alive)]);
        let (now, target, number) = support::wire::next_ping(&mut node);
        if verified {
            let ack = packet(target, id(0), Message::Ack { number });
            assert_eq!(receive(&mut node, now, &ack), Ok(()));
        }
        node.merge(now, [member(8, 0, Alive), member(9, 0, Down)]);
        let gossip = packet(back, id(0), Message::Gossip).incarnation(1);
        assert_eq!(receive(&mut node, now, &gossip), Ok(()));
        assert_eq!(node.stats().challenges, 1);
        let state = node.member(&addr(9)).map(|member| member.state);
        assert_eq!(state, Some(Down));
    }
}

/// Rule: ADDR-6
#[test]
fn acked_probe_verifies_address() {
    let mut node = node(id(0), Config::simple(), 1);
    node.restore(NOW, [member(9, 0, Alive), member(8, 0, Down)]);
    let (now, target, number) = support::wire::next_ping(&mut node);
    let ack = packet(target, id(0), Message::Ack { number });
    assert_eq!(receive(&mut node, now, &ack), Ok(()));
    let announce = packet(target, id(0), Message::Announce { nonce: 3, proof: 0 });
    let responses = exchange(&mut node, now + millis(1), &announce);
    assert_eq!(responses[0].1.header.message, Message::Feed { echo: 3 });
    assert_eq!(node.stats().challenges, 0);
}
