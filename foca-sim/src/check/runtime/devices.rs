//! Devices: members that have only the core, so no metadata, events or queries.

use foca_runtime::{NodeConfig, NodeId, PostcardCodec};

use super::cluster::Cluster;
use super::process::Endpoint;
use super::world::{DEVICE_SEEDS, FIRST_DEVICE};
use crate::levels::DriverMachine;

/// Boots or reboots the device with this index.
pub(super) fn boot(cluster: &mut Cluster<'_>, index: u16) {
    let addr = cluster.addr(FIRST_DEVICE + index);
    let config = NodeConfig::new(NodeId::new(addr, cluster.clock_millis()), PostcardCodec)
        .config(cluster.plan.config.clone())
        .random_seed(cluster.rng.below(u64::MAX))
        .pause_tolerance(cluster.pause_tolerance)
        .seeds([cluster.addr(FIRST_DEVICE)]);
    let driver = DriverMachine::start(config, cluster.now()).expect("a valid configuration");
    let network = &mut cluster.network;
    network.remove(&addr);
    network.set_place(&addr, index % cluster.world.regions);
    network.insert(addr, Endpoint::new(driver));
}

/// Occasionally reboots a device.
pub(super) fn act(cluster: &mut Cluster<'_>) {
    let others = cluster.world.devices.saturating_sub(DEVICE_SEEDS);
    if others > 0 && cluster.rng.below(40) == 0 {
        let index = DEVICE_SEEDS + cluster.rng.below(others.into()) as u16;
        cluster.note(format!("{} reboots", FIRST_DEVICE + index));
        boot(cluster, index);
    }
}
