//! An application that spreads keys over the load generator's members.

use std::hint::black_box;
use std::io;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use foca_runtime_tokio::{Handle, MemberView, NodeId, Ring, View, bind, spawn};

use crate::stack::{load_addr, tagged_config};

/// The number of timed requests.
const REQUESTS: usize = 50;

/// Joins the load generator's cluster, waits for all tags, and times requests that each get the
/// hash ring and look up a key. Prints the seconds per request on one line: first with
/// [`View::ring`], and after a semicolon with [`View::cached_ring`]. Then keeps a ring up to date
/// as members change.
///
/// # Errors
///
/// Fails if the node cannot start, or stops.
pub fn keep_ring(members: usize, addr: SocketAddr) -> io::Result<()> {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    builder.enable_all().build()?.block_on(async {
        let config = tagged_config(NodeId::starting_now(addr), members)
            .seeds([load_addr(0)])
            .retain_departed(Duration::from_secs(30));
        let (node, _task) = spawn(bind(addr)?, config)?;
        while node
            .view()
            .iter()
            .filter(|member| member.tag("role") == "cache")
            .count()
            <= members
        {
            tokio::time::sleep(Duration::from_millis(200)).await;
        }

        node.ready().await?;
        let mut updates = node.watch();
        let mut current = cached_ring(&node.view());
        let plain = time_requests(&node, |view| view.ring(is_cache)).await;
        let cached = time_requests(&node, cached_ring).await;
        println!("{plain};{cached}");

        while let Some(update) = updates.next().await {
            black_box(current.owners("key", 2));
            current = cached_ring(&update.view);
        }
        Err(io::Error::other("the node stopped"))
    })
}

/// Returns the seconds that each request took, separated by spaces. The first build of the ring is
/// not timed.
async fn time_requests(node: &Handle, ring: fn(&View) -> Ring) -> String {
    black_box(ring(&node.view()));
    let mut times = Vec::new();
    for request in 0..REQUESTS {
        let key = format!("key-{request}");
        let start = Instant::now();
        black_box(ring(&node.view()).owners(key.as_str(), 2));
        times.push(start.elapsed().as_secs_f64().to_string());
        tokio::task::yield_now().await;
    }
    times.join(" ")
}

fn cached_ring(view: &View) -> Ring {
    view.cached_ring("caches", is_cache)
}

fn is_cache(member: &MemberView) -> bool {
    member.tag("role") == "cache"
}
