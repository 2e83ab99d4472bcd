//! The Rust half of `stack.py`, which starts this program inside its network namespace.

use std::io;
use std::net::{SocketAddr, SocketAddrV4};
#[cfg(target_os = "linux")]
use std::time::Duration;

use benches::stack;
use clap::Parser;

/// Nodes for the whole-stack benchmark. Run benches/stack.py instead of this program
#[derive(Parser)]
enum Command {
    /// Simulate a cold start, and print the seconds until all members have all tags
    ColdStart { members: usize, seed: u64 },
    /// Act as many members towards the real member at PEER. A line on stdin sets the number of
    /// restarts per second
    #[cfg(target_os = "linux")]
    Load {
        members: usize,
        peer: SocketAddrV4,
        downtime_ms: u64,
    },
    /// Join an election, and write to a store while leading
    Candidate(Box<stack::Candidate>),
    /// Join a cluster, and print the round-trip time to each peer
    Nearest {
        addr: SocketAddr,
        advertised: SocketAddr,
        seed: SocketAddr,
    },
    /// Join the load generator, print the seconds per ring lookup, then keep a ring current
    Ring { members: usize, addr: SocketAddrV4 },
}

fn main() -> io::Result<()> {
    match Command::parse() {
        Command::ColdStart { members, seed } => {
            let time = stack::cold_start(members, seed);
            println!("{}", time.map_or(f64::INFINITY, |time| time.as_secs_f64()));
            Ok(())
        }
        #[cfg(target_os = "linux")]
        Command::Load {
            members,
            peer,
            downtime_ms,
        } => stack::generate_load(members, peer, Duration::from_millis(downtime_ms)),
        Command::Candidate(candidate) => candidate.run(),
        Command::Nearest {
            addr,
            advertised,
            seed,
        } => stack::print_distances(addr, advertised, seed),
        Command::Ring { members, addr } => stack::keep_ring(members, addr.into()),
    }
}
