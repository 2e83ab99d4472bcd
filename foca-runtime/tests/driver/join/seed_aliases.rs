//! Joining through an address that the seed does not advertise.

use std::net::SocketAddr;
use std::time::Duration;

use foca_core_support::salted;
use foca_runtime::io::Instant;
use foca_runtime::protocol::Node;
use foca_runtime::{Config, NodeConfig, NodeId, PostcardCodec};

use foca_runtime::{Readiness, SeedStatus};

use crate::support::log::Log;
use crate::support::sim::{Member, Net, SimIo};

const SECOND: Duration = Duration::from_secs(1);
const SECRET: &str = "1111111111111111111111111111111111111111111111111111111111111111";

const ALIAS: u16 = 50;

/// Forwards what is sent to [`ALIAS`] to another socket, as a virtual IP does.
struct Alias {
    net: Net,
    target: u16,
    forwarded: usize,
    _socket: SimIo,
}

impl Alias {
    fn new(net: &Net, target: u16) -> Self {
        Self {
            net: net.clone(),
            target,
            forwarded: 0,
            _socket: net.io(ALIAS),
        }
    }

    fn run(&mut self, members: &mut [&mut Member], duration: Duration) {
        let end = self.net.now() + duration;
        while self.net.now() < end {
            let remaining = end.duration_since(self.net.now());
            let has_datagram = |_| self.net.socket(ALIAS, |socket| !socket.inbox.is_empty());
            self.net.run_until(members, remaining, has_datagram);
            let datagrams = self
                .net
                .socket(ALIAS, |socket| std::mem::take(&mut socket.inbox));
            self.forwarded += datagrams.len();
            self.net
                .socket(self.target, |socket| socket.inbox.extend(datagrams));
        }
    }
}

fn start(net: &Net, n: u16, seeds: &[u16]) -> Member {
    let seeds = seeds.iter().copied().map(Net::addr);
    net.member_with(n, |config| {
        config.config(Config::lan()).secret(SECRET).seeds(seeds)
    })
}

type PlainNode = Node<NodeId, PostcardCodec>;

fn node(n: u16, seeds: &[SocketAddr]) -> PlainNode {
    let config = NodeConfig::new(NodeId::new(Net::addr(n), 1), PostcardCodec)
        .secret(SECRET)
        .random_seed(salted(u64::from(n)))
        .seeds(seeds.iter().copied());
    Node::new(config, Instant::ZERO).expect("a valid configuration")
}

fn transmits(node: &mut PlainNode, now: Instant) -> Vec<(SocketAddr, Vec<u8>)> {
    let mut out = [0; 1_500];
    std::iter::from_fn(|| {
        let (to, len) = node.poll_transmit(now, &mut out)?;
        Some((to, out[..len].to_vec()))
    })
    .collect()
}

#[test]
fn seed_is_joined_through_an_alias_which_is_then_left_alone() {
    for secret in [None, Some(SECRET)] {
        let net = Net::new();
        let mut alias = Alias::new(&net, 0);
        let [mut seed, mut joiner] = [(0, None), (1, Some(ALIAS))].map(|(n, seed)| {
            net.member_with(n, |config| {
                let config = config.config(Config::lan()).seeds(seed.map(Net::addr));
                match secret {
                    Some(secret) => config.secret(secret),
                    None => config,
                }
            })
        });
        alias.run(&mut [&mut seed, &mut joiner], SECOND / 2);
        assert_eq!(joiner.handle.members()[0].id, seed.handle.identity());
        assert_eq!(joiner.handle.readiness(), Readiness::Ready);
        assert_eq!(joiner.handle.unreachable_seeds(), [""; 0]);
        alias.run(&mut [&mut seed, &mut joiner], 130 * SECOND);
        assert_eq!(alias.forwarded, 1);
    }
}

#[test]
fn alias_is_tried_again_when_its_member_is_down() {
    let net = Net::new();
    let mut alias = Alias::new(&net, 0);
    let mut seed = start(&net, 0, &[]);
    let mut joiner = start(&net, 1, &[ALIAS]);
    alias.run(&mut [&mut seed, &mut joiner], SECOND);
    drop(seed);
    let mut successor = start(&net, 2, &[]);
    alias.target = 2;
    alias.run(&mut [&mut successor, &mut joiner], 30 * SECOND);
    assert_eq!(successor.handle.members().len(), 1);
}

