//! Seeds from DNS SRV records (RFC 2782), written as `dnssrv+NAME`.

mod client;

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use foca_agent_api::address::{SRV_PREFIX, check_srv};
use foca_agent_os::error::Failure;
use foca_agent_os::mutex::lock;
use foca_runtime_tokio::limits::{ADDRS_PER_NAME_MAX, LOOKUPS_MAX};
use tracing::warn;

use crate::metrics::SRV_TARGETS_SKIPPED;
use crate::srv::client::{Client, Record};

/// Time limit for resolving the target hosts of one SRV name. Targets not resolved by then are
/// skipped until the next lookup of that name.
const TARGETS_TIME_MAX: Duration = Duration::from_secs(30);

/// How long to wait for each further target once one has resolved, so that a target whose lookup
/// hangs does not delay the others.
const SLOW_TARGET_WAIT: Duration = Duration::from_secs(1);

/// Fails if an SRV seed is malformed or the system's resolver configuration is unreadable, because
/// the seed could then never be resolved.
pub(crate) fn check(argument: &'static str, seed: &str) -> Result<(), Failure> {
    check_srv(argument, seed)?;
    // An empty list of servers is not fatal, because DHCP may still fill it.
    match Client::from_system() {
        Err(error) if !may_appear_later(&error) => Err(Failure::bad_seed(seed, error)),
        _ => Ok(()),
    }
}

/// Fails if one of `seeds` is an SRV name and the system's resolver configuration is missing, which
/// [`check`] tolerates.
pub(crate) fn require_config(seeds: &[String]) -> Result<(), Failure> {
    if let Some(seed) = seeds.iter().find(|seed| seed.starts_with(SRV_PREFIX)) {
        Client::from_system().map_err(|error| Failure::bad_seed(seed, error))?;
    }
    Ok(())
}

/// Returns whether `error` means that a resolver manager may not have written `resolv.conf` yet.
/// Windows never has that file.
fn may_appear_later(error: &io::Error) -> bool {
    cfg!(unix) && error.kind() == ErrorKind::NotFound
}

/// Returns a client for the system's current configuration. Like the system resolver, it treats a
/// missing file as empty. It warns once each time that the file goes missing.
fn current_client() -> io::Result<Client> {
    static IS_MISSING: AtomicBool = AtomicBool::new(false);
    match Client::from_system() {
        Err(error) if may_appear_later(&error) => {
            if !IS_MISSING.swap(true, Ordering::Relaxed) {
                warn!("{error}; using the name server on this host until the file exists");
            }
            Ok(Client::from_config(b""))
        }
        result => {
            IS_MISSING.store(false, Ordering::Relaxed);
            result
        }
    }
}

/// Resolves a seed, which is an SRV name or `HOST:PORT`, to its addresses for a socket bound to
/// `local`. Blocks the calling thread.
pub(crate) fn resolve(seed: &str, local: SocketAddr) -> io::Result<Vec<SocketAddr>> {
    let Some(name) = seed.strip_prefix(SRV_PREFIX) else {
        return Ok(seed.to_socket_addrs()?.collect());
    };
    let mut records = current_client()?.lookup(name)?;
    for record in &mut records {
        // An address of the other family must not prevent a lookup of the target.
        record.ips.retain(|ip| ip.is_ipv4() == local.is_ipv4());
    }
    resolve_targets(seed, records)
}

/// Returns the addresses of all SRV targets that resolve. The agent contacts all of them, so SRV
/// priority matters only if the list is too long: the least preferred targets are skipped.
fn resolve_targets(seed: &str, mut records: Vec<Record>) -> io::Result<Vec<SocketAddr>> {
    // The target "." means that the service is not available.
    records.retain(|record| record.target != "." && record.port != 0);
    records.sort_by_key(|record| record.priority);
    let total = records.len();
    records.truncate(ADDRS_PER_NAME_MAX);

    // Only targets whose addresses did not come with the SRV response need a lookup.
    let mut problem = "its SRV records say that the service is not available".to_owned();
    let mut skipped = total - records.len();
    let mut pending: BTreeSet<usize> = (0..records.len()).collect();
    pending.retain(|index| records[*index].ips.is_empty());
    let results = look_up(&records, &pending)?;

    // Once any target has an address, slow ones must not hold up the join.
    let deadline = Instant::now() + TARGETS_TIME_MAX;
    let mut wait = if pending.len() < records.len() {
        SLOW_TARGET_WAIT
    } else {
        TARGETS_TIME_MAX
    };
    while let Ok((index, found)) = results.recv_timeout(wait.min(deadline - Instant::now())) {
        pending.remove(&index);
        let Record { target, ips, .. } = &mut records[index];
        match found {
            Ok(found) => {
                *ips = found;
                wait = SLOW_TARGET_WAIT;
            }
            Err(error) => problem = format!("SRV target {}: {error}", target.escape_debug()),
        }
    }

    skipped += pending.len();
    if skipped > 0 {
        SRV_TARGETS_SKIPPED.add(skipped as u64);
        warn_skipped(seed, total - skipped, total);
    }

    let mut addrs = Vec::new();
    for Record { ips, port, .. } in records {
        addrs.extend(ips.into_iter().map(|ip| SocketAddr::new(ip, port)));
    }
    match (addrs.is_empty(), pending.is_empty()) {
        (true, true) => Err(io::Error::new(ErrorKind::NotFound, problem)),
        (true, false) => Err(ErrorKind::TimedOut.into()),
        (false, _) => Ok(addrs),
    }
}

/// The index of a record, and the addresses of its target.
type Found = (usize, io::Result<Vec<IpAddr>>);

/// Resolves the targets of the records at `indices`, on up to `LOOKUPS_MAX` threads. These exit
/// after their current lookup if the receiver is dropped.
fn look_up(records: &[Record], indices: &BTreeSet<usize>) -> io::Result<mpsc::Receiver<Found>> {
    let (sender, receiver) = mpsc::channel();
    for first in 0..indices.len().min(LOOKUPS_MAX) {
        let share = indices.iter().skip(first).step_by(LOOKUPS_MAX);
        let targets: Vec<_> = share
            .map(|index| (*index, records[*index].target.clone()))
            .collect();
        let sender = sender.clone();
        thread::Builder::new().spawn(move || {
            targets.into_iter().try_for_each(|(index, target)| {
                let found = (target, 0).to_socket_addrs();
                let ips = found.map(|addrs| addrs.map(|addr| addr.ip()).collect());
                sender.send((index, ips))
            })
        })?;
    }
    Ok(receiver)
}

/// Warns that some targets of an SRV seed were skipped. It warns once per seed, because lookups
/// repeat for as long as the agent runs.
fn warn_skipped(seed: &str, used: usize, total: usize) {
    static WARNED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    if lock(&WARNED).insert(seed.to_owned()) {
        warn!(
            "{seed}: using {used} of {total} SRV targets, because a lookup is limited to \
             {ADDRS_PER_NAME_MAX} targets and skips those that resolve slowly"
        );
    }
}
