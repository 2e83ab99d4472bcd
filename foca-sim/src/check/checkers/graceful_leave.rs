//! The `goodbye` rule: a member that received a leave notice does not report the sender as failed.
//!
//! A member counts as notified if it reported `MemberLeft`, or accepted a datagram from the leaving
//! process while listing that generation as active at no higher incarnation. A member that missed
//! the notice may legitimately report a failure.
//!
//! The rule is skipped under `Rules::Foca2`, where every leave looks like a failure, with an
//! insider, and when tombstones expire quickly.

use std::collections::BTreeSet;

use foca_core::{Event, Instant, Rules};

use crate::check::checker::{Checker, Rule, Violation};
use crate::check::feature::Feature;
use crate::check::identity::Id;
use crate::check::plan::Plan;
use crate::check::trace::{Happening, Process};

pub(crate) struct Goodbye {
    told_apart: bool,
    /// Running identities. A leave notice is stale if its sender has rejoined with the same
    /// identity.
    running: BTreeSet<Id>,
    heard: BTreeSet<(Id, Process)>,
}

impl Goodbye {
    pub(crate) fn new(plan: &Plan) -> Self {
        Self {
            told_apart: plan.config.rules == Rules::Native
                && !plan.has(Feature::Forgetful)
                && !plan.has(Feature::Insiders),
            running: BTreeSet::new(),
            heard: BTreeSet::new(),
        }
    }

    fn heard(&mut self, of: Id, process: Process) {
        if !self.running.contains(&of) {
            self.heard.insert((of, process));
        }
    }
}

impl Checker for Goodbye {
    fn hear(&mut self, at: Instant, happening: &Happening) -> Result<(), Violation> {
        match happening {
            Happening::HeardGoodbye { process, of } => self.heard(*of, *process),
            Happening::Began { id, .. } => {
                self.running.insert(*id);
                self.heard.retain(|(of, _)| of != id);
            }
            Happening::Ended { id, .. } => {
                self.running.remove(id);
            }
            Happening::Reported { process, event } => match event {
                Event::MemberLeft(of) => self.heard(*of, *process),
                Event::MemberDown(of)
                    if self.told_apart && self.heard.contains(&(*of, *process)) =>
                {
                    return Err(Violation {
                        rule: Rule::Goodbye,
                        at,
                        expected: format!("{} heard the goodbye of {of}", process.addr),
                        seen: format!("it reports {of} as failed"),
                    });
                }
                _ => {}
            },
            _ => {}
        }
        Ok(())
    }
}
