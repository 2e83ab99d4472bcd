//! An application that measures its distance to all members.

use std::io;
use std::net::SocketAddr;

use foca_runtime_tokio::crypto::Plaintext;
use foca_runtime_tokio::{NodeId, bind, spawn};

use crate::stack::tagged_config;

/// Joins a cluster, sorts its members by distance, and leaves. Prints the port and round-trip
/// time of each peer, one per line.
///
/// # Errors
///
/// Fails if the node cannot start, or cannot measure a peer.
pub fn print_distances(
    addr: SocketAddr,
    advertised: SocketAddr,
    seed: SocketAddr,
) -> io::Result<()> {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    builder.enable_all().build()?.block_on(async {
        let config = tagged_config(NodeId::starting_now(advertised), advertised.port().into());
        let config = config.plaintext(Plaintext::Send).seeds([seed]);
        let (node, _task) = spawn(bind(addr)?, config)?;
        let view = node.ready().await.map_err(io::Error::other)?;
        let peers = view.iter().filter(|member| !member.is_me);
        for peer in node.nearest(peers).await {
            let unmeasured = || io::Error::other(format!("{} was not measured", peer.id));
            let rtt = node.rtt(peer).ok_or_else(unmeasured)?;
            println!("{} {}", peer.id.socket_addr().port(), rtt.as_secs_f64());
        }
        let left = node.leave_gracefully(3 * node.config().probe_period).await;
        left.map_err(io::Error::other)
    })
}
