//! Tests of the sans-I/O `Node` with encryption.

use std::net::SocketAddr;
use std::time::UNIX_EPOCH;

use foca_core_support::random::SplitMix64;
use foca_core_support::salted;
use foca_runtime::crypto::{CheckedEnvelope, KeyId, Plaintext};
use foca_runtime::error::{ConfigError, KeysError, SecretError, StartError};
use foca_runtime::io::Instant;
use foca_runtime::protocol::{Accept, Member, Node, Reject};
use foca_runtime::{Config, Identity as _, NodeConfig, NodeId, PostcardCodec};

const NOW: Instant = Instant::ZERO;
const ONE: &str = "1111111111111111111111111111111111111111111111111111111111111111";
const TWO: &str = "2222222222222222222222222222222222222222222222222222222222222222";

type PlainNode = Node<NodeId, PostcardCodec>;

fn id(n: u16) -> NodeId {
    NodeId::new(SocketAddr::from(([10, 0, 0, 1], 7_000 + n)), 1)
}

fn configured(n: u16) -> NodeConfig {
    NodeConfig::new(id(n), PostcardCodec).random_seed(salted(u64::from(n)))
}

fn started(config: NodeConfig) -> PlainNode {
    Node::new(config, NOW).expect("a valid configuration")
}

/// Returns the `Announce` that a node with this configuration sends to member 0.
fn announce(config: NodeConfig) -> Vec<u8> {
    let mut node = started(config);
    node.join(NOW, id(0).addr()).expect("room");
    let mut out = [0; 1_500];
    let (_, len) = node.poll_transmit(NOW, &mut out).expect("an `Announce`");
    out[..len].to_vec()
}

#[test]
fn secret_and_cluster_work_in_any_order() {
    let key = |config: NodeConfig| KeyId::of(&announce(config));
    let sealed = key(configured(1).secret(ONE).cluster("a"));
    assert!(sealed.is_some());
    assert_eq!(key(configured(1).cluster("a").secret(ONE)), sealed);
    for other in [
        configured(1).secret(ONE),
        configured(1).secret(ONE).cluster("b"),
        configured(1).secret(TWO).cluster("a"),
        configured(1)
            .secret(ONE)
            .cluster("a")
            .plaintext(Plaintext::Send),
    ] {
        assert_ne!(key(other), sealed);
    }
}

#[test]
fn insecure_combinations_are_rejected() {
    let both = || {
        Config::lan()
            .with(|settings| settings.accept = Accept::Both)
            .expect("valid")
    };
    let start = |config: NodeConfig| Node::new(config, NOW).map(|_| ());
    let secret = |error| Err(StartError::Secret(error));
    for (config, expected) in [
        (
            configured(0).secret(ONE).config(both()),
            Err(StartError::Config(ConfigError::Unsealed)),
        ),
        (
            configured(0)
                .secret(ONE)
                .config(both())
                .plaintext(Plaintext::Accept),
            Ok(()),
        ),
        (
            configured(0).secret("short"),
            secret(SecretError::NotAKey { line: 1 }),
        ),
        (
            configured(0).secret(""),
            secret(SecretError::Keys(KeysError::None)),
        ),
        (
            configured(0).plaintext(Plaintext::Refuse),
            secret(SecretError::Missing),
        ),
        (
            configured(0).plaintext(Plaintext::Accept),
            secret(SecretError::Missing),
        ),
        (configured(0).plaintext(Plaintext::Send), Ok(())),
        (
            configured(0)
                .envelope(CheckedEnvelope::default())
                .secret(ONE),
            secret(SecretError::Envelope),
        ),
        (
            configured(0)
                .secret(ONE)
                .envelope(CheckedEnvelope::default())
                .cluster("a"),
            Err(StartError::ClusterAndEnvelope),
        ),
    ] {
        assert_eq!(start(config), expected);
    }
    let mut node = started(configured(0).secret(ONE));
    assert_eq!(node.set_config(NOW, both()), Err(ConfigError::Unsealed));
}

#[test]
fn rejected_secret_changes_nothing() {
    let mut node = started(configured(0).secret(ONE));
    let own = announce(configured(1).secret(ONE));
    let other = announce(configured(2).secret(TWO));
    let twice = format!("{TWO}\n{TWO}");
    assert!(matches!(
        node.set_secret(NOW, &*twice),
        Err(SecretError::Keys(KeysError::Twice(_)))
    ));
    assert_eq!(
        node.set_secret(NOW, "short"),
        Err(SecretError::NotAKey { line: 1 })
    );
    assert_eq!(node.handle_datagram(NOW, &other), Err(Reject::UnknownKey));
    assert_eq!(node.handle_datagram(NOW, &own), Ok(()));

    let mut unsealed = started(configured(0).envelope(CheckedEnvelope::default()));
    assert_eq!(unsealed.set_secret(NOW, ONE), Err(SecretError::Envelope));
    // A secret can be added to a running node.
    let mut unsealed = started(configured(0));
    assert_eq!(unsealed.handle_datagram(NOW, &own), Err(Reject::Sealed));
    assert_eq!(unsealed.set_secret(NOW, ONE), Ok(()));
    assert_eq!(unsealed.handle_datagram(NOW, &own), Ok(()));
    let plain = announce(configured(3));
    assert_eq!(unsealed.handle_datagram(NOW, &plain), Err(Reject::Unsealed));
}

