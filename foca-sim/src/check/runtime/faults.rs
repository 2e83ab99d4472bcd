//! Fault injection for runtime checks.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use super::cluster::Cluster;
use super::process::host_of;
use crate::Access;
use crate::check::fault::non_seed;
use crate::check::process_faults::ProcessFault;
use crate::check::{Fault, Planned};

/// The index under which a drill registers its fault. It cannot collide with a random fault's
/// index, because all random faults have ended by then.
pub(super) const DRILL: usize = 0;

/// A predicate that returns whether datagrams from one host to another are dropped.
type Cut = Rc<dyn Fn(u16, u16) -> bool>;

/// The faults that are in effect, by their index in the plan.
#[derive(Default)]
pub(super) struct Faults {
    cuts: BTreeMap<usize, Cut>,
    /// Indices of the faults that restart a process when they end.
    restarts: BTreeSet<usize>,
}

impl Faults {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "plans for the runtime have no other faults"
    )]
    pub(super) fn start(&mut self, cluster: &mut Cluster<'_>, planned: &Planned) {
        let nodes = cluster.plan.nodes;
        let index = planned.index;
        let mut degrade = |who: u16, fault: ProcessFault| {
            let addr = cluster.addr(who % nodes);
            if cluster.network.machine(&addr).is_some() {
                cluster
                    .process_faults
                    .start(&mut cluster.network, index, addr, fault);
            }
        };

        match planned.fault {
            Fault::Pause { who } => {
                degrade(who, ProcessFault::Paused);
                if index % 2 == 1 {
                    cluster.freeze_clock(who % nodes);
                }
            }
            Fault::Block { who } => degrade(who, ProcessFault::Blocked),
            Fault::Slow { who, per_datagram } => degrade(who, ProcessFault::Slow(per_datagram)),
            Fault::Crash { who } => drop(cluster.crash(non_seed(who, nodes))),
            Fault::Leave { who } => cluster.leave(non_seed(who, nodes)),
            Fault::Restart { who, .. } if cluster.crash(who % nodes) => {
                self.restarts.insert(index);
            }
            Fault::Return { who, .. } if cluster.processes.contains_key(&(who % nodes)) => {
                cluster.leave(who % nodes);
                self.restarts.insert(index);
            }
            Fault::Move { who } if cluster.crash(non_seed(who, nodes)) => {
                *cluster.moves.entry(non_seed(who, nodes)).or_default() += 1;
                self.restarts.insert(index);
            }
            Fault::Narrow { who, access } => {
                let addr = cluster.addr(who % nodes);
                cluster.network.set_access(&addr, access.to_access());
            }
            Fault::Cut { from, to } => {
                self.cut(cluster, index, move |a, b| {
                    from.contains(a) && to.contains(b)
                });
            }
            Fault::Partition { group } => {
                self.cut(cluster, index, move |a, b| {
                    group.contains(a) != group.contains(b)
                });
            }
            Fault::Isolate { who } => self.isolate(cluster, index, vec![who % nodes]),
            // A process cannot tell a jump of its monotonic clock from a pause.
            Fault::Jump { who, by } if cluster.plan.has(crate::check::Feature::Pauses) => {
                let addr = cluster.addr(who % nodes);
                if cluster.network.machine(&addr).is_some() {
                    cluster.network.jump_clock(&addr, by);
                }
            }
            _ => {}
        }
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other faults end through their index"
    )]
    pub(super) fn end(&mut self, cluster: &mut Cluster<'_>, planned: &Planned) {
        let nodes = cluster.plan.nodes;
        cluster.resume(planned.index);
        self.heal(cluster, planned.index);
        let host = match planned.fault {
            Fault::Restart { who, .. } | Fault::Return { who, .. } => who % nodes,
            Fault::Move { who } => non_seed(who, nodes),
            Fault::Narrow { who, .. } => {
                let moves = cluster.moves.get(&(who % nodes)).copied();
                for moves in 0..=moves.unwrap_or_default() {
                    let addr = super::process::host_addr(who % nodes, moves);
                    cluster.network.set_access(&addr, Access::default());
                }
                return;
            }
            _ => return,
        };
        if self.restarts.remove(&planned.index) {
            if cluster.processes.contains_key(&host) {
                cluster.restarts_pending.insert(host);
            } else {
                cluster.start(host);
            }
        }
    }

    /// Partitions `hosts` from all other hosts.
    pub(super) fn isolate(&mut self, cluster: &mut Cluster<'_>, index: usize, hosts: Vec<u16>) {
        self.cut(cluster, index, move |a, b| {
            hosts.contains(&a) != hosts.contains(&b)
        });
    }

    pub(super) fn cut(
        &mut self,
        cluster: &mut Cluster<'_>,
        index: usize,
        blocks: impl Fn(u16, u16) -> bool + 'static,
    ) {
        self.cuts.insert(index, Rc::new(blocks));
        self.apply_cuts(cluster);
    }

    pub(super) fn heal(&mut self, cluster: &mut Cluster<'_>, index: usize) {
        if self.cuts.remove(&index).is_some() {
            self.apply_cuts(cluster);
        }
    }

    fn apply_cuts(&self, cluster: &mut Cluster<'_>) {
        let cuts: Vec<Cut> = self.cuts.values().cloned().collect();
        cluster.network.partition(move |from, to| {
            cuts.iter().any(|blocks| blocks(host_of(from), host_of(to)))
        });
    }
}
