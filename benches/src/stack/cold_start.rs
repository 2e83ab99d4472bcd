//! A cold start of full runtime nodes in virtual time.

use std::time::Duration;

use foca_core::Instant;
use foca_runtime::NodeId;
use foca_sim::Network;

use crate::identity::{BenchIdentity as _, address};
use crate::metadata::Host;
use crate::stack::tagged_config;

/// The members start at even intervals within this time.
const START_WINDOW: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(180);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Starts all members within a second, with the first as their seed. Returns the virtual time from
/// the first start until all have the tags of all, or `None` if that takes over three minutes.
pub fn cold_start(members: usize, seed: u64) -> Option<Duration> {
    let mut network = Network::new(seed);
    for member in 0..members {
        let config = tagged_config(NodeId::numbered(member), member)
            .seeds([address(0)])
            .random_seed(seed << 32 | member as u64);
        network.insert(address(member), Host::from_config(config, network.now()));
        network.run_for(START_WINDOW / members as u32);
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
