//! Tests of the sans-I/O `Node` in virtual time.

use std::error::Error;
use std::fmt::Debug;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::Duration;

use foca_core_support::salted;
use foca_runtime::crypto::CheckedEnvelope;
use foca_runtime::error::{IdentityError, LeaveError, MetaError, SecretError, StartError};
use foca_runtime::io::{Clock, Instant};
use foca_runtime::limits::ADDRS_PER_NAME_MAX;
use foca_runtime::protocol::{Member, Node, Reject};
use foca_runtime::{Addresses, Config, NodeConfig, NodeId, PostcardCodec, QueryError, Status};
use foca_runtime_support::log::Log;

type PlainNode = Node<NodeId, PostcardCodec>;

fn addr(n: u16) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, 1], 7_000 + n))
}

fn node(n: u16, seeds: &[u16]) -> PlainNode {
    let config = NodeConfig::new(NodeId::new(addr(n), 1), PostcardCodec)
        .config(Config::simple())
        .random_seed(salted(u64::from(n)))
        .seeds(seeds.iter().map(|seed| addr(*seed)));
    Node::new(config, Instant::ZERO).expect("a valid configuration")
}

/// Handles expired timers and returns the datagrams to send.
fn serve(node: &mut PlainNode, now: Instant) -> Vec<(SocketAddr, Vec<u8>)> {
    node.handle_timeout(now);
    let mut out = [0; 1_500];
    let mut sent = Vec::new();
    while let Some((to, len)) = node.poll_transmit(now, &mut out) {
        sent.push((to, out[..len].to_vec()));
    }
    sent
}

fn destinations(node: &mut PlainNode, now: Instant) -> Vec<SocketAddr> {
    serve(node, now).into_iter().map(|(to, _)| to).collect()
}

#[test]
fn seeds_except_self_are_announced_to_at_once() {
    let mut first = node(0, &[0, 1, 2, 1]);
    assert_eq!(first.poll_timeout(), Some(Instant::ZERO));
    assert_eq!(destinations(&mut first, Instant::ZERO), [addr(1), addr(2)]);
    assert_eq!(destinations(&mut first, Instant::ZERO), []);
    let retry = first.poll_timeout().expect("another attempt");
    assert!(retry <= Instant::ZERO + Config::simple().lonely_retry_min);
    assert_eq!(destinations(&mut first, retry), [addr(1), addr(2)]);
}

#[test]
fn default_random_seed_differs_between_nodes() {
    let announcement = |config: NodeConfig| {
        let config = config.seeds([addr(1)]);
        let mut node = Node::new(config, Instant::ZERO).expect("a valid configuration");
        serve(&mut node, Instant::ZERO)
    };
    let config = || NodeConfig::new(NodeId::new(addr(0), 1), PostcardCodec);
    // Each announce carries a random nonce.
    assert_ne!(announcement(config()), announcement(config()));
    let repeated = || announcement(config().random_seed(salted(1)));
    assert_eq!(repeated(), repeated());
}

#[test]
fn saved_members_do_not_delay_first_announcement() {
    let remembered = || Member::alive(NodeId::new(addr(5), 1));
    let config = NodeConfig::new(NodeId::new(addr(0), 1), PostcardCodec)
        .seeds([addr(1)])
        .saved([remembered()]);
    let mut first: PlainNode = Node::new(config, Instant::ZERO).expect("a valid configuration");
    assert_eq!(first.all_members().collect::<Vec<_>>(), [&remembered()]);
    assert!(destinations(&mut first, Instant::ZERO).contains(&addr(1)));
}

#[test]
fn early_datagram_keeps_first_announcement() {
    let config = NodeConfig::new(NodeId::new(addr(0), 1), PostcardCodec)
        .seeds([addr(1)])
        .saved([Member::alive(NodeId::new(addr(5), 1))]);
    let mut first: PlainNode = Node::new(config, Instant::ZERO).expect("a valid configuration");
    let junk = first.handle_datagram(Instant::ZERO, b"x");
    assert_eq!(junk, Err(Reject::TooShort));
    assert!(destinations(&mut first, Instant::ZERO).contains(&addr(1)));
}

