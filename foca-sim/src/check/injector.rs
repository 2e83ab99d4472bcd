//! Fault injection for protocol checks.

use std::collections::BTreeMap;
use std::time::Duration;

use super::bad_datagrams::{from_unknown_peer, garbage};
use super::cluster::{Cluster, SavedState};
use super::fault::{Fault, Life, Planned, non_seed};
use super::insider::forge;
use super::process_faults::{ProcessFault, ProcessFaults};
use crate::{Access, Link};
use foca_sim_network::random::Dice;

/// Starts and ends the faults of a plan, and tracks those in progress.
#[derive(Default)]
pub(crate) struct FaultInjector {
    /// Crashed processes that are due to restart, by member index.
    pending_restarts: BTreeMap<u16, PendingRestart>,
    process_faults: ProcessFaults,
    /// Active sources of forged or unsolicited datagrams, by fault index.
    senders: BTreeMap<usize, Sender>,
}

struct PendingRestart {
    state: SavedState,
    life: Life,
    restores_members: bool,
}

/// A simulated sender that delivers forged or unsolicited datagrams to one member at a fixed rate.
struct Sender {
    to: u16,
    per_second: u16,
    rng: Dice,
    /// Whether the sender is an attacker that forges updates with the cluster key. Otherwise it is
    /// an unknown peer that floods requests.
    is_insider: bool,
}

impl FaultInjector {
    /// Starts a fault. Does nothing if the target member is not running.
    pub(crate) fn start(&mut self, cluster: &mut Cluster<'_>, planned: &Planned) {
        let nodes = cluster.plan.nodes;
        let Planned { index, salt, .. } = *planned;
        let addr = |cluster: &Cluster<'_>, who: u16| cluster.addr_of(who % nodes);
        let mut degrade = |who: u16, fault: ProcessFault| {
            let addr = addr(cluster, who);
            self.process_faults
                .start(&mut cluster.network, index, addr, fault);
        };

        match planned.fault {
            Fault::Crash { who } => {
                cluster.crash(cluster.addr_of(non_seed(who, nodes)));
                // Cancel any pending restart of this member.
                self.pending_restarts.remove(&non_seed(who, nodes));
            }
            Fault::Restart { who, life, saved } => {
                if let Some(saved_state) = cluster.crash(addr(cluster, who)) {
                    let restart = PendingRestart {
                        state: saved_state,
                        life,
                        restores_members: saved,
                    };
                    self.pending_restarts.insert(who % nodes, restart);
                }
            }
            Fault::Leave { who } => leave(cluster, cluster.addr_of(non_seed(who, nodes))),
            Fault::Return { who, .. } => leave(cluster, addr(cluster, who)),
            Fault::Move { who } => cluster.relocate(non_seed(who, nodes)),
            Fault::Rename { who } => change_identity(cluster, addr(cluster, who), Life::Next),
            Fault::Change { who, per_cent } => {
                scale_probe_period(cluster, addr(cluster, who), per_cent)
            }
            Fault::Pause { who } => degrade(who, ProcessFault::Paused),
            Fault::Block { who } => degrade(who, ProcessFault::Blocked),
            Fault::Slow { who, per_datagram } => degrade(who, ProcessFault::Slow(per_datagram)),
            Fault::Narrow { who, access } => {
                let addr = addr(cluster, who);
                cluster.network.set_access(&addr, access.to_access());
            }
            Fault::Cut { from, to } => {
                cluster.cut(index, |one, other| from.contains(one) && to.contains(other))
            }
            Fault::Partition { group } => cluster.cut(index, |one, other| {
                group.contains(one) != group.contains(other)
            }),
            Fault::Isolate { who } => cluster.cut(index, |one, other| {
                (one == who % nodes) != (other == who % nodes)
            }),
            Fault::Jump { who, by } => cluster.jump(addr(cluster, who), by),
            Fault::Garbage { who, count } => {
                inject_garbage(cluster, addr(cluster, who), count, salt)
            }
            Fault::Replay { who, count } => replay(cluster, addr(cluster, who), count, salt),
            Fault::Flood { who, per_second } | Fault::Insider { who, per_second } => {
                let sender = Sender {
                    to: who % nodes,
                    per_second,
                    rng: Dice::new(salt),
                    is_insider: matches!(planned.fault, Fault::Insider { .. }),
                };
                self.senders.insert(index, sender);
            }
            Fault::Broadcast { who, count } => broadcast(cluster, addr(cluster, who), count, salt),
        }
    }

    pub(crate) fn end(&mut self, cluster: &mut Cluster<'_>, planned: &Planned) {
        let nodes = cluster.plan.nodes;
        let addr = |cluster: &Cluster<'_>, who: u16| cluster.addr_of(who % nodes);
        let has_left = |cluster: &Cluster<'_>, addr: u16| {
            let node = cluster.network.machine(&addr);
            node.is_some_and(|node| !node.is_active())
        };

