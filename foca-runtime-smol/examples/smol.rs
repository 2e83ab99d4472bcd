// SPDX-License-Identifier: CC0-1.0
//! A node on smol that prints membership changes.
//!
//! Run it in two terminals:
//!
//! ```sh
//! cargo run -p foca-runtime-smol --example smol -- 127.0.0.1:7000
//! cargo run -p foca-runtime-smol --example smol -- 127.0.0.1:7001 127.0.0.1:7000
//! ```
//!
//! Press Enter to leave the cluster. Beyond loopback, set `FOCA_SECRET` to the cluster's secret.

use std::error::Error;
use std::io::stdin;
use std::time::Duration;

use foca_runtime_smol::{Addresses, join};

fn main() -> Result<(), Box<dyn Error>> {
    smol::block_on(run())
}

async fn run() -> Result<(), Box<dyn Error>> {
    let mut args = std::env::args().skip(1);
    let bind = args.next().ok_or("usage: smol BIND_ADDR [SEED_ADDR]...")?;
    let addrs = Addresses::new().bind(&bind)?.seeds(args)?;
    let (node, _) = join(addrs, |config| match std::env::var("FOCA_SECRET") {
        Ok(secret) => config.cluster("demo").secret(secret),
        Err(_) => config.cluster("demo"),
    })
    .await?;
    println!("{} is up; press ENTER to leave", node.identity());

    let mut updates = node.watch();
    smol::spawn(async move {
        while let Some(update) = updates.next().await {
            update
                .changes
                .iter()
                .for_each(|change| println!("{change}"));
        }
    })
    .detach();

    smol::unblock(|| stdin().read_line(&mut String::new())).await?;
    Ok(node.leave_gracefully(Duration::from_secs(3)).await?)
}