#[test]
fn new_secret_keeps_the_replay_cache_and_the_usage_of_its_keys() {
    let mut node = started(configured(0).secret(ONE));
    let old = announce(configured(1).secret(ONE));
    let new = announce(configured(2).secret(TWO));
    assert_eq!(node.handle_datagram(NOW, &old), Ok(()));
    for secret in [format!("{ONE}\n{TWO}"), format!("{TWO}\n{ONE}")] {
        assert_eq!(node.set_secret(NOW, secret), Ok(()));
        assert_eq!(node.handle_datagram(NOW, &old), Err(Reject::Replayed));
    }
    let usage: Vec<_> = node
        .keys(NOW)
        .iter()
        .map(|key| (key.id, key.accepted))
        .collect();
    assert_eq!(usage, [(KeyId::of(&new), 0), (KeyId::of(&old), 1)]);
}

#[test]
fn foca2_datagrams_are_sent_only_with_plaintext_send() {
    let start = |plaintext| {
        let config = configured(0).secret(ONE).plaintext(plaintext);
        Node::new(config.config(Config::lan().foca2()), NOW).map(|_| ())
    };
    let unsealed = Err(StartError::Config(ConfigError::Unsealed));
    assert_eq!(start(Plaintext::Accept), unsealed);
    assert_eq!(start(Plaintext::Send), Ok(()));
}

/// Otherwise a node that has just started would accept recorded datagrams of any age.
#[test]
fn first_timestamp_comes_from_the_system_clock() {
    let minutes = || UNIX_EPOCH.elapsed().expect("after 1970").as_secs() / 60;
    let before = minutes();
    let datagram = announce(configured(1).secret(ONE));
    let timestamp = u32::from_be_bytes(datagram[7..11].try_into().expect("four bytes"));
    assert!((before..=minutes()).contains(&timestamp.into()));
}

#[test]
fn damaged_key_is_refused() {
    for secret in [&ONE[1..], &format!("{ONE}1")] {
        let error = started(configured(0)).set_secret(NOW, secret).unwrap_err();
        assert!(error.to_string().contains("line 1 is not a key"), "{error}");
    }
}

/// Cloned virtual machines, and nodes with the same random seed, must not reuse nonces.
#[test]
fn every_datagram_has_a_fresh_nonce() {
    let mut node = started(configured(1).secret(ONE));
    let nonce = |node: &mut PlainNode| {
        node.join(NOW, id(0).addr()).expect("room");
        let mut out = [0; 1_500];
        let (_, len) = node.poll_transmit(NOW, &mut out).expect("an `Announce`");
        assert!(len > 39);
        out[11..19].to_vec()
    };
    let first = nonce(&mut node);
    assert_ne!(first, nonce(&mut node));
    assert_ne!(first, nonce(&mut started(configured(1).secret(ONE))));
}

#[test]
fn hostile_datagrams_change_only_counters() {
    const RANDOM: u64 = 200_000;
    const CHANGED: u64 = 20_000;
    let mut node = started(configured(0).secret(ONE).saved([Member::alive(id(5))]));
    node.handle_timeout(NOW);
    let mut out = [0; 1_500];
    while node.poll_transmit(NOW, &mut out).is_some() {}
    while node.poll_event().is_some() {}
    let known: Vec<_> = node.all_members().copied().collect();
    let before = node.stats();

    let mut numbers = SplitMix64::new(7);
    for round in 0..RANDOM {
        let mut datagram = vec![0; numbers.below(1_300)];
        datagram.fill_with(|| numbers.next_u64() as u8);
        // Give most datagrams a plausible header.
        if round % 4 > 0 && datagram.len() > 3 {
            datagram[..3].copy_from_slice(&[0xF0, 0xCA, (round % 4) as u8]);
        }
        assert!(node.handle_datagram(NOW, &datagram).is_err());
    }
    let valid = announce(configured(1).secret(ONE));
    for _ in 0..CHANGED {
        let mut datagram = valid.clone();
        let position = numbers.below(datagram.len());
        datagram[position] ^= 1 << numbers.below(8);
        assert!(node.handle_datagram(NOW, &datagram).is_err());
    }
    let mut after = node.stats();
    assert_eq!(after.datagrams_rejected.total(), RANDOM + CHANGED);
    assert!(after.datagrams_rejected.of(Reject::Forged) > CHANGED / 2);
    after.datagrams_rejected = before.datagrams_rejected;
    assert_eq!(after, before);
    assert_eq!(node.all_members().copied().collect::<Vec<_>>(), known);
    assert!(node.poll_transmit(NOW, &mut out).is_none(), "silence");
    assert!(node.poll_event().is_none());
    assert_eq!(node.handle_datagram(NOW, &valid), Ok(()));
}

#[test]
fn key_in_place_of_a_path_is_not_printed() {
    let message = |path: &str| foca_runtime::Secret::read(path).unwrap_err().to_string();
    assert!(!message(ONE).contains(ONE));
    assert!(message("missing.txt").contains("missing.txt"));
}
