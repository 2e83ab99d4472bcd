//! `foca-agent keys`: a check of which encryption keys members accept and use.
//!
//! A member responds to any `Announce` that it can decrypt, even from an unverified sender, and
//! keeps no state about that sender. The command therefore tests each key by sending an `Announce`
//! encrypted with it, from an address that is not in the cluster.

use std::collections::BTreeSet;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use foca_agent_api::address;
use foca_agent_api::keys::{cluster_tag, key_name};
use foca_agent_api::secret_source::Source;
use foca_agent_os::error::Failure;
use foca_agent_os::stdout::put;
use foca_agent_os::thread::unblock;
use foca_runtime_tokio::crypto::{ClusterTag, KeyId, Plaintext, SealedEnvelope, SealingKey};
use foca_runtime_tokio::io::Instant;
use foca_runtime_tokio::protocol::{Node, Reject};
use foca_runtime_tokio::{NodeConfig, NodeId, PostcardCodec, Transports};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, UdpSocket};
use tokio::spawn;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tracing::subscriber::{NoSubscriber, with_default};

use crate::key_options::KeysOptions;

/// Number of datagrams in each of a key's two turns. If 20 % of all datagrams are lost, an attempt
/// fails with a chance of 0.36, and all 24 fail in less than one of a billion checks.
const UDP_ATTEMPTS: u32 = 12;
/// Time between two datagrams. A later response still counts, until its socket is closed.
const UDP_INTERVAL: Duration = Duration::from_millis(125);
/// Number of connections in each turn, because a loaded member may evict a connection.
const TCP_ATTEMPTS: u32 = 3;
/// Number of dials for one connection. Together they outlast the 2 s that Windows takes to report a
/// refused connection.
const DIALS: u32 = 6;
/// Time between two connections, or two dials. The earlier ones continue.
const TCP_INTERVAL: Duration = Duration::from_millis(500);

/// Semaphore that limits how many members are checked concurrently, because each check needs
/// sockets.
static PERMITS: Semaphore = Semaphore::const_new(32);

/// Size of the receive buffer for a member's response.
const RECV_BUFFER_BYTES: usize = 2_048;

/// The key that a datagram is encrypted with, if any.
#[derive(Clone, Copy, Eq, Ord, PartialEq, PartialOrd)]
struct Sealing(Option<KeyId>);

impl Sealing {
    const PLAINTEXT: Self = Self(None);

    fn with(key: &SealingKey) -> Self {
        Self(Some(key.id()))
    }
}

/// The keys to test, and the settings of the members.
struct Prober {
    keys: Vec<SealingKey>,
    cluster: ClusterTag,
    transports: Transports,
}

