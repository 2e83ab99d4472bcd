//! A job that is due once in each probe period, on whichever candidate leads.
//!
//! As with `foca-agent lead`, each candidate waits until it knows a leader, and runs the tick if
//! that is itself. So a stalled leader that stays runs its ticks late, and one that is replaced
//! loses them.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use crate::cluster::Cluster;

/// How long a candidate waits for a leader.
const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Default)]
pub(crate) struct Ticks {
    /// How often each tick has run.
    runs: Vec<u32>,
    /// The first tick that each candidate has neither run nor skipped.
    next: BTreeMap<SocketAddr, usize>,
}

impl Ticks {
    /// Runs or skips the ticks that are due at a time after the start of the event.
    pub(crate) fn run(&mut self, cluster: &Cluster, time: Duration) {
        let due_by = |time: Duration| time.div_duration_f64(cluster.case.probe_period()) as usize;
        let expired = due_by(time.saturating_sub(TIMEOUT));
        self.runs.resize(due_by(time), 0);

        for (addr, election) in cluster.running_candidates() {
            let Some(leader) = election.leader() else {
                continue;
            };
            let first = self.next.insert(addr, self.runs.len()).unwrap_or(0);
            for runs in &mut self.runs[first.max(expired)..] {
                *runs += u32::from(leader.is_me);
            }
        }
    }

    pub(crate) fn lost(&self) -> usize {
        self.runs.iter().filter(|runs| **runs == 0).count()
    }

    pub(crate) fn repeated(&self) -> usize {
        self.runs.iter().filter(|runs| **runs > 1).count()
    }
}
