//! Checks that a member which received a goodbye does not report a failure.
//!
//! A member has received it if it accepted a datagram of the leaving process while it listed that generation as active
//! at no later incarnation, or if it reported `MemberLeft`. A member that the goodbye did not reach may detect the
//! missing answers and report a failure. Under `Rules::Foca2` leaving looks like a failure to all members. Not checked
//! with an insider, or where members forget dead ones soon.

use std::collections::BTreeSet;

use foca_core::{Event, Instant, Rules};

use crate::check::checker::{Checker, Rule, Violation};
use crate::check::feature::Feature;
use crate::check::identity::Id;
use crate::check::plan::Plan;
use crate::check::trace::{Happening, Process};

pub(crate) struct Goodbye {
    told_apart: bool,
    /// A goodbye that arrives after its sender returned with the same identity is outdated.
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
