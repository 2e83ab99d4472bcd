// SPDX-License-Identifier: CC0-1.0
//! A node on tokio that prints membership events.
//!
//! Run it in two terminals:
//!
//! ```sh
//! cargo run -p foca-runtime-tokio --example tokio -- 127.0.0.1:7000
//! cargo run -p foca-runtime-tokio --example tokio -- 127.0.0.1:7001 127.0.0.1:7000
//! ```
//!
//! Press Enter to leave the cluster.

use std::error::Error;
use std::net::SocketAddr;

use foca_runtime_tokio::{Event, NodeConfig, NodeId, PostcardCodec, bind, spawn};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let addrs: Result<Vec<SocketAddr>, _> = std::env::args().skip(1).map(|a| a.parse()).collect();
    let addrs = addrs?;
    let (addr, seeds) = addrs
        .split_first()
        .ok_or("usage: tokio BIND_ADDR [SEED_ADDR]...")?;

    let io = bind(*addr)?;
    let id = NodeId::starting_now(io.local_addr()?);
    let config = NodeConfig::new(id, PostcardCodec)
        .cluster("demo")
        .seeds(seeds.iter().copied());
    let (node, driver) = spawn(io, config)?;
    println!("{id} is up; press ENTER to leave");

    // A handle can be used from any thread.
    let leaver = node.clone();
    std::thread::spawn(move || {
        let _ = std::io::stdin().read_line(&mut String::new());
        leaver.leave();
    });

    while let Some(event) = node.next_event().await {
        println!("{event:?}, {} other members", node.members_count());
        // A defunct node cannot leave gracefully, because its peers ignore it.
        if matches!(event, Event::Left | Event::Defunct) {
            node.stop();
        }
    }
    Ok(driver.await??)
}
