//! `foca-agent keys`: a check of which encryption keys members accept and use.
//!
//! A member responds to any `Announce` that it can decrypt, even from an unverified sender, and
//! keeps no state about that sender. The command therefore tests each key by sending an `Announce`
//! encrypted with it, from an address that is not in the cluster.

use std::collections::BTreeSet;
use std::fmt;
use std::future::poll_fn;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use foca_runtime_tokio::io::Io as _;
use foca_runtime_tokio::{
    ClusterTag, Instant, KeyId, Node, NodeConfig, NodeId, Plaintext, PostcardCodec, Reject,
    SealedEnvelope, SealingKey, TokioSockets, Transports, bind_transports,
};
use tokio::net::{UdpSocket, lookup_host};
use tokio::spawn;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use crate::Failure;
use crate::cli::args::KeysOptions;
use crate::daemon::address;
use crate::keyring::policy::cluster_tag;
use crate::keyring::source::Source;
use crate::util::stdout::put;

/// Number of times that each key is tried on a member, because datagrams can be lost.
const ATTEMPTS: u32 = 3;
/// Time to wait for a member's response after each attempt to test a key.
const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(500);

/// Semaphore that limits how many members are checked concurrently, because each check needs
/// sockets.
static PERMITS: Semaphore = Semaphore::const_new(32);

/// Size of the receive buffer for a member's response.
const RECV_BUFFER_BYTES: usize = 2_048;

/// Hint appended to the report of a member that did not respond, if the transport includes TCP. A
/// firewall can block the connection that carries the response.
const TCP_HINT: &str = "; or a firewall blocks its connection back to a random port of this host, \
    which `foca-agent keys` without addresses does not need";

/// The ID of the key that a datagram is encrypted with, or `None` for plaintext.
type SealedWith = Option<KeyId>;

/// Prints the keys that each member accepts and uses. Succeeds only if every member accepts all
/// configured keys, and encrypts with no key other than the first.
pub(crate) async fn keys(options: &KeysOptions) -> Result<(), Failure> {
    let source = Source::find(options.secret_file.as_deref());
    let source = source.ok_or_else(|| Failure::Secret("--secret-file is missing".to_owned()))?;
    let cluster = cluster_tag(options.cluster.as_deref());
    let keys = source.read(cluster)?.keys(cluster);
    let keys = Arc::new(keys.map_err(|error| Failure::Secret(error.to_string()))?);
    let members = options
        .members
        .iter()
        .map(|text| address::seed("ADDR", text));
    let members: Vec<_> = members.collect::<Result<_, _>>()?;

    let tasks = members.iter().map(|member| {
        let keys = Arc::clone(&keys);
        spawn(check_host(
            member.to_string(),
            keys,
            cluster,
            options.transport,
        ))
    });
    // Spawn all checks before awaiting the first.
    let tasks: Vec<_> = tasks.collect();
    let mut incomplete = 0;
    let mut lines = 0;
    for task in tasks {
        for report in task.await.map_err(runtime_failure)? {
            lines += 1;
            incomplete += usize::from(!report.is_ready(&keys));
            let is_silent = report.accepts.is_empty() && report.problem.is_none();
            let hint = match is_silent && options.transport != Transports::Udp {
                true => TCP_HINT,
                false => "",
            };
            put(&format!("{report}{hint}\n"))?;
        }
    }
    match incomplete {
        0 => Ok(()),
        _ => Err(runtime_failure(format!(
            "{incomplete} of {lines} members did not respond, lack a secret, or do not \
             encrypt with the first secret of {source}"
        ))),
    }
}

fn runtime_failure(problem: impl ToString) -> Failure {
    Failure::Running(problem.to_string())
}

/// Tests the keys at every address that a host name resolves to, because each address may be a
/// different member. Returns one report per member.
async fn check_host(
    member: String,
    keys: Arc<Vec<SealingKey>>,
    cluster: ClusterTag,
    transports: Transports,
) -> Vec<KeyReport> {
    let addrs = match resolve(&member).await {
        Ok(addrs) => addrs,
        Err(error) => return vec![KeyReport::empty(member, Some(error))],
    };
    let tasks = addrs.into_iter().map(|addr| {
        let check = KeyReport::check(member.clone(), addr, Arc::clone(&keys), cluster, transports);
        (addr, spawn(check))
    });
    let tasks: Vec<_> = tasks.collect();
    let mut reports = Vec::new();
    for (addr, task) in tasks {
        let report = task
            .await
            .unwrap_or_else(|error| KeyReport::empty(member.clone(), Some(error.into())));
        reports.push((addr, report));
    }
    if reports.iter().any(|(_, report)| !report.accepts.is_empty()) {
        reports.retain(|(addr, report)| !report.is_absent(*addr));
    }
    if reports.len() > 1 {
        for (addr, report) in &mut reports {
            report.member = format!("{member} at {addr}");
        }
    }
    reports.into_iter().map(|(_, report)| report).collect()
}