#[test]
fn node_without_seeds_sends_nothing() {
    let mut first = node(0, &[]);
    let mut now = Instant::ZERO;
    while let Some(due) = first.poll_timeout()
        && due < Instant::ZERO + Duration::from_secs(600)
    {
        now = now.max(due);
        assert_eq!(destinations(&mut first, now), []);
    }
}

#[test]
fn joined_nodes_stop_announcing_to_seeds() {
    // Slow down probing, so that little but seed retries is due during the test.
    let slow = Config::simple().with(|settings| {
        settings.probe_period = Duration::from_secs(3_600);
        settings.probe_rtt = Duration::from_secs(1_800);
    });
    let slow = slow.expect("valid settings");
    let mut nodes = [node(0, &[]), node(1, &[0, 2])];
    let mut now = Instant::ZERO;
    for node in &mut nodes {
        node.set_config(now, slow.clone()).expect("valid settings");
    }
    let exchange = |nodes: &mut [PlainNode; 2], now: Instant| {
        let mut dead_seed_attempts = 0;
        for from in [1, 0, 1] {
            for (to, datagram) in serve(&mut nodes[from], now) {
                if to == addr(2) {
                    dead_seed_attempts += 1;
                    continue;
                }
                assert_eq!(to, addr(1 - from as u16));
                let accepted = nodes[1 - from].handle_datagram(now, &datagram);
                assert_eq!(accepted, Ok(()));
            }
        }
        dead_seed_attempts
    };
    for _ in 0..8 {
        exchange(&mut nodes, now);
        now = now + Duration::from_millis(1);
    }
    let status = nodes.each_ref().map(|node| node.status());
    assert_eq!(status, [Status::Joined; 2]);
    let known = nodes[1].member(&addr(0)).map(|member| member.id);
    assert_eq!(known, Some(NodeId::new(addr(0), 1)));

    // After its backoff the dead seed is retried at least once a minute. The active seed is not
    // retried.
    for _ in 0..64 {
        now = now + Duration::from_secs(1);
        exchange(&mut nodes, now);
    }
    // The first probe comes at a random time in its period, and costs each node one datagram.
    let sent_without_probes = |nodes: &[PlainNode; 2]| {
        let stats = nodes.each_ref().map(|node| node.stats());
        let probes = stats[0].probes_started + stats[1].probes_started;
        stats.map(|stats| stats.datagrams_sent - probes)
    };
    let sent_before = sent_without_probes(&nodes);
    let mut dead_seed_attempts = 0;
    for _ in 0..600 {
        now = now + Duration::from_secs(1);
        dead_seed_attempts += exchange(&mut nodes, now);
    }
    assert!(
        (10..=20).contains(&dead_seed_attempts),
        "{dead_seed_attempts} attempts in ten minutes"
    );
    let sent_after = sent_without_probes(&nodes);
    assert_eq!(
        sent_after,
        [sent_before[0], sent_before[1] + dead_seed_attempts]
    );
}

#[test]
fn junk_is_rejected_with_its_reason() {
    let mut first = node(0, &[]);
    assert_eq!(
        first.handle_datagram(Instant::ZERO, b""),
        Err(Reject::TooShort)
    );
    assert_eq!(first.stats().datagrams_rejected.total(), 1);
}

#[test]
fn unreachable_identity_is_rejected() {
    let nowhere: SocketAddr = "0.0.0.0:7000".parse().expect("an address");
    let config = NodeConfig::new(NodeId::new(nowhere, 1), PostcardCodec);
    let error = Node::new(config, Instant::ZERO).err();
    assert_eq!(error, Some(StartError::Unreachable(nowhere)));
}

#[test]
fn names_keep_addresses_until_replaced() {
    let config = NodeConfig::new(NodeId::new(addr(0), 1), PostcardCodec)
        .config(Config::simple())
        .seed_names(["cache:7946"]);
    let mut node = Node::new(config, Instant::ZERO).expect("a valid configuration");
    assert_eq!(destinations(&mut node, Instant::ZERO), []);
    assert_eq!(node.poll_lookup(), Some(vec!["cache:7946".to_owned()]));

    let elsewhere = "[::1]:7946".parse().expect("an address");
    let many = (1..=ADDRS_PER_NAME_MAX as u16 + 3).map(addr);
    let found = [elsewhere].into_iter().chain(many).collect();
    assert_eq!(
        node.handle_lookup(Instant::ZERO, "cache:7946", Ok(found)),
        3
    );
    let first = destinations(&mut node, Instant::ZERO);
    assert!(
        first.contains(&addr(1)) && !first.contains(&elsewhere),
        "{first:?}"
    );

    for useless in [Ok(vec![elsewhere]), Err(ErrorKind::NotFound.into())] {
        assert_eq!(node.handle_lookup(Instant::ZERO, "cache:7946", useless), 0);
    }
    let due = node.poll_timeout().expect("it is alone");
    assert!(!destinations(&mut node, due).is_empty());
}

