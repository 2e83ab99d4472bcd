// SPDX-License-Identifier: CC0-1.0
//! A node on tokio that prints membership changes.
//!
//! Run it in two terminals:
//!
//! ```sh
//! cargo run -p foca-runtime-tokio --example tokio -- 127.0.0.1:7000
//! cargo run -p foca-runtime-tokio --example tokio -- 127.0.0.1:7001 127.0.0.1:7000
//! ```
//!
//! Press Enter to leave the cluster. Beyond loopback, set `FOCA_SECRET` to the cluster's secret.

use std::error::Error;
use std::io::stdin;
use std::time::Duration;

use foca_runtime_tokio::{Addresses, join};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut args = std::env::args().skip(1);
    let bind = args.next().ok_or("usage: tokio BIND_ADDR [SEED_ADDR]...")?;
    let addrs = Addresses::new().bind(&bind)?.seeds(args)?;
    let (node, _) = join(addrs, |config| match std::env::var("FOCA_SECRET") {
        Ok(secret) => config.cluster("demo").secret(secret),
        Err(_) => config.cluster("demo"),
    })
    .await?;
    println!("{} is up; press ENTER to leave", node.identity());

    let mut updates = node.watch();
    tokio::spawn(async move {
        while let Some(update) = updates.next().await {
            update
                .changes
                .iter()
                .for_each(|change| println!("{change}"));
        }
    });

    tokio::task::spawn_blocking(|| stdin().read_line(&mut String::new())).await??;
    Ok(node.leave_gracefully(Duration::from_secs(3)).await?)
}
