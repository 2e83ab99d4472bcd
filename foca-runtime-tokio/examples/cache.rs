// SPDX-License-Identifier: CC0-1.0
//! A distributed cache that replicates each value to two members in different zones.
//!
//! Run it in two terminals:
//!
//! ```sh
//! ZONE=a cargo run -p foca-runtime-tokio --example cache -- 127.0.0.1:7000
//! ZONE=b cargo run -p foca-runtime-tokio --example cache -- 127.0.0.1:7001 127.0.0.1:7000
//! ```
//!
//! Type `KEY=VALUE` in one and `KEY` in the other. Ctrl-D leaves the cluster. `NAME` decides which
//! keys a member owns, and defaults to its address. Beyond loopback, set `FOCA_SECRET` to the
//! cluster's secret.
//!
//! Values get new owners as soon as a member departs, so it does not matter whether its name
//! returns. A real service should also leave on SIGTERM, as the guide shows.

use std::collections::HashMap;
use std::env;
use std::error::Error;
use std::io::{self, BufRead};
use std::net::{SocketAddr, UdpSocket};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, UNIX_EPOCH};

use foca_runtime_tokio::{
    Handle, MemberView, NodeConfig, NodeId, PostcardCodec, Ring, View, bind, spawn,
};
use serde::{Deserialize, Serialize};

// Cluster membership.

/// Metadata that advertises the address of a member's cache service.
#[derive(Deserialize, Serialize)]
struct Shard {
    service: SocketAddr,
}

/// The node's name, zone, bind address and seeds.
pub(crate) struct Settings {
    pub(crate) name: String,
    pub(crate) zone: String,
    pub(crate) addr: SocketAddr,
    pub(crate) seeds: Vec<SocketAddr>,
}

fn join(settings: Settings, shard: &Shard) -> io::Result<Handle> {
    let io = bind(settings.addr)?;
    let mut config = NodeConfig::new(NodeId::starting_now(io.local_addr()?), PostcardCodec)
        .cluster("cache")
        .seeds(settings.seeds)
        .name(settings.name)
        .tags([("zone", settings.zone)])
        .join_timeout(Duration::from_secs(3))
        .meta(shard);
    if let Ok(secret) = env::var("FOCA_SECRET") {
        config = config.secret(secret);
    }
    let (node, _task) = spawn(io, config)?;
    Ok(node)
}

pub(crate) fn ring(view: &View) -> Ring {
    // All members must agree on this filter. If `Shard` held an enum, a new variant would make
    // `meta` return `None` on older members, and split the ring. Filter by a tag in that case.
    view.cached_ring("shards", |member| member.meta::<Shard>().is_some())
}

// The cache.

/// Number of replicas of each value.
pub(crate) const REPLICAS: usize = 2;

/// The local store. Maps each key to its write time, in Unix nanoseconds, and its value.
type Values = Arc<Mutex<HashMap<String, (u128, String)>>>;

/// Starts a node and its cache service. The caller must also run [`rebalance`].
pub(crate) fn start(settings: Settings) -> io::Result<(Handle, Values)> {
    let socket = UdpSocket::bind((settings.addr.ip(), 0))?;
    let service = socket.local_addr()?;
    let node = join(settings, &Shard { service })?;
    let values = Values::default();
    let member = node.clone();
    let shared = Arc::clone(&values);
    thread::spawn(move || serve(&socket, &member, &shared));
    Ok((node, values))
}

/// Serves reads (`KEY`) and writes (`KEY=VALUE`), responding with `KEY=VALUE`.
///
/// A replicated write carries its timestamp on a second line.
fn serve(socket: &UdpSocket, node: &Handle, values: &Values) {
    let mut buffer = [0; 1_500];
    loop {
        let received = socket.recv_from(&mut buffer);
        if node.has_ended() {
            return;
        }
        // An error concerns one datagram. Windows reports a client's closed port this way.
        let received = received.inspect_err(|error| eprintln!("cannot receive: {error}"));
        let Ok((len, from)) = received else { continue };
        let request = String::from_utf8_lossy(&buffer[..len]);
        let (text, time) = request.split_once('\n').unwrap_or((&request, ""));
        let (key, value) = text.split_once('=').unwrap_or((text, ""));
        if text.contains('=') {
            let now = || UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos();
            let written = time.parse().unwrap_or_else(|_| now());
            store(values, key, (written, value.to_owned()));
            if time.is_empty() {
                replicate(&node.view(), key, &format!("{text}\n{written}"));
            }
        }
        let values = values.lock().expect("lock poisoned");
        let value = values.get(key).map_or("", |(_, value)| value);
        let _ = socket.send_to(format!("{key}={value}").as_bytes(), from);
    }
}

/// Stores a value unless a newer one exists (last write wins).
fn store(values: &Values, key: &str, value: (u128, String)) {
    let mut values = values.lock().expect("lock poisoned");
    let latest = values.entry(key.to_owned()).or_default();
    if value > *latest {
        *latest = value;
    }
}

