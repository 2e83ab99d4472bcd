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
use crate::check::cluster::Stage;
use crate::check::feature::Feature;
use crate::check::identity::Id;
use crate::check::plan::Plan;
use crate::check::trace::{Happening, Process};

/// The processes that list a generation as down, or `None` until it is confirmed dead.
type Observers = Option<BTreeSet<Process>>;

pub(crate) struct Resurrection {
    /// Whether this run allows stale or forged updates to be accepted.
    is_exempt: bool,
    final_declarations: bool,
    running: BTreeMap<Id, BTreeSet<Process>>,
    /// The highest incarnation of each generation across all its processes.
    incarnations: BTreeMap<Id, u32>,
    dead: BTreeMap<Id, Observers>,
    /// When each process last reported a generation as down or left.
    reported_gone: BTreeMap<(Process, Id), Instant>,
    /// When each process last withdrew its Down declarations.
    withdrew: BTreeMap<Process, Instant>,
    shown: BTreeMap<Process, (Id, u32)>,
    /// Suspected violations. A refutation just before would excuse them, but it only becomes
    /// visible in the next datagram.
    uncertain: Vec<(Process, Violation)>,
    /// The identity and incarnation of each process at the previous tick.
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
            withdrew: BTreeMap::new(),
            shown: BTreeMap::new(),
            uncertain: vec![],
            seen: BTreeMap::new(),
        }
    }

    fn began(&mut self, process: Process, id: Id) {
        self.running.entry(id).or_default().insert(process);
        self.dead.remove(&id);
    }

    fn ended(&mut self, process: Process, id: Id, incarnation: u32) {
        let greatest = self.incarnations.entry(id).or_default();
        *greatest = incarnation.max(*greatest);
        let running = self.running.entry(id).or_default();
        running.remove(&process);
        if running.is_empty() {
            self.dead.insert(id, None);
        }
    }

    fn withdrew(&mut self, at: Instant, process: Process) {
        self.withdrew.insert(process, at);
        for mourners in self.dead.values_mut().flatten() {
            mourners.remove(&process);
        }
    }

    fn is_up(&mut self, at: Instant, process: Process, id: Id) {
        let mourners = self.dead.get(&id).and_then(Option::as_ref);
        if self.is_exempt || mourners.is_none_or(|mourners| !mourners.contains(&process)) {
            return;
        }
        let violation = Violation {
            rule: Rule::Resurrection,
            at,
            expected: format!("{id} runs no more, and everybody held it down"),
            seen: format!("{} reports it as up", process.addr),
        };
        self.uncertain.push((process, violation));
    }

    /// Handles a refutation: the process sent a higher incarnation than before.
    fn raised(&mut self, at: Instant, process: Process) {
        self.withdrew(at, process);
        let at_once = |(by, it): &(Process, Violation)| *by == process && it.at == at;
        self.uncertain.retain(|uncertain| !at_once(uncertain));
    }

    /// Fails on the first suspected violation that no refutation since the previous tick excuses.
    fn unexplained(&mut self, stage: &Stage<'_>) -> Result<(), Violation> {
        let present = stage.participants();
        let now: BTreeMap<_, _> = present
            .map(|it| {
                let foca = it.foca();
                (it.process(), (*foca.identity(), foca.incarnation()))
            })
            .collect();
        let refuted = |process: Process| now.get(&process) > self.seen.get(&process);
        let wrong = self.uncertain.iter().find(|(by, _)| !refuted(*by));
        let wrong = wrong.map(|(_, violation)| violation.clone());
        self.uncertain.clear();
        self.seen = now;
        wrong.map_or(Ok(()), Err)
    }
}

impl Checker for Resurrection {
    fn hear(&mut self, at: Instant, happening: &Happening) -> Result<(), Violation> {
        match happening {
            Happening::Began { process, id } => self.began(*process, *id),
            Happening::Ended {
                process,
                id,
                incarnation,
            } => {
                self.ended(*process, *id, *incarnation);
            }
            Happening::Sent {
                process,
                says: Some(says),
                ..
            } => {
                let before = self.shown.insert(*process, *says);
                let raised = before.is_some_and(|before| before < *says);
                raised.then(|| self.raised(at, *process));
            }
            Happening::Reported { process, event } => match event {
                Event::Alone | Event::Renewed(_) => self.withdrew(at, *process),
                Event::MemberUp(id) | Event::Renamed { to: id, .. } => {
                    self.is_up(at, *process, *id);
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

    fn look(&mut self, stage: &Stage<'_>) -> Result<(), Violation> {
        self.unexplained(stage)?;
        for (id, dead) in self.dead.iter_mut().filter(|(_, it)| it.is_none()) {
            let last = self.incarnations.get(id).copied().unwrap_or(0);
            let mut mourners = BTreeSet::new();
            let buried = stage.participants().all(|subject| {
                let Some(member) = subject.foca().member(&id.addr) else {
                    return true;
                };
                let is_final = self.final_declarations || member.incarnation >= last;
                let down = member.id == *id && !member.state.is_active() && is_final;
                let process = subject.process();
                let gone = self.reported_gone.get(&(process, *id));
                let withdrew = self.withdrew.get(&process);
                // Only a node's own declarations are withdrawn, but the checker cannot tell them
                // from gossiped ones.
                if down && (withdrew.is_none() || withdrew < gone) {
                    mourners.insert(process);
                }
                down || member.id.life > id.life
            });
            if buried {
                *dead = Some(mourners);
            }
        }
        Ok(())
    }
}