/// Returns what a node logs when it is created.
fn logged(config: NodeConfig) -> String {
    let log = Log::begin();
    Node::new(config, Instant::ZERO).expect("a valid configuration");
    log.text()
}

#[test]
fn cluster_name_and_envelope_exclude_each_other() {
    let config = || NodeConfig::new(NodeId::new(addr(0), 1), PostcardCodec);
    let envelope = CheckedEnvelope::default;
    for config in [
        config().envelope(envelope()).cluster("shop"),
        config().cluster("shop").envelope(envelope()),
    ] {
        let error = Node::new(config, Instant::ZERO).err();
        assert!(matches!(error, Some(StartError::ClusterAndEnvelope)));
    }
    assert!(!logged(config().envelope(envelope())).contains("WARN"));
}

#[test]
fn cluster_name_without_effect_is_logged() {
    let warns = |config: Config| {
        let node = NodeConfig::new(NodeId::new(addr(0), 1), PostcardCodec);
        logged(node.cluster("shop").config(config)).contains("is in use")
    };
    assert!(warns(Config::lan().foca2()));
    assert!(!warns(Config::lan()));
    assert!(!warns(
        Config::lan().migration_step(foca_core::MigrationStep::AcceptBoth)
    ));
}

#[test]
fn cluster_name_that_looks_like_another_is_logged() {
    let warns = |name: &str| {
        let config = NodeConfig::new(NodeId::new(addr(0), 1), PostcardCodec).cluster(name);
        logged(config).contains(&format!("the cluster name {name:?} has"))
    };
    for name in [
        "prod\r",
        "prod\n",
        "prod ",
        " prod",
        "pr\tod",
        "\u{feff}prod",
        "eu\u{a0}west",
    ] {
        assert!(warns(name), "{name:?}");
    }
    for name in [
        "prod",
        "eu west",
        "m\u{fc}nchen",
        "\u{645}\u{6cc}\u{200c}\u{631}",
    ] {
        assert!(!warns(name), "{name:?}");
    }
}

/// Rule: PROBE-18
#[test]
fn direct_responses_count_although_round_trips_are_not_taken() {
    for (blocked_seconds, warnings) in [(8, 0), (16, 2)] {
        let log = Log::begin();
        let mut nodes = [0, 1, 2].map(|n| node(n, &[0]));
        for tenths in 0..3_000 {
            let now = Instant::from_micros(tenths * 100_000);
            let is_blocked = tenths > 300 && tenths / 10 % 16 < blocked_seconds;
            for from in [0, 1, 2].repeat(4) {
                for (to, datagram) in serve(&mut nodes[from], now) {
                    let to = usize::from(to.port() - addr(0).port());
                    if !is_blocked || (from, to) != (1, 2) {
                        assert_eq!(nodes[to].handle_datagram(now, &datagram), Ok(()));
                    }
                }
            }
        }
        assert_eq!(log.text().matches("only through relays").count(), warnings);
    }
}

#[test]
fn source_of_a_datagram_is_checked_only_if_it_is_authenticated() {
    let (_, announce) = serve(&mut node(1, &[0]), Instant::ZERO).remove(0);
    let (mut receiver, now) = (node(0, &[]), Instant::ZERO);
    let results = [
        receiver.handle_authenticated_datagram(now, addr(2), &announce),
        receiver.handle_authenticated_datagram(now, addr(1), &announce),
        receiver.handle_datagram_from(now, addr(2), &announce),
    ];
    assert_eq!(results, [Err(Reject::WrongSender), Ok(()), Ok(())]);

    let log = Log::begin();
    let result = node(0, &[]).handle_datagram_from(now, addr(3), b"x");
    assert_eq!(result, Err(Reject::TooShort));
    assert!(log.text().contains("from 10.0.0.1:7003"), "{}", log.text());
}

