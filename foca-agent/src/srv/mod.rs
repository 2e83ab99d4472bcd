//! Seeds from DNS SRV records (RFC 2782), written as `dnssrv+NAME`.

mod client;

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use foca_runtime_tokio::limits::ADDRS_PER_NAME_MAX;
use tracing::warn;

use crate::Failure;
use crate::metrics::SRV_TARGETS_SKIPPED;
use crate::srv::client::{Client, Record};

/// The prefix that marks a seed as an SRV name, as in Thanos and Loki.
pub(crate) const PREFIX: &str = "dnssrv+";

/// Time limit for resolving the target hosts of one SRV name. Targets not resolved by then are
/// skipped until the next lookup of that name.
const TARGETS_TIME_MAX: Duration = Duration::from_secs(30);

/// Fails if an SRV seed is malformed or the system's resolver configuration is unreadable, because
/// the seed could then never be resolved.
pub(crate) fn check(argument: &'static str, seed: &str) -> Result<(), Failure> {
    if !is_valid_name(seed.strip_prefix(PREFIX).unwrap_or(seed)) {
        return Err(Failure::BadAddress {
            argument,
            text: seed.to_owned(),
            problem: format!(
                "expected a name without a port, such as {PREFIX}_gossip._udp.example.com"
            ),
        });
    }
    // An empty list of servers is not fatal, because DHCP may still fill it.
    Client::from_system()
        .map(drop)
        .map_err(|error| Failure::Seed {
            seed: seed.to_owned(),
            problem: error.to_string(),
        })
}

fn is_valid_name(name: &str) -> bool {
    let name = name.strip_suffix('.').unwrap_or(name);
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    let is_label = |label: &str| (1..=63).contains(&label.len()) && label.bytes().all(is_allowed);
    name.len() <= 253 && name.split('.').all(is_label)
}

/// Resolves a seed, which is an SRV name or `HOST:PORT`, to its addresses. Blocks the calling
/// thread.
pub(crate) fn resolve(seed: &str) -> io::Result<Vec<SocketAddr>> {
    match seed.strip_prefix(PREFIX) {
        Some(name) => resolve_targets(seed, Client::from_system()?.lookup(name)?),
        None => Ok(seed.to_socket_addrs()?.collect()),
    }
}

/// Returns the addresses of all SRV targets that resolve. The agent contacts all of them, so SRV
/// priority matters only if the list is too long: the least preferred targets are skipped.
fn resolve_targets(seed: &str, mut records: Vec<Record>) -> io::Result<Vec<SocketAddr>> {
    records.retain(|record| record.target != "." && record.port != 0);
    records.sort_by_key(|record| record.priority);
    let start = Instant::now();
    let mut addrs = Vec::new();
    let mut problem = "its SRV records say that the service is not available".to_owned();
    for (index, Record { target, port, .. }) in records.iter().enumerate() {
        if index == ADDRS_PER_NAME_MAX || start.elapsed() > TARGETS_TIME_MAX {
            SRV_TARGETS_SKIPPED.add((records.len() - index) as u64);
            warn_skipped(seed, index, records.len());
            break;
        }
        match (target.as_str(), *port).to_socket_addrs() {
            Ok(found) => addrs.extend(found),
            Err(error) => problem = format!("SRV target {}: {error}", target.escape_debug()),
        }
    }
    match addrs.is_empty() {
        true => Err(io::Error::new(ErrorKind::NotFound, problem)),
        false => Ok(addrs),
    }
}

/// Warns that some targets of an SRV seed were skipped. It warns once per seed, because lookups
/// repeat for as long as the agent runs.
fn warn_skipped(seed: &str, used: usize, total: usize) {
    static WARNED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    let mut warned = WARNED.lock().unwrap_or_else(PoisonError::into_inner);
    if warned.insert(seed.to_owned()) {
        warn!(
            "{seed}: using {used} of {total} SRV targets, because a lookup is limited to \
             {ADDRS_PER_NAME_MAX} targets and {TARGETS_TIME_MAX:?}"
        );
    }
}