/// Sends a write to the key's other owners without waiting for a response.
fn replicate(view: &View, key: &str, write: &str) {
    let ring = ring(view);
    let owners = ring.owners(key, REPLICAS).into_iter();
    for owner in owners.filter(|owner| !owner.is_me) {
        let _ = send(owner, write);
    }
}

/// Transfers values to their new owners whenever the ring changes, and when this member leaves.
#[allow(
    unused_qualifications,
    reason = "the smol example has its own `unblock`"
)]
pub(crate) async fn rebalance(node: &Handle, values: &Values) {
    let mut members = node.watch();
    let mut before = ring(&node.view());
    while let Some(update) = members.next().await {
        update
            .changes
            .iter()
            .for_each(|change| println!("{change}"));
        let after = ring(&update.view);
        if after != before {
            let (values, from, to) = (Arc::clone(values), before.clone(), after.clone());
            // A failed transfer is retried on the next membership change.
            if crate::unblock(move || transfer(&values, &from, &to)).await {
                before = after;
            }
        }
        if update.view.me().is_none() {
            break;
        }
    }
}

/// Runs blocking I/O on another thread, where it cannot stall the driver or other tasks.
pub(crate) async fn unblock<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    let task = tokio::task::spawn_blocking(work);
    task.await.expect("the work does not panic")
}

/// Returns whether every new owner has received its values.
fn transfer(values: &Values, before: &Ring, after: &Ring) -> bool {
    let all = values.lock().expect("lock poisoned").clone();
    // Such an owner may be leaving too, and must not hold up the others.
    let mut unresponsive = Vec::new();
    for (key, (written, value)) in all {
        let owners = after.owners(&key, REPLICAS);
        let is_owner = owners.iter().any(|owner| owner.is_me);
        // Before it drops a value, a member makes sure that all owners have it.
        let receivers = if is_owner {
            after.moved(before, &key, REPLICAS)
        } else {
            owners
        };
        let write = format!("{key}={value}\n{written}");
        for owner in receivers {
            if !unresponsive.contains(&owner.id) && request(owner, &write).is_err() {
                unresponsive.push(owner.id);
            }
        }
        if !is_owner && unresponsive.is_empty() {
            values.lock().expect("lock poisoned").remove(&key);
        }
    }
    unresponsive.is_empty()
}

/// Sends a request to each owner of its key in turn, and returns the first non-empty value.
pub(crate) fn route(ring: &Ring, text: &str) -> Option<String> {
    let key = text.split('=').next()?;
    let owners = ring.owners(key, REPLICAS).into_iter();
    let mut responses = owners.filter_map(|owner| request(owner, text).ok());
    responses.find(|value| !value.is_empty())
}

pub(crate) fn request(to: &MemberView, text: &str) -> io::Result<String> {
    let key = text.split('=').next().unwrap_or_default();
    let attempt = || {
        let socket = send(to, text)?;
        let mut buffer = [0; 1_500];
        socket.set_read_timeout(Some(Duration::from_secs(1)))?;
        let len = socket.recv(&mut buffer)?;
        let response = String::from_utf8_lossy(&buffer[..len]);
        // Check the key: this may be a late response to an earlier socket with the same port.
        let value = response
            .strip_prefix(key)
            .and_then(|rest| rest.strip_prefix('='));
        Ok(value.ok_or(io::ErrorKind::InvalidData)?.to_owned())
    };
    attempt()
        .or_else(|_: io::Error| attempt())
        .or_else(|_| attempt())
}

fn send(to: &MemberView, text: &str) -> io::Result<UdpSocket> {
    let service = to.meta::<Shard>().ok_or(io::ErrorKind::NotFound)?.service;
    let any = if service.is_ipv4() {
        "0.0.0.0:0"
    } else {
        "[::]:0"
    };
    let socket = UdpSocket::bind(any)?;
    socket.connect(service)?;
    socket.send(text.as_bytes())?;
    Ok(socket)
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    run().await
}

pub(crate) async fn run() -> Result<(), Box<dyn Error>> {
    let addrs: Result<Vec<SocketAddr>, _> = env::args().skip(1).map(|arg| arg.parse()).collect();
    let Ok([addr, seeds @ ..]) = addrs.as_deref() else {
        return Err("usage: cache BIND_ADDR [SEED_ADDR]..., each like 127.0.0.1:7000".into());
    };
    let (node, values) = start(Settings {
        name: env::var("NAME").unwrap_or_else(|_| addr.to_string()),
        zone: env::var("ZONE").unwrap_or_default(),
        addr: *addr,
        seeds: seeds.to_vec(),
    })?;
    node.ready().await?;
    let client = node.clone();
    thread::spawn(move || {
        for line in io::stdin().lock().split(b'\n').map_while(Result::ok) {
            let text = String::from_utf8_lossy(&line);
            println!("{:?}", route(&ring(&client.view()), text.trim_end()));
        }
        // This thread cannot await, so it only starts the leave, which ends `rebalance`.
        client.leave();
    });
    rebalance(&node, &values).await;
    node.leave_gracefully(Duration::from_secs(3)).await?;
    Ok(())
}
