//! The `resurrection` rule: stale updates never bring a dead member back.
//!
//! A generation is *confirmed dead* when no process runs it, and every active process that knows it
//! either lists it as down at its last incarnation or knows a later generation at its address. From
//! then on none of those processes may report it as up, or as replacing another generation, unless
//! it runs again.
//!
//! Exemptions:
//!
//! - processes that have been alone or refuted a suspicion since listing it as down, because that
//!   withdraws their own Down declarations;
//! - processes that learned of the generation later;
//! - clusters whose tombstones expire quickly, where an old datagram looks new;
//! - clusters with an insider, which can report any member as alive.

use std::collections::{BTreeMap, BTreeSet};

use foca_core::{Event, Instant, Rules};

use crate::check::checker::{Checker, Rule, Violation};
use crate::check::cluster::Cluster;
use crate::check::feature::Feature;
use crate::check::identity::Id;
use crate::check::plan::Plan;
use crate::check::trace::{Process, TraceEvent};

/// The processes that list a stopped member as down, or `None` until all that know the member agree
/// that it is dead.
type Observers = Option<BTreeSet<Process>>;

pub(crate) struct Resurrection {
    /// Whether the resurrection check is skipped, because in this run members may legitimately
    /// accept stale or forged updates.
    is_exempt: bool,
    final_declarations: bool,
    running: BTreeMap<Id, BTreeSet<Process>>,
    /// The highest incarnation that each identity reached in any process that ran under it.
    incarnations: BTreeMap<Id, u32>,
    dead: BTreeMap<Id, Observers>,
    /// When each process most recently reported each identity as down or left.
    reported_gone: BTreeMap<(Process, Id), Instant>,
    /// When each process most recently withdrew its declarations that peers are down.
    withdrawn_at: BTreeMap<Process, Instant>,
    last_sent: BTreeMap<Process, (Id, u32)>,
    /// Tentative violations, in which a process reported a dead member as up. That is allowed if
    /// the process has just refuted a suspicion of itself, but the refutation only becomes visible
    /// in its next datagram, so the verdict has to wait.
    suspected: Vec<(Process, Violation)>,
    /// The identity and incarnation of each process when the cluster state was previously checked.
    seen: BTreeMap<Process, (Id, u32)>,
}

impl Resurrection {
    pub(crate) fn new(plan: &Plan) -> Self {
        Self {
            is_exempt: plan.has(Feature::Forgetful) || plan.has(Feature::Insiders),
            final_declarations: plan.config.rules == Rules::Foca2,
            running: BTreeMap::new(),
            incarnations: BTreeMap::new(),
            dead: BTreeMap::new(),
            reported_gone: BTreeMap::new(),
            withdrawn_at: BTreeMap::new(),
            last_sent: BTreeMap::new(),
            suspected: vec![],
            seen: BTreeMap::new(),
        }
    }

    fn handle_identity_acquired(&mut self, process: Process, id: Id) {
        self.running.entry(id).or_default().insert(process);
        self.dead.remove(&id);
    }

    fn handle_identity_released(&mut self, process: Process, id: Id, incarnation: u32) {
        let greatest = self.incarnations.entry(id).or_default();
        *greatest = incarnation.max(*greatest);
        let running = self.running.entry(id).or_default();
        running.remove(&process);
        if running.is_empty() {
            self.dead.insert(id, None);
        }
    }

    fn withdraw_declarations(&mut self, at: Instant, process: Process) {
        self.withdrawn_at.insert(process, at);
        for observers in self.dead.values_mut().flatten() {
            observers.remove(&process);
        }
    }

    fn handle_up(&mut self, at: Instant, process: Process, id: Id) {
        let observers = self.dead.get(&id).and_then(Option::as_ref);
        if self.is_exempt || observers.is_none_or(|observers| !observers.contains(&process)) {
            return;
        }
        let violation = Violation {
            rule: Rule::Resurrection,
            at,
            expected: format!("{id} stays down: it has stopped and all peers listed it as down"),
            seen: format!("{} reports it as up", process.addr),
        };
        self.suspected.push((process, violation));
    }

    /// Handles a refutation: the process sent a higher incarnation than before.
    fn raised(&mut self, at: Instant, process: Process) {
        self.withdraw_declarations(at, process);
        let at_once = |(by, violation): &(Process, Violation)| *by == process && violation.at == at;
        self.suspected.retain(|suspected| !at_once(suspected));
    }

    /// Returns the first tentative violation that is now confirmed: a process revived a dead
    /// member, and has not refuted a suspicion since the previous check. Only such a refutation
    /// would have allowed the revival.
    fn check_suspected(&mut self, cluster: &Cluster<'_>) -> Result<(), Violation> {
        let active_ids = cluster.active_nodes();
        let now: BTreeMap<_, _> = active_ids
            .map(|node| {
                let foca = node.foca();
                (node.process(), (*foca.identity(), foca.incarnation()))
            })
            .collect();
        let refuted = |process: Process| now.get(&process) > self.seen.get(&process);
        let wrong = self
            .suspected
            .iter()
            .find(|(by, _)| !refuted(*by))
            .map(|(_, violation)| violation.clone());
        self.suspected.clear();
        self.seen = now;
        wrong.map_or(Ok(()), Err)
    }
}

impl Checker for Resurrection {
    fn handle_event(&mut self, at: Instant, entry: &TraceEvent) -> Result<(), Violation> {
        match entry {
            TraceEvent::IdentityAcquired { process, id } => {
                self.handle_identity_acquired(*process, *id)
            }
            TraceEvent::IdentityReleased {
                process,
                id,
                incarnation,
            } => {
                self.handle_identity_released(*process, *id, *incarnation);
            }
            TraceEvent::Sent {
                process,
                sender: Some(sender),
                ..
            } => {
                let before = self.last_sent.insert(*process, *sender);
                let raised = before.is_some_and(|before| before < *sender);
                raised.then(|| self.raised(at, *process));
            }
            TraceEvent::Reported { process, event } => match event {
                Event::Alone | Event::Renewed(_) => self.withdraw_declarations(at, *process),
                Event::MemberUp(id) | Event::Renamed { to: id, .. } => {
                    self.handle_up(at, *process, *id);
                }
                Event::MemberDown(id) | Event::MemberLeft(id) => {
                    self.reported_gone.insert((*process, *id), at);
                }
                _ => {}
            },
            _ => {}
        }
        Ok(())
    }

    fn check_state(&mut self, cluster: &Cluster<'_>) -> Result<(), Violation> {
        self.check_suspected(cluster)?;
        for (id, dead) in self
            .dead
            .iter_mut()
            .filter(|(_, observers)| observers.is_none())
        {
            let last = self.incarnations.get(id).copied().unwrap_or(0);
            let mut observers = BTreeSet::new();
            let is_confirmed_dead = cluster.active_nodes().all(|node| {
                let Some(member) = node.foca().member(&id.addr) else {
                    return true;
                };
                let is_final = self.final_declarations || member.incarnation >= last;
                let down = member.id == *id && !member.state.is_active() && is_final;
                let process = node.process();
                let gone = self.reported_gone.get(&(process, *id));
                let withdrawn_at = self.withdrawn_at.get(&process);
                // Only a node's own declarations are withdrawn, but the checker cannot tell them
                // from gossiped ones.
                if down && (withdrawn_at.is_none() || withdrawn_at < gone) {
                    observers.insert(process);
                }
                down || member.id.life > id.life
            });
            if is_confirmed_dead {
                *dead = Some(observers);
            }
        }
        Ok(())
    }
}
