//! A cold start of full runtime nodes in virtual time.

use std::time::Duration;

use foca_core::Instant;
use foca_runtime::NodeId;
use foca_sim::{Link, Network};

use crate::identity::{BenchIdentity as _, address};
use crate::metadata::Host;
use crate::stack::tagged_config;

/// Simulated packet loss of 2 %. The benchmark needs loss, because lost datagrams are what delays
/// the last tags to arrive.
const LOSS_PER_MILLION: u32 = 20_000;
const TIMEOUT: Duration = Duration::from_secs(180);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Starts all members at once, with the first as their seed, on a lossy LAN. Returns the virtual
/// time until every member has the tags of all others, or `None` if that takes over three minutes.
pub fn cold_start(members: usize, seed: u64) -> Option<Duration> {
    let mut network = Network::new(seed).with_link(Link {
        loss_per_million: LOSS_PER_MILLION,
        ..Link::default()
    });
    for member in 0..members {
        let config = tagged_config(NodeId::numbered(member), member)
            .seeds([address(0)])
            .random_seed(seed << 32 | member as u64);
        network.insert(address(member), Host::from_config(config, Instant::ZERO));
    }
    // No member fails, so one that has all tags keeps them.
    for member in 0..members {
        while !network.machine(&address(member))?.knows_all(members) {
            if network.now() >= Instant::ZERO + TIMEOUT {
                return None;
            }
            network.run_for(POLL_INTERVAL);
        }
    }
    Some(network.now().duration_since(Instant::ZERO))
}
