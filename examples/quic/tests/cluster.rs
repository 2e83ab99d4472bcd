// SPDX-License-Identifier: CC0-1.0
//! Clusters over QUIC on the loopback interface.

mod conformance;

use std::net::UdpSocket;
use std::time::Duration;

use foca_quic_example::{Credentials, Directory, MemberId, PublicKey, Quic};
use foca_runtime_tokio::{
    Handle, Identity as _, NodeConfig, PostcardCodec, State, View, spawn_transport,
};
use quinn::Endpoint;
use rcgen::{CertificateParams, DnType, Issuer, KeyPair};
use tokio::time::{sleep, timeout};

/// Shorter than quinn's idle timeout, so that no test passes by waiting for that.
const TIMEOUT: Duration = Duration::from_secs(20);

struct Host {
    credentials: Credentials,
    socket: UdpSocket,
}

impl Host {
    fn new() -> Self {
        Self {
            credentials: Credentials::generate().expect("entropy"),
            socket: UdpSocket::bind("127.0.0.1:0").expect("a free port"),
        }
    }

    fn public(&self) -> PublicKey {
        PublicKey::from_certificate(&self.credentials.certificate).expect("a certificate")
    }

    fn open(&self, peers: Directory) -> Quic {
        let socket = self.socket.try_clone().expect("a descriptor");
        Quic::new(socket, &self.credentials, peers).expect("an endpoint")
    }

    fn start(&self, role: &str, peers: Directory, seed: &Self) -> Handle<MemberId> {
        self.start_on(self.open(peers), role, seed)
    }

    fn start_on(&self, quic: Quic, role: &str, seed: &Self) -> Handle<MemberId> {
        let config = NodeConfig::new(MemberId::starting_now(self.public()), PostcardCodec)
            .seeds([seed.public()])
            .tags([("role", role)]);
        spawn_transport(quic, config)
            .expect("a valid configuration")
            .0
    }

    /// Starts a seed, and returns it with its endpoint.
    fn listen(&self, peers: Directory) -> (Handle<MemberId>, Endpoint) {
        let quic = self.open(peers);
        let endpoint = quic.endpoint.clone();
        (self.start_on(quic, "seed", self), endpoint)
    }
}

fn directory<'a>(hosts: impl IntoIterator<Item = &'a Host>) -> Directory {
    let entry = |host: &Host| {
        let addr = host.socket.local_addr().expect("an address");
        (host.credentials.certificate.clone(), addr)
    };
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

/// Waits for a second handshake, which the only dialler starts if its first connection failed.
async fn wait_for_rejection(listener: &Endpoint) {
    let rejection = async {
        while listener.stats().accepted_handshakes < 2 {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(TIMEOUT, rejection)
        .await
        .expect("a failed handshake");
}

#[test]
fn member_outranks_a_predecessor_whose_clock_was_an_hour_ahead() {
    let id = MemberId::starting_now(PublicKey([0; 32]));
    let remembered = id.generation() + 3_600_000;
    let next = id.outrank(remembered).expect("an identity");
    assert_eq!(next.generation(), remembered + 1);
}

#[test]
fn certificate_with_another_key_type_is_not_an_address() {
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("entropy");
    let certificate = CertificateParams::default().self_signed(&key);
    let address = PublicKey::from_certificate(certificate.expect("a certificate").der());
    assert_eq!(
        address.expect_err("P-256").to_string(),
        "not an Ed25519 key"
    );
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
    let (node, endpoint) = seed.listen(directory([&seed, &trusted]));
    let outsider = untrusted.start("web", directory([&seed, &untrusted]), &seed);
    wait_for_rejection(&endpoint).await;
    assert_eq!(node.driver_stats().datagrams_received, 0);

    let member = trusted.start("web", directory([&seed, &trusted]), &seed);
    wait_for_role(&node, &trusted, "web").await;
    let peers: Vec<_> = node.all_members().iter().map(|peer| peer.id).collect();
    assert_eq!(peers, [member.identity()]);
    assert_eq!(outsider.members().len(), 0);
}

#[tokio::test]
async fn key_that_a_member_has_signed_is_not_admitted() {
    let [seed, member, mut guest] = [(); 3].map(|()| Host::new());
    let key_pair = |host: &Host| KeyPair::try_from(&host.credentials.key).expect("a key");
    let mut params = CertificateParams::default();
    let subject = member.public().to_string();
    params.distinguished_name.push(DnType::CommonName, subject);
    let issuer = Issuer::new(params, key_pair(&member));
    let signed = CertificateParams::default().signed_by(&key_pair(&guest), &issuer);
    guest.credentials.certificate = signed.expect("a certificate").into();

    let (node, endpoint) = seed.listen(directory([&seed, &member]));
    let _guest = guest.start("web", directory([&seed]), &seed);
    wait_for_rejection(&endpoint).await;
    assert_eq!(node.driver_stats().datagrams_received, 0);
}

#[tokio::test]
async fn other_key_at_the_dial_address_receives_nothing() {
    let [dialler, expected, other] = [(); 3].map(|()| Host::new());
    let mut peers = directory([&dialler, &other]);
    let other_addr = other.socket.local_addr().expect("an address");
    peers.push((expected.credentials.certificate.clone(), other_addr));
    let (listener, endpoint) = other.listen(peers.clone());
    let _node = dialler.start("web", peers, &expected);
    wait_for_rejection(&endpoint).await;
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
    assert_eq!(node.members().len(), 1);
}