#[test]
fn explicit_join_follows_an_alias() {
    let net = Net::new();
    let mut alias = Alias::new(&net, 0);
    let mut seed = start(&net, 0, &[]);
    let mut joiner = start(&net, 1, &[]);
    joiner.handle.join(Net::addr(ALIAS)).expect("room");
    alias.run(&mut [&mut seed, &mut joiner], SECOND);
    assert_eq!(seed.handle.members().len(), 1);
}

#[test]
fn own_alias_is_not_waited_for_or_warned_about() {
    let log = Log::begin();
    let net = Net::new();
    let mut alias = Alias::new(&net, 0);
    let mut first = start(&net, 0, &[ALIAS, 1]);
    let mut second = start(&net, 1, &[ALIAS]);
    alias.run(&mut [&mut first, &mut second], SECOND);
    assert_eq!(first.handle.readiness(), Readiness::Ready);
    assert_eq!(second.handle.readiness(), Readiness::Ready);
    assert!(!log.text().contains("WARN"), "{}", log.text());
}

#[test]
fn own_loopback_alias_is_like_the_own_address() {
    let log = Log::begin();
    let loopback = SocketAddr::from(([127, 0, 0, 1], 7_000));
    let mut node = node(0, &[loopback]);
    let mut announces = 0;
    while let Some(now) = node.poll_timeout()
        && now < Instant::ZERO + 100 * SECOND
    {
        node.handle_timeout(now);
        for (_, datagram) in transmits(&mut node, now) {
            announces += 1;
            let _ = node.handle_datagram(now, &datagram);
        }
    }
    assert_eq!((announces, log.text()), (1, String::new()));
}

/// Rule: JOIN-15
#[test]
fn name_on_loopback_with_the_own_port_is_this_node() {
    let addr = |text: &str| text.parse::<SocketAddr>().expect(text);
    for (own, found, is_own) in [
        ("10.0.0.1:7000", "127.0.1.1:7000", true),
        ("[fd00::1]:7000", "[::1]:7000", true),
        ("[fd00::1]:7000", "127.0.1.1:7000", true),
        ("10.0.0.1:7000", "127.0.1.1:7001", false),
        ("10.0.0.1:7000", "10.0.0.2:7000", false),
        // Members on one host can share a port.
        ("127.0.0.2:7000", "127.0.0.1:7000", false),
    ] {
        let (log, now) = (Log::begin(), Instant::ZERO);
        let config = NodeConfig::new(NodeId::new(addr(own), 1), PostcardCodec);
        let config = config.secret(SECRET).seed_names(["db1:7000"]);
        let mut node = Node::new(config, now).expect("a valid configuration");
        node.handle_timeout(now);
        node.handle_lookup(now, "db1:7000", Ok(vec![addr(found)]));
        while let Some(now) = node.poll_timeout()
            && now < Instant::ZERO + 15 * SECOND
        {
            node.handle_timeout(now);
            transmits(&mut node, now);
        }

        assert_eq!(node.seeds()[0].1 == SeedStatus::Local, is_own, "{found}");
        for text in ["it resolves only to this node", "all is well"] {
            assert_eq!(log.text().contains(text), is_own, "{}", log.text());
        }
    }
}

#[test]
fn own_name_on_a_wildcard_socket_is_not_waited_for() {
    let (log, now) = (Log::begin(), Instant::ZERO);
    let config = NodeConfig::new(NodeId::new(Net::addr(0), 1), PostcardCodec);
    let config = config.secret(SECRET).seed_names(["db1:7000"]);
    let mut node = Node::new(config, now).expect("a valid configuration");
    node.handle_timeout(now);
    let loopback = SocketAddr::from(([127, 0, 1, 1], 7_000));
    node.handle_lookup(now, "db1:7000", Ok(vec![loopback]));
    for (_, datagram) in transmits(&mut node, now) {
        let _ = node.handle_datagram(now, &datagram);
    }

    while let Some(now) = node.poll_timeout()
        && now < Instant::ZERO + 15 * SECOND
    {
        node.handle_timeout(now);
    }
    assert_eq!(log.text(), "");
}

