// SPDX-License-Identifier: CC0-1.0
//! Membership and the assignment of buckets.

use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::time::Duration;

use foca_runtime_tokio::{Addresses, Handle, MemberView, Ring, SeedStatus, View, join};
use tokio::net::lookup_host;
use tonic::transport::Endpoint;

use crate::Result;

/// The number of buckets.
pub const BUCKETS: u32 = 64;

/// Joins the cluster, as a server if there is a gRPC port.
pub async fn start(bind: &str, seeds: &[String], grpc_port: Option<u16>) -> Result<Handle> {
    let addrs = Addresses::new().bind(bind)?.seeds(seeds)?;
    let tags = grpc_port.map(|port| ("grpc", port.to_string()));
    // A server that is declared down loses its buckets, so wait longer for a silent one.
    let pause = Duration::from_secs(5);
    let (node, _driver) = join(addrs, |config| {
        let config = config.cluster("kv").tags(tags).pause_tolerance(pause);
        match std::env::var("FOCA_SECRET") {
            Ok(secret) => config.secret(secret),
            Err(_) => config,
        }
    })
    .await?;

    // A server that is alone creates all buckets, which only a seed should do.
    let is_alone = node.ready().await?.len() == 1;
    let statuses: Vec<_> = node.seeds().into_iter().map(|(_, status)| status).collect();
    if is_alone && !statuses.is_empty() && !statuses.contains(&SeedStatus::Local) {
        let problem = format!("no seed responded: {}", seeds.join(", "));
        if !is_in_seed_name(&node).await {
            return Err(problem.into());
        }

        // If the hosts of one name exited, those that boot at different times would never meet.
        let _ = writeln!(io::stderr(), "{problem}; waiting for another server");
        let is_other_server = |member: &MemberView| !member.is_me && grpc_addr(member).is_some();
        node.wait_until(|view| view.iter().any(is_other_server))
            .await?;
    }
    Ok(node)
}

/// Returns whether a seed's name lists this node. It is `Local` only if it lists no other host.
async fn is_in_seed_name(node: &Handle) -> bool {
    for (seed, _) in node.seeds() {
        let mut addrs = lookup_host(seed).await.into_iter().flatten();
        if addrs.any(|addr| addr == node.identity().socket_addr()) {
            return true;
        }
    }
    false
}

/// Returns the gRPC address of a server, or `None` for a client.
pub fn grpc_addr(member: &MemberView) -> Option<SocketAddr> {
    let port = member.tag("grpc").parse().ok()?;
    Some(SocketAddr::new(member.id.socket_addr().ip(), port))
}

/// Returns whether a member is a server that is not drained.
pub fn is_serving(member: &MemberView) -> bool {
    grpc_addr(member).is_some() && member.tag("drain").is_empty()
}

/// Returns the connection settings for a server.
pub fn endpoint(addr: SocketAddr) -> Endpoint {
    let endpoint = Endpoint::from_shared(format!("http://{addr}")).expect("a valid URI");
    // A move has no time limit, so only these pings reveal a broken connection.
    endpoint
        .connect_timeout(Duration::from_secs(2))
        .http2_keep_alive_interval(Duration::from_secs(5))
}

/// Returns the bucket of a key. The standard hasher would not do, because it may change with Rust.
pub fn bucket_of(key: &str) -> u32 {
    let add = |hash: u32, byte| hash.wrapping_mul(31).wrapping_add(u32::from(byte));
    key.bytes().fold(0, add) % BUCKETS
}

/// Returns the assignment of buckets to servers.
pub fn ring(view: &View) -> Ring {
    view.cached_ring("buckets", is_serving)
}

/// Returns the server that should serve a bucket.
pub fn owner(view: &View, bucket: u32) -> Option<MemberView> {
    ring(view).owners(bucket.to_be_bytes(), 1).pop().cloned()
}

/// Lists the servers that may have a copy of a bucket, including drained ones.
pub fn servers(view: &View) -> Vec<String> {
    let servers = view.iter().filter(|member| grpc_addr(member).is_some());
    servers.map(|member| member.id.to_string()).collect()
}