/// Prints the keys that each member accepts and uses. Succeeds only if every member accepts all
/// configured keys, and encrypts with no key other than the first.
pub async fn keys(options: &KeysOptions) -> Result<(), Failure> {
    let source = Source::find(options.secret_file.as_deref());
    let source = source.ok_or_else(|| Failure::Secret("--secret-file is missing".to_owned()))?;
    let cluster = cluster_tag(options.cluster.as_deref());
    let prober = Arc::new(Prober {
        keys: source.keys(cluster)?,
        cluster,
        transports: options.transport,
    });
    let members = options
        .members
        .iter()
        .map(|text| address::seed("ADDR", text));
    let members: Vec<_> = members.collect::<Result<_, _>>()?;

    let tasks = members
        .iter()
        .map(|member| spawn(check_host(member.to_string(), Arc::clone(&prober))));
    // Spawn all checks before awaiting the first.
    let tasks: Vec<_> = tasks.collect();
    let mut incomplete = 0;
    let mut lines = 0;
    for task in tasks {
        for report in task.await.map_err(runtime_failure)? {
            lines += 1;
            incomplete += usize::from(!report.is_ready(&prober.keys));
            put(&format!("{report}\n"))?;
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
async fn check_host(member: String, prober: Arc<Prober>) -> Vec<KeyReport> {
    let addrs = match resolve(&member).await {
        Ok(addrs) => addrs,
        Err(error) => return vec![KeyReport::empty(member, Some(error))],
    };
    let tasks = addrs.into_iter().map(|addr| {
        let check = KeyReport::check(member.clone(), addr, Arc::clone(&prober));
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
    if let Ok(addr) = member.parse() {
        return Ok(BTreeSet::from([addr]));
    }
    let name = member.to_owned();
    let addrs = BTreeSet::from_iter(unblock(move || name.to_socket_addrs()).await??);
    if addrs.is_empty() {
        return Err(io::Error::other("the host name resolves to no address"));
    }
    Ok(addrs)
}

/// The keys that one member was found to accept and use.
struct KeyReport {
    member: String,
    accepts: Vec<Sealing>,
    seals: BTreeSet<Sealing>,
    problem: Option<io::Error>,
    tried_tcp: bool,
}

impl KeyReport {
    const fn empty(member: String, problem: Option<io::Error>) -> Self {
        Self {
            member,
            accepts: Vec::new(),
            seals: BTreeSet::new(),
            problem,
            tried_tcp: false,
        }
    }

    async fn check(member: String, addr: SocketAddr, prober: Arc<Prober>) -> Self {
        let _permit = PERMITS.acquire().await;
        let mut report = Self::empty(member, None);
        report.tried_tcp = prober.transports != Transports::Udp;

        // Each key gets two turns. They do not overlap, and the second round runs backwards, because
        // behind a rate limit the datagrams of one key displace those of the next.
        let keys = prober.keys.iter().map(Sealing::with);
        let mut sealings: Vec<Sealing> = keys.chain([Sealing::PLAINTEXT]).collect();
        for &sealing in sealings.iter().chain(sealings.iter().rev()) {
            // Try plaintext only as a last resort, because members with a secret log the attempt.
            let is_needless = sealing == Sealing::PLAINTEXT && !report.accepts.is_empty();
            if is_needless || report.accepts.contains(&sealing) {
                continue;
            }
            match probe_key(addr, sealing, &prober).await {
                Ok(None) => {}
                Ok(Some(sealed_with)) => {
                    report.accepts.push(sealing);
                    report.seals.insert(sealed_with);
                }
                Err(error) => {
                    report.problem = Some(error);
                    break;
                }
            }
        }

        // List the keys in the order of the file.
        sealings.retain(|sealing| report.accepts.contains(sealing));
        report.accepts = sealings;
        report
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
        let first = keys.first().map(Sealing::with);
        keys.iter()
            .all(|key| self.accepts.contains(&Sealing::with(key)))
            && self
                .seals
                .iter()
                .all(|sealing| *sealing == Sealing::PLAINTEXT || Some(*sealing) == first)
    }
}

/// Tests whether the member at `target` accepts one key, by sending it an `Announce` encrypted with
/// that key. Returns the key that its response is encrypted with, or `None` if it does not respond.
async fn probe_key(
    target: SocketAddr,
    sealing: Sealing,
    prober: &Prober,
) -> io::Result<Option<Sealing>> {
    let new_envelope = || envelope(sealing, prober);
    let transports = prober.transports;
    // A member responds only on its first transport, which may be either during a switch.
    let order: &[Transports] = if transports == Transports::UdpTcp {
        &[Transports::Udp, Transports::Tcp]
    } else if transports == Transports::TcpUdp {
        &[Transports::Tcp, Transports::Udp]
    } else {
        &[transports]
    };
    let mut errors = Vec::new();
    for transport in order {
        let outcome = if *transport == Transports::Tcp {
            probe_over_tcp(target, new_envelope).await
        } else {
            probe_over_udp(target, new_envelope).await
        };
        match outcome {
            Ok(Some(sealed_with)) => return Ok(Some(sealed_with)),
            Ok(None) => {}
            Err(error) => errors.push(error),
        }
    }
    // If any transport was silent, a member may be listening there.
    if errors.len() == order.len() {
        Err(errors.swap_remove(0))
    } else {
        Ok(None)
    }
}

async fn probe_over_udp(
    target: SocketAddr,
    new_envelope: impl Fn() -> io::Result<SealedEnvelope>,
) -> io::Result<Option<Sealing>> {
    // A connected socket selects the local address and reports ICMP port unreachable.
    let connected = UdpSocket::bind((address::wildcard(target), 0)).await?;
    connected.connect(target).await?;
    let mut any_port = connected.local_addr()?;
    any_port.set_port(0);
    let channel = Channel::Connected(connected);
    let attempts = UDP_ATTEMPTS / 3;
    if let Some(response) = exchange(channel, attempts, target, new_envelope()?).await? {
        return Ok(Some(response));
    }
    // This socket also receives a response sent from another address of the member.
    let channel = Channel::Unconnected(UdpSocket::bind(any_port).await?);
    exchange(channel, UDP_ATTEMPTS - attempts, target, new_envelope()?).await
}

/// Announces the source address of the connection. The member then responds on that connection, and
/// does not have to dial this host, which a firewall may forbid.
///
/// Each attempt needs a new connection, because a member responds only to the first datagram on it.
/// Earlier connections stay open, so that a slow response still counts.
async fn probe_over_tcp(
    target: SocketAddr,
    new_envelope: impl Fn() -> io::Result<SealedEnvelope>,
) -> io::Result<Option<Sealing>> {
    let mut exchanges = JoinSet::new();
    for _ in 0..TCP_ATTEMPTS {
        let channel = Channel::Tcp(connect(target).await?);
        exchanges.spawn(exchange(channel, 1, target, new_envelope()?));
        let first_response = async {
            while let Some(outcome) = exchanges.join_next().await {
                // An error, such as a reset connection, costs only that attempt.
                if let Ok(Ok(Some(sealed_with))) = outcome {
                    return Some(sealed_with);
                }
            }
            None
        };
        if let Ok(Some(sealed_with)) = timeout(TCP_INTERVAL, first_response).await {
            return Ok(Some(sealed_with));
        }
    }
    Ok(None)
}

/// Connects to `target`. It dials repeatedly, because the kernel retransmits a lost SYN only after
/// a second, and then ever more slowly.
async fn connect(target: SocketAddr) -> io::Result<TcpStream> {
    let mut dials = JoinSet::new();
    for _ in 0..DIALS {
        dials.spawn(TcpStream::connect(target));
        if let Ok(Some(outcome)) = timeout(TCP_INTERVAL, dials.join_next()).await {
            return outcome?;
        }
    }
    // This must not say "no answer", which means that the member rejects the keys.
    let problem = "cannot connect: the TCP port is blocked, or the host is down";
    Err(io::Error::new(io::ErrorKind::TimedOut, problem))
}

/// The socket through which an `Announce` is sent to a member and its response is received.
enum Channel {
    Connected(UdpSocket),
    Unconnected(UdpSocket),
    Tcp(TcpStream),
}

impl Channel {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        match self {
            Self::Connected(socket) | Self::Unconnected(socket) => socket.local_addr(),
            Self::Tcp(stream) => stream.local_addr(),
        }
    }

    async fn send(&mut self, datagram: &[u8], to: SocketAddr) -> io::Result<()> {
        match self {
            Self::Connected(socket) => socket.send(datagram).await.map(|_| ()),
            Self::Unconnected(socket) => socket.send_to(datagram, to).await.map(|_| ()),
            Self::Tcp(stream) => {
                let len = u16::try_from(datagram.len()).map_err(io::Error::other)?;
                let frame = [&len.to_be_bytes(), datagram].concat();
                stream.write_all(&frame).await
            }
        }
    }

    /// Receives a datagram and returns its length, or `None` if none arrives. Over TCP, the caller
    /// limits the time.
    async fn recv(&mut self, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        match self {
            Self::Connected(socket) | Self::Unconnected(socket) => {
                let received = timeout(UDP_INTERVAL, socket.recv_from(buffer)).await;
                Ok(received.ok().transpose()?.map(|(len, _)| len))
            }
            Self::Tcp(stream) => Ok(read_frame(stream, buffer).await),
        }
    }
}

/// Reads one datagram and returns its length, or `None` if the peer closes the connection or
/// speaks another protocol.
async fn read_frame(stream: &mut TcpStream, buffer: &mut [u8]) -> Option<usize> {
    let len = usize::from(stream.read_u16().await.ok()?);
    stream.read_exact(buffer.get_mut(..len)?).await.ok()
}

/// Sends an `Announce` up to `attempts` times. Returns the key that the first response is encrypted
/// with, or `None` if no response arrives.
async fn exchange(
    mut channel: Channel,
    attempts: u32,
    target: SocketAddr,
    envelope: SealedEnvelope,
) -> io::Result<Option<Sealing>> {
    let id = NodeId::starting_now(channel.local_addr()?);
    let config = NodeConfig::new(id, PostcardCodec).envelope(envelope);
    let mut node = Node::new(config, Instant::ZERO)?;
    let mut buffer = [0; RECV_BUFFER_BYTES];
    for attempt in 0..attempts {
        let now = Instant::ZERO + UDP_INTERVAL * attempt;
        let announced = node.join(now, &target);
        announced.map_err(io::Error::other)?;
        if let Some((_, len)) = node.poll_transmit(now, &mut buffer) {
            channel.send(&buffer[..len], target).await?;
        }
        let Some(len) = channel.recv(&mut buffer).await? else {
            continue;
        };
        let response = &buffer[..len];
        // The response may be plaintext, or sealed with a key that is not configured here. The node
        // would warn about both.
        match with_default(NoSubscriber::new(), || node.handle_datagram(now, response)) {
            Ok(()) | Err(Reject::Unsealed | Reject::UnknownKey) => {
                return Ok(Some(Sealing(KeyId::of(response))));
            }
            Err(_) => {}
        }
    }
    Ok(None)
}

/// Builds the encryption layer for one test. It sends datagrams as `sealing` says, and decrypts
/// with any configured key.
fn envelope(sealing: Sealing, prober: &Prober) -> io::Result<SealedEnvelope> {
    let keys = &prober.keys;
    let mut random = [0; 12];
    getrandom::fill(&mut random)?;
    let first = keys.iter().filter(|key| Sealing::with(key) == sealing);
    let others = keys.iter().filter(|key| Sealing::with(key) != sealing);
    // The timestamp does not matter, because members also respond to a stale `Announce`.
    let envelope = SealedEnvelope::new(first.chain(others).cloned(), Instant::ZERO, 0, random);
    let envelope = envelope.map_err(io::Error::other)?;
    Ok(match sealing.0 {
        Some(_) => envelope,
        None => envelope.with_plaintext(Plaintext::Send, prober.cluster),
    })
}

impl fmt::Display for KeyReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}  ", self.member)?;
        match (&self.accepts[..], &self.problem) {
            ([], Some(error)) if error.kind() == io::ErrorKind::ConnectionRefused => {
                write!(
                    f,
                    "{error}: no member runs there, or it uses another --transport"
                )
            }
            ([], Some(error)) => write!(f, "{error}"),
            ([], None) => {
                f.write_str("no answer: another secret, another --cluster or --transport, ")?;
                f.write_str(if !self.tried_tcp {
                    "or out of reach"
                } else if cfg!(unix) {
                    "out of reach, or behind NAT or a proxy, where `foca-agent keys` without \
                     addresses works on a member's host"
                } else {
                    "out of reach, or behind NAT or a proxy"
                })
            }
            (accepts, problem) => {
                let accepts: Vec<String> = accepts.iter().map(|it| key_name(it.0)).collect();
                let seals: Vec<String> = self.seals.iter().map(|it| key_name(it.0)).collect();
                write!(
                    f,
                    "accepts {}, sends {}",
                    accepts.join(" "),
                    seals.join(" ")
                )?;
                match problem {
                    Some(error) => write!(f, "; the other keys are unknown: {error}"),
                    None => Ok(()),
                }
            }
        }
    }
}
