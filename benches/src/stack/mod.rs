//! Nodes for the whole-stack benchmark, `stack.py`. Every member has a name and three tags.

mod candidate;
mod cold_start;
#[cfg(target_os = "linux")]
mod load;
mod nearest;
mod ring;

use std::net::{Ipv4Addr, SocketAddr};

use foca_runtime::{NodeConfig, NodeId, PostcardCodec};

pub use candidate::Candidate;
pub use cold_start::cold_start;
#[cfg(target_os = "linux")]
pub use load::generate_load;
pub use nearest::print_distances;
pub use ring::keep_ring;

/// The IP address and port of the load generator's first member, which `stack.py` uses as a seed.
const FIRST_IP: Ipv4Addr = Ipv4Addr::new(127, 1, 0, 1);
const PORT: u16 = 7000;

/// Returns the address of one of the load generator's members.
fn load_addr(member: usize) -> SocketAddr {
    (
        Ipv4Addr::from_bits(FIRST_IP.to_bits() + member as u32),
        PORT,
    )
        .into()
}

/// Returns the default configuration with the name and tags of the member with this number.
fn tagged_config(id: NodeId, member: usize) -> NodeConfig {
    let zone = ["eu-west-1a", "eu-west-1b", "eu-west-1c"][member % 3];
    NodeConfig::new(id, PostcardCodec)
        .name(format!("node-{member:05}"))
        .tags([("role", "cache"), ("version", "1.4.2"), ("zone", zone)])
}