async fn resolve(member: &str) -> io::Result<BTreeSet<SocketAddr>> {
    let addrs: BTreeSet<SocketAddr> = lookup_host(member).await?.collect();
    if addrs.is_empty() {
        return Err(io::Error::other("the host name resolves to no address"));
    }
    Ok(addrs)
}

/// The keys that one member was found to accept and use.
struct KeyReport {
    member: String,
    accepts: Vec<SealedWith>,
    seals: BTreeSet<SealedWith>,
    problem: Option<io::Error>,
}

impl KeyReport {
    const fn empty(member: String, problem: Option<io::Error>) -> Self {
        Self {
            member,
            accepts: Vec::new(),
            seals: BTreeSet::new(),
            problem,
        }
    }

    async fn check(
        member: String,
        addr: SocketAddr,
        keys: Arc<Vec<SealingKey>>,
        cluster: ClusterTag,
        transports: Transports,
    ) -> Self {
        let _permit = PERMITS.acquire().await;
        let mut report = Self::empty(member, None);
        for key in keys.iter() {
            report
                .try_key(addr, Some(key.id()), &keys, cluster, transports)
                .await;
        }
        if report.accepts.is_empty() {
            // Try plaintext only as a last resort, because members with a secret log the attempt.
            report.try_key(addr, None, &keys, cluster, transports).await;
        }
        report
    }

    async fn try_key(
        &mut self,
        addr: SocketAddr,
        key_id: SealedWith,
        keys: &[SealingKey],
        cluster: ClusterTag,
        transports: Transports,
    ) {
        match probe_key(addr, key_id, keys, cluster, transports).await {
            Ok(None) => {}
            Ok(Some(sealed_with)) => {
                self.accepts.push(key_id);
                self.seals.insert(sealed_with);
            }
            Err(error) => self.problem = Some(error),
        }
    }

    /// Returns whether the OS reported that nothing listens at `addr`. For a loopback address, any
    /// error counts as such a report, because it means that this host lacks the address.
    fn is_absent(&self, addr: SocketAddr) -> bool {
        let is_unreachable = |error: &io::Error| error.kind() == io::ErrorKind::ConnectionRefused;
        let is_absent = |error| is_unreachable(error) || addr.ip().is_loopback();
        self.accepts.is_empty() && self.problem.as_ref().is_some_and(is_absent)
    }

    /// Returns whether the member accepts all `keys` and encrypts only with the first.
    fn is_ready(&self, keys: &[SealingKey]) -> bool {
        let first = keys.first().map(SealingKey::id);
        keys.iter()
            .all(|key| self.accepts.contains(&Some(key.id())))
            && self
                .seals
                .iter()
                .all(|key_id| key_id.is_none() || *key_id == first)
    }
}

/// Tests whether the member at `target` accepts one key, by sending it an `Announce` encrypted with
/// that key. Returns the key that its response is encrypted with, or `None` if it does not respond.
async fn probe_key(
    target: SocketAddr,
    key_id: SealedWith,
    keys: &[SealingKey],
    cluster: ClusterTag,
    transports: Transports,
) -> io::Result<Option<SealedWith>> {
    let any: SocketAddr = match target {
        SocketAddr::V4(_) => (Ipv4Addr::UNSPECIFIED, 0).into(),
        SocketAddr::V6(_) => (Ipv6Addr::UNSPECIFIED, 0).into(),
    };
    // A connected socket selects the local address and reports ICMP port unreachable.
    let connected = UdpSocket::bind(any).await?;
    connected.connect(target).await?;
    let own = connected.local_addr()?;
    let mut any_port = own;
    any_port.set_port(0);
    let mut attempts = ATTEMPTS;
    if transports == Transports::Udp {
        let envelope = envelope(key_id, keys, cluster)?;
        let channel = Channel::Connected(connected);
        if let Some(response) = exchange(channel, own, 1, target, envelope).await? {
            return Ok(Some(response));
        }
        attempts -= 1;
    }
    // These sockets also receive a response sent from another address of the member.
    let sockets = bind_transports(any_port, transports)?;
    let own = sockets.local_addr();
    let envelope = envelope(key_id, keys, cluster)?;
    exchange(
        Channel::Sockets(Box::new(sockets)),
        own,
        attempts,
        target,
        envelope,
    )
    .await
}

/// The sockets through which an `Announce` is sent to a member and its response is received.
enum Channel {
    Connected(UdpSocket),
    Sockets(Box<TokioSockets>),
}

