// SPDX-License-Identifier: CC0-1.0
//! The `cache` example of `foca-runtime-tokio` on smol. Only the runtime crate, `unblock` and
//! `main` differ.
//!
//! Run it in two terminals:
//!
//! ```sh
//! ZONE=a cargo run -p foca-runtime-smol --example cache_smol -- 127.0.0.1:7000
//! ZONE=b cargo run -p foca-runtime-smol --example cache_smol -- 127.0.0.1:7001 127.0.0.1:7000
//! ```

// The shared module imports `foca_runtime_tokio`, so alias this crate to that name.
extern crate foca_runtime_smol as foca_runtime_tokio;

#[allow(dead_code, reason = "it has a main function for tokio as well")]
#[path = "../../foca-runtime-tokio/examples/cache.rs"]
mod cache;

// The shared module calls `crate::unblock` for its blocking I/O.
use smol::unblock;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    smol::block_on(cache::run())
}

/// Guards the `extern crate` alias and `unblock`. With tokio's, the example would compile, but
/// need a tokio runtime.
#[test]
fn cache_runs_on_smol() -> std::io::Result<()> {
    let start = |name: &str, seeds| {
        cache::start(cache::Settings {
            name: name.to_owned(),
            zone: name.to_owned(),
            addr: ([127, 0, 0, 1], 0).into(),
            seeds,
        })
    };
    let (first, values) = start("a", vec![])?;
    let (_second, _) = start("b", vec![first.identity().socket_addr()])?;
    smol::block_on(first.wait_for_members(2))?;
    // The leave changes the ring, which starts a transfer.
    let rebalance = cache::rebalance(&first, &values);
    smol::block_on(smol::future::zip(rebalance, async { first.leave() }));
    Ok(())
}
