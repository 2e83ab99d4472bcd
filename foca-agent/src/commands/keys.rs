//! `foca-agent keys`: a check of which encryption keys members accept and use.
//!
//! A member responds to an `Announce` from an unverified sender if it can decrypt it, and keeps no
//! state about the sender. Each key is therefore tried in a separate datagram, sent from an address
//! that is not in the cluster.

use std::collections::BTreeSet;
use std::fmt;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use foca_runtime_tokio::{
    ClusterTag, Instant, KeyId, Node, NodeConfig, NodeId, Plaintext, PostcardCodec, Reject,
    SealedEnvelope, SealingKey,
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

/// Number of attempts per key, because datagrams can be lost.
const ATTEMPTS: u32 = 3;
const PATIENCE: Duration = Duration::from_millis(500);

/// Limits how many members are checked concurrently, because each check needs sockets.
static TURNS: Semaphore = Semaphore::const_new(32);

/// Size of the receive buffer for a member's response.
const ANSWER_BYTES_MAX: usize = 2_048;

/// The key that a datagram is sealed with, or `None` for plaintext.
type Under = Option<KeyId>;

/// Prints the keys that each member accepts and uses. Fails unless every member accepts all
/// configured keys and seals with none but the first.
pub(crate) async fn keys(options: &KeysOptions) -> Result<(), Failure> {
    let source = Source::find(options.secret_file.as_deref());
    let source = source.ok_or_else(|| Failure::Secret("--secret-file is missing".to_owned()))?;
    let cluster = cluster_tag(options.cluster.as_deref());
    let keys = source.read(cluster)?.keys(cluster);
    let keys = Arc::new(keys.map_err(|error| Failure::Secret(error.to_string()))?);
    for member in &options.members {
        address::seed("ADDR", member)?;
    }

    let asked = options.members.iter().map(|member| {
        let keys = Arc::clone(&keys);
        spawn(ask_member(member.clone(), keys, cluster))
    });
    // Spawn all checks before awaiting the first.
    let asked: Vec<_> = asked.collect();
    let (mut incomplete, mut lines) = (0, 0);
    for found in asked {
        let found = found.await.map_err(running)?;
        for found in found {
            lines += 1;
            incomplete += usize::from(!found.is_ready(&keys));
            put(&format!("{found}\n"))?;
        }
    }
    match incomplete {
        0 => Ok(()),
        _ => Err(running(format!(
            "{incomplete} of {lines} members did not answer, lack a secret, or seal with another one than the first of {source}"
        ))),
    }
}

fn running(problem: impl ToString) -> Failure {
    Failure::Running(problem.to_string())
}

/// Checks every address that a host name resolves to, because each may be a different member.
async fn ask_member(member: String, keys: Arc<Vec<SealingKey>>, cluster: ClusterTag) -> Vec<Found> {
    let addrs = match addrs_of(&member).await {
        Ok(addrs) => addrs,
        Err(error) => return vec![Found::nothing(member, Some(error))],
    };
    let asked = addrs.into_iter().map(|addr| {
        let (member, keys) = (member.clone(), Arc::clone(&keys));
        (addr, spawn(Found::ask(member, addr, keys, cluster)))
    });
    let asked: Vec<_> = asked.collect();
    let mut found = Vec::new();
    for (addr, asked) in asked {
        let answer = asked.await;
        let answer =
            answer.unwrap_or_else(|error| Found::nothing(member.clone(), Some(error.into())));
        found.push((addr, answer));
    }
    if found.iter().any(|(_, it)| !it.accepts.is_empty()) {
        found.retain(|(addr, it)| !it.is_nobody(*addr));
    }
    if found.len() > 1 {
        for (addr, found) in &mut found {
            found.member = format!("{member} at {addr}");
        }
    }
    found.into_iter().map(|(_, found)| found).collect()
}

async fn addrs_of(member: &str) -> io::Result<BTreeSet<SocketAddr>> {
    let addrs: BTreeSet<SocketAddr> = lookup_host(member).await?.collect();
    if addrs.is_empty() {
        return Err(io::Error::other("the name has no address"));
    }
    Ok(addrs)
}

/// The keys that one member was found to accept and use.
struct Found {
    member: String,
    accepts: Vec<Under>,
    seals: BTreeSet<Under>,
    problem: Option<io::Error>,
}

impl Found {
    const fn nothing(member: String, problem: Option<io::Error>) -> Self {
        Self {
            member,
            accepts: Vec::new(),
            seals: BTreeSet::new(),
            problem,
        }
    }

    async fn ask(
        member: String,
        addr: SocketAddr,
        keys: Arc<Vec<SealingKey>>,
        cluster: ClusterTag,
    ) -> Self {
        let _turn = TURNS.acquire().await;
        let mut found = Self::nothing(member, None);
        for key in keys.iter() {
            found.try_key(addr, Some(key.id()), &keys, cluster).await;
        }
        if found.accepts.is_empty() {
            // Try plaintext only as a last resort, because members with a secret log the attempt.
            found.try_key(addr, None, &keys, cluster).await;
        }
        found
    }

    async fn try_key(
        &mut self,
        addr: SocketAddr,
        under: Under,
        keys: &[SealingKey],
        cluster: ClusterTag,
    ) {
        match ask(addr, under, keys, cluster).await {
            Ok(None) => {}
            Ok(Some(sealed_with)) => {
                self.accepts.push(under);
                self.seals.insert(sealed_with);
            }
            Err(error) => self.problem = Some(error),
        }
    }

    /// Returns whether the OS reported that nothing listens at `addr`. Any error on a loopback
    /// address counts, because it means that this host lacks the address.
    fn is_nobody(&self, addr: SocketAddr) -> bool {
        let is_refusal = |error: &io::Error| error.kind() == io::ErrorKind::ConnectionRefused;
        let is_nobody = |error| is_refusal(error) || addr.ip().is_loopback();
        self.accepts.is_empty() && self.problem.as_ref().is_some_and(is_nobody)
    }

    /// Returns whether the member accepts all `keys` and seals with none but the first.
    fn is_ready(&self, keys: &[SealingKey]) -> bool {
        let first = keys.first().map(SealingKey::id);
        keys.iter()
            .all(|key| self.accepts.contains(&Some(key.id())))
            && self
                .seals
                .iter()
                .all(|under| under.is_none() || *under == first)
    }
}

/// Sends an `Announce` sealed with one key. Returns the key of the response, if one arrives.
async fn ask(
    target: SocketAddr,
    under: Under,
    keys: &[SealingKey],
    cluster: ClusterTag,
) -> io::Result<Option<Under>> {
    let any: SocketAddr = match target {
        SocketAddr::V4(_) => (Ipv4Addr::UNSPECIFIED, 0).into(),
        SocketAddr::V6(_) => (Ipv6Addr::UNSPECIFIED, 0).into(),
    };
    // A connected socket selects the local address and reports ICMP port unreachable.
    let connected = UdpSocket::bind(any).await?;
    connected.connect(target).await?;
    let mut own = connected.local_addr()?;
    if let Some(answer) = exchange(&connected, 1, target, envelope(under, keys, cluster)?).await? {
        return Ok(Some(answer));
    }
    // An unconnected socket also receives a response sent from another address of the member.
    own.set_port(0);
    let open = UdpSocket::bind(own).await?;
    exchange(&open, ATTEMPTS - 1, target, envelope(under, keys, cluster)?).await
}

/// Sends up to `attempts` `Announce` messages, and returns the key of the first response.
async fn exchange(
    socket: &UdpSocket,
    attempts: u32,
    target: SocketAddr,
    envelope: SealedEnvelope,
) -> io::Result<Option<Under>> {
    let id = NodeId::starting_now(socket.local_addr()?);
    let config = NodeConfig::new(id, PostcardCodec).envelope(envelope);
    let mut node = Node::new(config, Instant::ZERO)?;
    let mut buffer = [0; ANSWER_BYTES_MAX];
    for attempt in 0..attempts {
        let now = Instant::ZERO + PATIENCE * attempt;
        let announced = node.join(now, &target);
        announced.map_err(io::Error::other)?;
        if let Some((_, len)) = node.poll_transmit(now, &mut buffer) {
            match socket.peer_addr() {
                Ok(_) => socket.send(&buffer[..len]).await?,
                Err(_) => socket.send_to(&buffer[..len], target).await?,
            };
        }
        let Ok(received) = timeout(PATIENCE, socket.recv_from(&mut buffer)).await else {
            continue;
        };
        let answer = &buffer[..received?.0];
        // The response may be plaintext, or sealed with a key that is not configured here.
        match node.handle_datagram(now, answer) {
            Ok(()) | Err(Reject::Unsealed | Reject::UnknownKey) => {
                return Ok(Some(KeyId::of(answer)));
            }
            Err(_) => {}
        }
    }
    Ok(None)
}

/// Builds an envelope that seals with `under` and opens with any of `keys`.
fn envelope(under: Under, keys: &[SealingKey], cluster: ClusterTag) -> io::Result<SealedEnvelope> {
    let mut random = [0; 12];
    getrandom::fill(&mut random)?;
    let first = keys.iter().filter(|key| Some(key.id()) == under);
    let others = keys.iter().filter(|key| Some(key.id()) != under);
    // The timestamp does not matter, because members also respond to a stale `Announce`.
    let envelope = SealedEnvelope::new(first.chain(others).cloned(), Instant::ZERO, 0, random);
    let envelope = envelope.map_err(io::Error::other)?;
    Ok(match under {
        Some(_) => envelope,
        None => envelope.with_plaintext(Plaintext::Send, cluster),
    })
}

impl fmt::Display for Found {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name =
            |under: &Under| under.map_or_else(|| "plaintext".to_owned(), |id| id.to_string());
        write!(f, "{}  ", self.member)?;
        match (&self.accepts[..], &self.problem) {
            ([], Some(error)) => write!(f, "{error}"),
            ([], None) => {
                f.write_str("no answer: another secret, another --cluster, or out of reach")
            }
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
