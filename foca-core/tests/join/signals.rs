//! Join signals: redirects from address aliases, and the newcomer flag.

use crate::support;

use foca_core::{Config, Instant, JoinSignal, Member, Message, Reject};
use support::wire::{exchange, packet, receive, sent};
use support::{Node, addr, id, node, transmits};

const NOW: Instant = Instant::ZERO;

/// An address that no member advertises.
const ALIAS: u16 = 50;

fn signalling(n: u16) -> Node {
    let mut node = node(id(n), Config::lan(), n.into());
    node.enable_join_signals();
    node
}

/// Delivers all queued datagrams of `from` to `to`, whatever their destination, and returns their
/// total size.
fn deliver(from: &mut Node, to: &mut Node) -> usize {
    let mut bytes = 0;
    for (_, datagram) in transmits(from, NOW) {
        assert_eq!(to.handle_datagram(NOW, &datagram), Ok(()));
        bytes += datagram.len();
    }
    bytes
}

/// Rule: JOIN-9
#[test]
fn announce_to_alias_gets_redirect_without_verification() {
    let mut seed = signalling(0);
    let mut joiner = signalling(1);
    joiner.announce(NOW, &addr(ALIAS)).expect("fits a datagram");
    let request = deliver(&mut joiner, &mut seed);
    let misaddressed = JoinSignal::Misaddressed {
        from: id(1),
        to: addr(ALIAS),
    };
    assert_eq!(seed.take_join_signal(), Some(misaddressed));
    assert!(deliver(&mut seed, &mut joiner) <= 3 * request);
    assert_eq!(seed.stats().redirects_sent, 1);

    let Some(JoinSignal::Redirect { from, nonce }) = joiner.take_join_signal() else {
        panic!("expected Redirect");
    };
    assert_eq!(from, id(0));
    assert!(joiner.is_nonce_for(NOW, &addr(ALIAS), nonce));
    assert!(!joiner.is_nonce_for(NOW, &addr(0), nonce));
    for node in [&mut seed, &mut joiner] {
        assert_eq!(node.all_members().count(), 0);
        assert_eq!(sent(node, NOW), []);
    }
}

/// Rule: JOIN-9
#[test]
fn only_an_announce_gets_a_redirect() {
    let mut seed = signalling(0);
    let ping = packet(id(1), id(ALIAS), Message::Ping { number: 5 });
    assert_eq!(receive(&mut seed, NOW, &ping), Err(Reject::NotForMe));
    assert_eq!(sent(&mut seed, NOW), []);
}

/// Rule: JOIN-9
#[test]
fn redirect_is_ignored_without_join_signals() {
    let mut seed = signalling(0);
    let mut joiner = node(id(1), Config::lan(), 1);
    joiner.announce(NOW, &addr(ALIAS)).expect("fits a datagram");
    deliver(&mut joiner, &mut seed);
    deliver(&mut seed, &mut joiner);
    assert_eq!(joiner.all_members().count(), 0);
    assert_eq!(sent(&mut joiner, NOW), []);
}

/// Rule: JOIN-10
#[test]
fn own_announce_is_recognised_by_its_nonce() {
    let mut node = signalling(0);
    let forged = packet(id(0), id(ALIAS), Message::Announce { nonce: 7, proof: 0 });
    assert_eq!(receive(&mut node, NOW, &forged), Err(Reject::FromMyself));
    assert_eq!(node.take_join_signal(), None);

    node.announce(NOW, &addr(ALIAS)).expect("fits a datagram");
    let (_, announce) = sent(&mut node, NOW).remove(0);
    assert_eq!(exchange(&mut node, NOW, &announce), []);
    let looped = JoinSignal::Looped { to: addr(ALIAS) };
    assert_eq!(node.take_join_signal(), Some(looped));
}

/// Rule: JOIN-11
#[test]
fn feed_shows_whether_its_sender_is_a_newcomer() {
    for is_newcomer in [false, true] {
        let mut seed = signalling(0);
        seed.restore(NOW, [Member::alive(id(2))]);
        seed.set_newcomer(is_newcomer);
        let mut joiner = signalling(1);
        joiner.announce(NOW, &addr(0)).expect("fits a datagram");
        deliver(&mut joiner, &mut seed);
        deliver(&mut seed, &mut joiner);
        deliver(&mut joiner, &mut seed);
        for (to, datagram) in transmits(&mut seed, NOW) {
            if to == addr(1) {
                assert_eq!(joiner.handle_datagram(NOW, &datagram), Ok(()));
            }
        }
        let from = id(0);
        let feed = JoinSignal::Feed { from, is_newcomer };
        assert_eq!(joiner.take_join_signal(), Some(feed));
        assert_eq!(joiner.members().len(), 2);
    }
}

#[test]
fn evidence_rules_out_a_replay_only_if_it_is_collected() {
    let plain = node(id(0), Config::lan(), 0);
    let is_collected = cfg!(feature = "extensions");
    for (mut seed, may_be_replayed) in [(plain, true), (signalling(0), !is_collected)] {
        let mut joiner = signalling(1);
        joiner.announce(NOW, &addr(0)).expect("fits a datagram");
        deliver(&mut joiner, &mut seed);
        assert_eq!(seed.take_evidence().may_be_replayed, may_be_replayed);
    }
}

/// Rule: REC-15
#[cfg(feature = "extensions")]
#[test]
fn first_round_avoids_a_newcomer_if_its_feed_lists_another_member() {
    for (listed, peer) in [([0, 2].as_slice(), 2), (&[2], 0), (&[0], 0)] {
        let mut joiner = signalling(1);
        joiner.announce(NOW, &addr(0)).expect("fits a datagram");
        let (_, announce) = sent(&mut joiner, NOW).remove(0);
        let Message::Announce { nonce: echo, .. } = announce.header.message else {
            panic!("{announce:?}")
        };

        let members = listed.iter().map(|n| Member::alive(id(*n)));
        let feed = packet(id(0), id(1), Message::Feed { echo }).members(members);
        assert_eq!(receive(&mut joiner, NOW, &feed), Ok(()));
        joiner.handle_timeout(NOW);
        let mut requests = sent(&mut joiner, NOW);
        requests.retain(|(_, it)| matches!(it.header.message, Message::Compare { .. }));
        assert_eq!(requests[0].0, addr(peer), "{listed:?}");
    }
}