#[test]
fn replayed_announce_causes_no_join() {
    let now = Instant::ZERO;
    // The announce is part of a handshake with a peer that is not a seed.
    let mut peer = node(0, &[Net::addr(1)]);
    let mut sender = node(1, &[Net::addr(9)]);
    let mut other = node(2, &[]);
    peer.handle_timeout(now);
    let mut recorded = Vec::new();
    for _ in 0..3 {
        for (_, datagram) in transmits(&mut peer, now) {
            assert_eq!(sender.handle_datagram(now, &datagram), Ok(()));
        }
        for (_, datagram) in transmits(&mut sender, now) {
            assert_eq!(peer.handle_datagram(now, &datagram), Ok(()));
            recorded.push(datagram);
        }
    }
    // One announce goes to a seed that is an active member, and one to a seed that is not.
    sender.handle_timeout(now);
    let late = transmits(&mut sender, now).into_iter();
    let late: Vec<_> = late.map(|(_, datagram)| datagram).collect();
    sender.join(now, &Net::addr(0)).expect("room");
    recorded.push(transmits(&mut sender, now).remove(0).1);

    for (now, datagrams) in [(now, &recorded), (now + 300 * SECOND, &late)] {
        for datagram in datagrams {
            let _ = other.handle_datagram(now, datagram);
            for (_, answer) in transmits(&mut other, now) {
                assert!(answer.len() <= 3 * datagram.len());
                let _ = sender.handle_datagram(now, &answer);
            }
            assert_eq!(transmits(&mut sender, now), []);
        }
    }
    assert_eq!(other.all_members().count(), 0);
    assert_eq!(sender.member(&Net::addr(2)), None);
}

#[test]
fn seed_explains_why_a_joiner_that_ignores_redirects_fails() {
    let log = Log::begin();
    let mut seed = node(0, &[]);
    let mut joiner = node(1, &[Net::addr(ALIAS)]);
    while let Some(now) = joiner.poll_timeout()
        && now < Instant::ZERO + 30 * SECOND
    {
        joiner.handle_timeout(now);
        for (_, datagram) in transmits(&mut joiner, now) {
            let _ = seed.handle_datagram(now, &datagram);
        }
        transmits(&mut seed, now);
    }
    let expected = format!(
        "{} cannot join through {}, because this node advertises {}",
        Net::addr(1),
        Net::addr(ALIAS),
        Net::addr(0)
    );
    assert_eq!(log.text().matches(&expected).count(), 1, "{}", log.text());
}

#[test]
fn joiner_that_restarts_is_not_taken_to_ignore_redirects() {
    let log = Log::begin();
    let net = Net::new();
    let mut alias = Alias::new(&net, 0);
    let mut seed = net.member_with(0, |config| config);
    for generation in 1..=2 {
        let mut joiner = net.start(1, generation, |config| config.seeds([Net::addr(ALIAS)]));
        alias.run(&mut [&mut seed, &mut joiner], 3 * SECOND);
        assert_eq!(seed.handle.members().len(), 1);
        joiner.handle.leave();
        alias.run(&mut [&mut seed, &mut joiner], 3 * SECOND);
    }
    assert!(!log.text().contains("cannot join"), "{}", log.text());
}

#[test]
fn joiner_explains_that_the_advertised_address_is_unreachable() {
    let log = Log::begin();
    let mut seed = node(0, &[]);
    let mut joiner = node(1, &[Net::addr(ALIAS)]);
    while let Some(now) = joiner.poll_timeout()
        && now < Instant::ZERO + 15 * SECOND
    {
        joiner.handle_timeout(now);
        for (to, datagram) in transmits(&mut joiner, now) {
            if to == Net::addr(ALIAS) {
                let _ = seed.handle_datagram(now, &datagram);
            }
        }
        for (_, datagram) in transmits(&mut seed, now) {
            let _ = joiner.handle_datagram(now, &datagram);
        }
    }
    let expected = format!(
        "seed {} advertises {}, which does not answer",
        Net::addr(ALIAS),
        Net::addr(0)
    );
    assert!(log.text().contains(&expected), "{}", log.text());
}
