//! When a node needs a secret, and the counters of encryption.

use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll};

use foca_runtime::crypto::{CheckedEnvelope, ClusterTag, Plaintext, SealedEnvelope};
use foca_runtime::error::{SecretError, StartError};
use foca_runtime::io::{Instant, Io};
use foca_runtime::protocol::Node;
use foca_runtime::{Config, NodeConfig, NodeId, PostcardCodec, start};

use crate::support::sim::Net;

fn config(n: u16) -> NodeConfig {
    NodeConfig::new(NodeId::new(Net::addr(n), 1), PostcardCodec)
}

/// A transport on which nothing ever arrives.
struct Void {
    bound: Option<SocketAddr>,
    is_encrypted: bool,
}

impl Io for Void {
    fn now(&self) -> Instant {
        Instant::ZERO
    }

    fn poll_recv(
        &mut self,
        _: &mut Context<'_>,
        _: &mut [u8],
    ) -> Poll<io::Result<(usize, SocketAddr)>> {
        Poll::Pending
    }

    fn poll_send(&mut self, _: &mut Context<'_>, _: &[u8], _: SocketAddr) -> Poll<io::Result<()>> {
        Poll::Pending
    }

    fn poll_sleep(&mut self, _: &mut Context<'_>, _: Instant) -> Poll<()> {
        Poll::Pending
    }

    fn bound_to(&self) -> Option<SocketAddr> {
        self.bound
    }

    fn is_encrypted(&self) -> bool {
        self.is_encrypted
    }
}

#[test]
fn node_without_a_secret_starts_only_if_it_is_bound_to_loopback() {
    for (bound, advertised, expected) in [
        (Some("127.0.0.9:1"), "127.0.0.9:1", None),
        (Some("[::1]:1"), "[::1]:1", None),
        (Some("[::ffff:127.0.0.1]:1"), "127.0.0.1:1", None),
        (Some("127.0.0.1:1"), "192.0.2.1:1", None),
        (Some("0.0.0.0:1"), "127.0.0.1:1", Some(StartError::NoSecret)),
        (Some("[::]:1"), "[::1]:1", Some(StartError::NoSecret)),
        (
            Some("192.0.2.1:1"),
            "192.0.2.1:1",
            Some(StartError::NoSecret),
        ),
        (None, "127.0.0.1:1", None),
        (None, "192.0.2.1:1", Some(StartError::NoSecret)),
    ] {
        let config = NodeConfig::new(NodeId::new(advertised.parse().unwrap(), 1), PostcardCodec);
        let io = Void {
            bound: bound.map(|addr| addr.parse().unwrap()),
            is_encrypted: false,
        };
        assert_eq!(start(config, io).err(), expected, "{bound:?} {advertised}");
    }
}

#[test]
fn protection_or_the_opt_out_allows_any_address() {
    let error = |config: NodeConfig, is_encrypted| {
        let bound = Some(Net::addr(0));
        start(
            config,
            Void {
                bound,
                is_encrypted,
            },
        )
        .err()
    };
    assert_eq!(error(config(0), true), None);
    assert_eq!(error(config(0).secret([1; 32]), false), None);
    let keys = foca_runtime::Secret::from([1; 32]).keys(ClusterTag::DEFAULT);
    let sealed = SealedEnvelope::new(keys.unwrap(), Instant::ZERO, 0, [0; 12]);
    assert_eq!(error(config(0).envelope(sealed.unwrap()), false), None);
    assert_eq!(error(config(0).plaintext(Plaintext::Send), false), None);

    let no_secret = Some(StartError::NoSecret);
    assert_eq!(error(config(0).cluster("named"), false), no_secret);
    let checksum = CheckedEnvelope::default();
    assert_eq!(error(config(0).envelope(checksum), false), no_secret);
    assert_eq!(
        error(config(0).config(Config::lan().foca2()), false),
        no_secret
    );
    let missing = Some(StartError::Secret(SecretError::Missing));
    assert_eq!(
        error(config(0).plaintext(Plaintext::Accept), false),
        missing
    );
}

#[test]
fn cluster_name_and_envelope_exclude_each_other() {
    let own = CheckedEnvelope::default;
    for config in [
        config(0).envelope(own()).cluster("a"),
        config(0).cluster("a").envelope(own()),
    ] {
        let error = Node::new(config, Instant::ZERO).err();
        assert_eq!(error, Some(StartError::ClusterAndEnvelope));
    }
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
