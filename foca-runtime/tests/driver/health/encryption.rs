//! Warnings and counters about encryption.

use foca_runtime::crypto::{CheckedEnvelope, Plaintext};
use foca_runtime::io::Instant;
use foca_runtime::protocol::Node;
use foca_runtime::{NodeConfig, NodeId, PostcardCodec, Secret, start};

use crate::support::log::Log;
use crate::support::sim::Net;

fn config(n: u16) -> NodeConfig {
    NodeConfig::new(NodeId::new(Net::addr(n), 1), PostcardCodec)
}

#[test]
fn unencrypted_traffic_is_a_warning_unless_the_application_chose_it() {
    let warns = |config: NodeConfig<_, _>| {
        let log = Log::begin();
        drop(start(config, Net::new().io(0)).expect("a node"));
        log.text().contains("nothing is encrypted")
    };
    assert!(warns(config(0)));
    assert!(!warns(config(0).secret([1; 32])));
    assert!(!warns(config(0).envelope(CheckedEnvelope::default())));
    assert!(!warns(config(0).plaintext(Plaintext::Send)));
}

#[test]
fn only_a_passphrase_beyond_ascii_is_a_warning() {
    let warns = |passphrase: &str| {
        let log = Log::begin();
        let keys = Secret::from(passphrase).keys(Default::default());
        assert_eq!(keys.map(|keys| keys.len()), Ok(1));
        log.text().contains("WARN")
    };
    assert!(!warns("cafe au lait, s'il vous plait"));
    assert!(warns("café au lait, s'il vous plaît"));
}

#[test]
fn early_evictions_from_the_replay_cache_are_counted() {
    let net = Net::new();
    let mut member = net.member_with(0, |config| config.secret([1; 32]));
    let mut sender = Node::new(config(1).secret([1; 32]), Instant::ZERO).expect("a node");
    let mut receive = |count| {
        for _ in 0..count {
            sender.join(Instant::ZERO, &Net::addr(0)).expect("room");
            let mut buf = [0; 1_500];
            let transmit = sender.poll_transmit(Instant::ZERO, &mut buf);
            let datagram = buf[..transmit.expect("an `Announce`").1].to_vec();
            net.socket(0, |socket| socket.inbox.push_back((datagram, Net::addr(1))));
            member.run();
        }
        member.handle.driver_stats().sealed_forgotten
    };
    assert_eq!(receive(10_000), 0);
    assert!(receive(10_000) > 0);
}