        match planned.fault {
            Fault::Restart { who, .. } => {
                if let Some(restart) = self.pending_restarts.remove(&(who % nodes)) {
                    cluster.restart(restart.state, restart.life, restart.restores_members);
                }
            }
            Fault::Leave { who } => {
                let addr = cluster.addr_of(non_seed(who, nodes));
                if has_left(cluster, addr) {
                    cluster.crash(addr);
                }
            }
            Fault::Return { who, life } => {
                let addr = addr(cluster, who);
                if has_left(cluster, addr) {
                    change_identity(cluster, addr, life);
                }
            }
            Fault::Change { who, .. } => scale_probe_period(cluster, addr(cluster, who), 100),
            Fault::Pause { .. } | Fault::Block { .. } | Fault::Slow { .. } => {
                self.process_faults.end(&mut cluster.network, planned.index);
            }
            Fault::Narrow { who, .. } => {
                let addr = addr(cluster, who);
                cluster.network.set_access(&addr, Access::default());
            }
            Fault::Cut { .. } | Fault::Partition { .. } | Fault::Isolate { .. } => {
                cluster.heal(planned.index);
            }
            Fault::Flood { .. } | Fault::Insider { .. } => {
                self.senders.remove(&planned.index);
            }
            Fault::Crash { .. }
            | Fault::Move { .. }
            | Fault::Rename { .. }
            | Fault::Jump { .. }
            | Fault::Garbage { .. }
            | Fault::Replay { .. }
            | Fault::Broadcast { .. } => {}
        }
    }

    /// Injects the datagrams that flooding peers and attackers send in an interval of length
    /// `time`.
    pub(crate) fn send(&mut self, cluster: &mut Cluster<'_>, time: Duration) {
        let wire = cluster.plan.config.wire;
        for sender in self.senders.values_mut() {
            let to = cluster.addr_of(sender.to);
            let count = u128::from(sender.per_second) * time.as_millis() / 1_000;
            for _ in 0..count {
                let Some(node) = cluster.network.machine(&to) else {
                    break;
                };
                let identity = *node.foca().identity();
                let datagram = if sender.is_insider {
                    forge(&mut sender.rng, cluster, &to)
                } else {
                    from_unknown_peer(&mut sender.rng, wire, identity)
                };
                cluster.network.inject(&to, &datagram);
            }
        }
    }

    /// Restores the default links and probe period, and stops the processes that have left.
    pub(crate) fn restore_network(cluster: &mut Cluster<'_>) {
        cluster.set_links(&Link::default(), Duration::ZERO);
        let addrs: Vec<u16> = cluster.network.machines().map(|(addr, _)| *addr).collect();
        for addr in addrs {
            scale_probe_period(cluster, addr, 100);
            let node = cluster.network.machine(&addr);
            if node.is_some_and(|node| !node.is_active()) {
                cluster.crash(addr);
            }
        }
    }
}

fn leave(cluster: &mut Cluster<'_>, addr: u16) {
    cluster.command(addr, |foca, now| foca.leave(now));
}

/// Makes a member rejoin. It uses its next generation if `life` is `Life::Next`, and otherwise
/// keeps its generation.
fn change_identity(cluster: &mut Cluster<'_>, addr: u16, life: Life) {
    cluster.command(addr, |foca, now| {
        let mut id = *foca.identity();
        if life == Life::Next {
            id.life += 1;
        }
        // Fails if the member is active and the identity is unchanged, which is harmless.
        let _ = foca.set_identity(now, id);
    });
}

fn scale_probe_period(cluster: &mut Cluster<'_>, addr: u16, per_cent: u32) {
    let plan = cluster.plan;
    cluster.command(addr, |foca, now| {
        let period = plan.config.probe_period * per_cent / 100;
        let changed = foca
            .config()
            .with(|settings| settings.probe_period = period);
        // Skip periods that are too short for the round-trip timeout.
        if let Ok(config) = changed
            && config != *foca.config()
        {
            let _ = foca.set_config(now, config);
        }
    });
}

fn inject_garbage(cluster: &mut Cluster<'_>, addr: u16, count: u16, salt: u64) {
    let mut rng = Dice::new(salt);
    for _ in 0..count {
        let datagram = garbage(&mut rng, cluster.plan.config.wire, &cluster.trace);
        cluster.network.inject(&addr, &datagram);
    }
}

fn replay(cluster: &mut Cluster<'_>, addr: u16, count: u16, salt: u64) {
    let mut rng = Dice::new(salt);
    for _ in 0..count {
        let choice = rng.below(u64::MAX);
        if let Some((to, datagram)) = cluster.trace.captured(choice) {
            let to = if choice.is_multiple_of(2) { to } else { addr };
            cluster.network.inject(&to, &datagram);
        }
    }
}

fn broadcast(cluster: &mut Cluster<'_>, addr: u16, count: u16, salt: u64) {
    let mut rng = Dice::new(salt);
    for _ in 0..count {
        let mut item = vec![7; rng.below(100) as usize + 4];
        item[..4].copy_from_slice(&(rng.below(1 << 32) as u32).to_be_bytes());
        cluster.command(addr, |foca, now| {
            // Fails if the item does not fit or the member has left, which is harmless.
            let _ = foca.broadcast(now, &item);
        });
    }
}