#[test]
fn typed_metadata_is_set_unless_it_is_too_long() {
    let mut node = node(0, &[]);
    assert_eq!(node.set_meta(Instant::ZERO, "db1"), Ok(()));
    let too_long = "x".repeat(100_000);
    assert_eq!(
        node.set_meta(Instant::ZERO, &too_long),
        Err(MetaError::TooLong)
    );
    let value = node.meta_bytes(&node.identity().socket_addr());
    assert!(value.expect("a value").ends_with(b"db1"));
}

#[test]
fn debug_shows_addresses_but_no_secret() {
    let id = NodeId::new(addr(0), 1);
    let key = "7".repeat(32) + &"0123456789abcdef".repeat(2);
    let config = || {
        NodeConfig::new(id, PostcardCodec)
            .seeds([addr(1)])
            .secret(&*key)
    };
    let addresses = Addresses::new().seeds(["10.0.0.1:7001"]).expect("a seed");
    let node = Node::new(config(), Instant::ZERO).expect("a valid configuration");
    let now = Instant::from_micros(7);
    let objects: [(&dyn Debug, String); 5] = [
        (&config(), format!("NodeConfig {{ identity: {id:?}, ")),
        (&config(), "seeds: [10.0.0.1:7001]".to_owned()),
        (&addresses, "10.0.0.1:7001".to_owned()),
        (
            &node,
            format!("Node {{ identity: {id:?}, status: Alone, .. }}"),
        ),
        (&Clock::new(move || now), format!("Clock({now:?})")),
    ];
    for (object, expected) in objects {
        let text = format!("{object:?}");
        assert!(text.contains(&expected) && !text.contains(&key), "{text}");
    }
}

/// `main` prints the error that it returns with `Debug`.
#[test]
fn errors_explain_themselves_with_display_and_debug() {
    let start = |change: fn(NodeConfig) -> NodeConfig<_, _>| {
        let config = change(NodeConfig::new(NodeId::new(addr(0), 1), PostcardCodec));
        Node::new(config, Instant::ZERO).expect_err("an invalid configuration")
    };
    let family = StartError::Family {
        addr: addr(0),
        bound: "[::1]:7000".parse().expect("an address"),
    };
    let failed = QueryError::Failed {
        code: 3,
        text: b"no\x1b[2J disk\n".to_vec(),
    };
    let twice =
        |config: NodeConfig<_, _>| config.secret(format!("{0}\n{0}", "0123456789abcdef".repeat(4)));
    let errors: [(&dyn Error, &str); 19] = [
        (
            &start(|config| config.events_max(0)),
            "events_max must be at least 1",
        ),
        (
            &start(|config| config.seed_period(Duration::ZERO)),
            "seed_period must not be zero",
        ),
        (
            &start(|config| config.secret("short")),
            "line 1 is not a key",
        ),
        (&start(twice), "two lines have the same secret"),
        (
            &start(|config| config.name("x".repeat(100_000))),
            &MetaError::TooLong.to_string(),
        ),
        (
            &family,
            "bound to [::1]:7000 does not receive what is sent to 10.0.0.1:7000",
        ),
        (
            &StartError::Unreachable(addr(0)),
            "cannot send to 10.0.0.1:7000",
        ),
        (&StartError::Randomness, "random source failed"),
        (&StartError::NoSecret, "`foca-agent secret secret.txt`"),
        (&SecretError::Missing, "only be set with a secret"),
        (&SecretError::Envelope, "custom envelope"),
        (&SecretError::Randomness, "random source failed"),
        (&StartError::ClusterAndEnvelope, "remove one"),
        (&IdentityError::DoesNotFit, "raise datagram_bytes_max"),
        (&LeaveError::NotSent, "could not be sent to any peer"),
        (&failed, r"failed with code 3: no\u{1b}[2J disk"),
        (&QueryError::Busy, "may have been handled"),
        (&QueryError::Stopped, "may have been sent"),
        (&QueryError::NeedsNative, "require Wire::Native"),
    ];
    for (error, expected) in errors {
        assert!(error.to_string().contains(expected), "{error}");
        assert_eq!(format!("{error:?}"), error.to_string());
    }
}
