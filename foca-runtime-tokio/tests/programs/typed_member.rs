//! A member with typed metadata, which only Rust can publish, for the Python package's tests.
//!
//! Its arguments are seeds. A query sets the tag of its name to its payload.

use std::error::Error;

use foca_runtime_tokio::{Addresses, join};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let seeds = std::env::args().skip(1);
    let addrs = Addresses::new().bind("127.0.0.1:0")?.seeds(seeds)?;
    let (node, _) = join(addrs, |config| config.meta(&7_u32)).await?;

    // The first tag shows peers that queries are handled.
    let mut queries = node.queries();
    node.set_tag("load", "0")?;
    while let Some(query) = queries.next().await {
        node.set_tag(&*query.name, str::from_utf8(&query.payload)?)?;
        query.respond("")?;
    }
    Ok(())
}