impl Channel {
    async fn send(&mut self, datagram: &[u8], to: SocketAddr) -> io::Result<()> {
        match self {
            Self::Connected(socket) => socket.send(datagram).await.map(|_| ()),
            Self::Sockets(sockets) => poll_fn(|cx| sockets.poll_send(cx, datagram, to)).await,
        }
    }

    async fn recv(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Connected(socket) => socket.recv(buffer).await,
            Self::Sockets(sockets) => poll_fn(|cx| poll_response(sockets, cx, buffer)).await,
        }
    }
}

/// Polls for an incoming datagram, and returns its length. Fails with `ConnectionRefused` if
/// nothing listens at the destination of the request.
fn poll_response(
    sockets: &mut TokioSockets,
    cx: &mut Context<'_>,
    buffer: &mut [u8],
) -> Poll<io::Result<usize>> {
    loop {
        if let Poll::Ready((len, _)) = sockets.poll_recv(cx, buffer)? {
            return Poll::Ready(Ok(len));
        }
        if sockets.poll_refused(cx, buffer).is_ready() {
            return Poll::Ready(Err(io::ErrorKind::ConnectionRefused.into()));
        }
        let Some(deadline) = sockets.deadline() else {
            return Poll::Pending;
        };
        ready!(sockets.poll_sleep(cx, deadline));
        sockets.handle_deadline(cx);
    }
}

/// Sends an `Announce` up to `attempts` times. Returns the key that the first response is encrypted
/// with, or `None` if no response arrives.
async fn exchange(
    mut channel: Channel,
    own: SocketAddr,
    attempts: u32,
    target: SocketAddr,
    envelope: SealedEnvelope,
) -> io::Result<Option<SealedWith>> {
    let id = NodeId::starting_now(own);
    let config = NodeConfig::new(id, PostcardCodec).envelope(envelope);
    let mut node = Node::new(config, Instant::ZERO)?;
    let mut buffer = [0; RECV_BUFFER_BYTES];
    for attempt in 0..attempts {
        let now = Instant::ZERO + ATTEMPT_TIMEOUT * attempt;
        let announced = node.join(now, &target);
        announced.map_err(io::Error::other)?;
        if let Some((_, len)) = node.poll_transmit(now, &mut buffer) {
            channel.send(&buffer[..len], target).await?;
        }
        let Ok(received) = timeout(ATTEMPT_TIMEOUT, channel.recv(&mut buffer)).await else {
            continue;
        };
        let response = &buffer[..received?];
        // The response may be plaintext, or sealed with a key that is not configured here.
        match node.handle_datagram(now, response) {
            Ok(()) | Err(Reject::Unsealed | Reject::UnknownKey) => {
                return Ok(Some(KeyId::of(response)));
            }
            Err(_) => {}
        }
    }
    Ok(None)
}

/// Builds the encryption layer for one test. It encrypts datagrams with the key `key_id`, or sends
/// plaintext for `None`, and decrypts with any of `keys`.
fn envelope(
    key_id: SealedWith,
    keys: &[SealingKey],
    cluster: ClusterTag,
) -> io::Result<SealedEnvelope> {
    let mut random = [0; 12];
    getrandom::fill(&mut random)?;
    let first = keys.iter().filter(|key| Some(key.id()) == key_id);
    let others = keys.iter().filter(|key| Some(key.id()) != key_id);
    // The timestamp does not matter, because members also respond to a stale `Announce`.
    let envelope = SealedEnvelope::new(first.chain(others).cloned(), Instant::ZERO, 0, random);
    let envelope = envelope.map_err(io::Error::other)?;
    Ok(match key_id {
        Some(_) => envelope,
        None => envelope.with_plaintext(Plaintext::Send, cluster),
    })
}

impl fmt::Display for KeyReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = |key_id: &SealedWith| {
            key_id.map_or_else(|| "plaintext".to_owned(), |id| id.to_string())
        };
        write!(f, "{}  ", self.member)?;
        match (&self.accepts[..], &self.problem) {
            ([], Some(error)) if error.kind() == io::ErrorKind::ConnectionRefused => {
                write!(
                    f,
                    "{error}: no member runs there, or it uses another --transport"
                )
            }
            ([], Some(error)) => write!(f, "{error}"),
            ([], None) => f.write_str(
                "no answer: another secret, another --cluster or --transport, or out of reach",
            ),
            (accepts, _) => {
                let accepts: Vec<String> = accepts.iter().map(name).collect();
                let seals: Vec<String> = self.seals.iter().map(name).collect();
                write!(
                    f,
                    "accepts {}, sends {}",
                    accepts.join(" "),
                    seals.join(" ")
                )
            }
        }
    }
}
