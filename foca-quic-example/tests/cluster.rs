// SPDX-License-Identifier: CC0-1.0
//! Clusters over QUIC on the loopback interface.

use std::net::UdpSocket;
use std::time::Duration;

use foca_quic_example::{Directory, MemberId, PrivateKey, PublicKey, Quic};
use foca_runtime_tokio::{Handle, NodeConfig, PostcardCodec, State, View, spawn_transport};
use tokio::time::{sleep, timeout};

/// Shorter than quinn's idle timeout, so that no test passes by waiting for that.
const TIMEOUT: Duration = Duration::from_secs(20);

struct Host {
    key: PrivateKey,
    socket: UdpSocket,
}

impl Host {
    fn new() -> Self {
        let pkcs8 = PrivateKey::generate_pkcs8().expect("entropy");
        Self {
            key: PrivateKey::from_pkcs8(&pkcs8).expect("a valid key"),
            socket: UdpSocket::bind("127.0.0.1:0").expect("a free port"),
        }
    }

    fn public(&self) -> PublicKey {
        self.key.public()
    }

    fn start(&self, role: &str, peers: Directory, seed: &Self) -> Handle<MemberId> {
        let socket = self.socket.try_clone().expect("a descriptor");
        let quic = Quic::new(socket, self.key.clone(), peers).expect("an endpoint");
        let config = NodeConfig::new(MemberId::starting_now(self.public()), PostcardCodec)
            .seeds([seed.public()])
            .tags([("role", role)]);
        spawn_transport(quic, config)
            .expect("a valid configuration")
            .0
    }
}

fn directory<'a>(hosts: impl IntoIterator<Item = &'a Host>) -> Directory {
    let entry = |host: &Host| (host.public(), host.socket.local_addr().expect("an address"));
    hosts.into_iter().map(entry).collect()
}

async fn wait_until(
    node: &Handle<MemberId>,
    check: impl FnMut(&View<MemberId>) -> bool,
) -> View<MemberId> {
    let view = timeout(TIMEOUT, node.wait_until(check)).await;
    view.expect("in time").expect("a running node")
}

async fn wait_for_role(node: &Handle<MemberId>, host: &Host, role: &str) {
    let has_role = |view: &View<MemberId>| {
        view.get(&host.public())
            .is_some_and(|peer| peer.tag("role") == role)
    };
    wait_until(node, has_role).await;
}

async fn wait_for_rejection(node: &Handle<MemberId>) {
    let is_rejection = |line: &str| {
        let count = line.strip_prefix("foca_transport_connections_rejected_total ");
        count.is_some_and(|count| count != "0")
    };
    let rejection = async {
        while !node.prometheus().lines().any(is_rejection) {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(TIMEOUT, rejection)
        .await
        .expect("a failed handshake");
}

#[tokio::test]
async fn members_join_share_tags_and_leave_gracefully() {
    let hosts = [(); 3].map(|()| Host::new());
    let roles = ["web", "db", "cache"];
    let nodes = [0, 1, 2].map(|n| hosts[n].start(roles[n], directory(&hosts), &hosts[0]));
    for node in &nodes {
        for (host, role) in hosts.iter().zip(roles) {
            wait_for_role(node, host, role).await;
        }
    }

    nodes[2]
        .leave_gracefully(TIMEOUT)
        .await
        .expect("a graceful leave");
    for node in &nodes[..2] {
        wait_until(node, |view| view.len() == 2).await;
        let departed = node.member(hosts[2].public()).expect("a tombstone");
        assert_eq!(departed.state, State::Left);
    }
}

#[tokio::test]
async fn untrusted_key_is_not_admitted() {
    let [seed, trusted, untrusted] = [(); 3].map(|()| Host::new());
    let node = seed.start("seed", directory([&seed, &trusted]), &seed);
    let outsider = untrusted.start("web", directory([&seed, &untrusted]), &seed);
    wait_for_rejection(&node).await;
    assert_eq!(node.driver_stats().datagrams_received, 0);

    let member = trusted.start("web", directory([&seed, &trusted]), &seed);
    wait_for_role(&node, &trusted, "web").await;
    assert_eq!(
        Vec::from_iter(node.all_members().iter().map(|peer| peer.id)),
        [member.identity()]
    );
    assert_eq!(outsider.members_count(), 0);
}

#[tokio::test]
async fn other_key_at_the_dial_address_receives_nothing() {
    let [dialler, expected, other] = [(); 3].map(|()| Host::new());
    let mut peers = directory([&dialler, &other]);
    peers.insert(expected.public(), peers[&other.public()]);
    let listener = other.start("db", peers.clone(), &other);
    let _node = dialler.start("web", peers, &expected);
    wait_for_rejection(&listener).await;
    assert_eq!(listener.driver_stats().datagrams_received, 0);
}

#[tokio::test]
async fn crashed_member_rejoins_before_its_connections_time_out() {
    let [seed, host] = [(); 2].map(|()| Host::new());
    let peers = directory([&seed, &host]);
    let node = seed.start("seed", peers.clone(), &seed);
    let observer = node.clone();
    // Dropping a runtime closes no connection, as in a crash.
    let restart = move || {
        for role in ["before", "after"] {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build();
            runtime.expect("a runtime").block_on(async {
                let member = host.start(role, peers.clone(), &seed);
                wait_for_role(&member, &seed, "seed").await;
                wait_for_role(&observer, &host, role).await;
            });
        }
    };
    tokio::task::spawn_blocking(restart)
        .await
        .expect("a rejoin");
    assert_eq!(node.members_count(), 1);
}
