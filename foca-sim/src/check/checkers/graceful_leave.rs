//! The `goodbye` rule: a member that received a leave notice does not report the sender as failed.
//!
//! A member counts as notified if it reported `MemberLeft`, or if it accepted a datagram from the
//! leaving process while listing the sender as active, in the same generation and at an incarnation
//! no higher than the datagram's. A member that missed the notice may legitimately report a
//! failure.
//!
//! The rule is skipped in three cases: under `Rules::Foca2`, where every leave looks like a
//! failure; when an attacker with the cluster key forges updates; and when tombstones expire
//! quickly.

use std::collections::BTreeSet;

use foca_core::{Event, Instant, Rules};

use crate::check::checker::{Checker, Rule, Violation};
use crate::check::feature::Feature;
use crate::check::identity::Id;
use crate::check::plan::Plan;
use crate::check::trace::{Process, TraceEvent};

pub(crate) struct GracefulLeave {
    is_enabled: bool,
    /// The identities of the members that are currently running. A leave notice from one of them is
    /// stale, because its sender has since rejoined with the same identity.
    running: BTreeSet<Id>,
    notified: BTreeSet<(Id, Process)>,
}

impl GracefulLeave {
    pub(crate) fn new(plan: &Plan) -> Self {
        Self {
            is_enabled: plan.config.rules == Rules::Native
                && !plan.has(Feature::Forgetful)
                && !plan.has(Feature::Insiders),
            running: BTreeSet::new(),
            notified: BTreeSet::new(),
        }
    }

    fn record_notice(&mut self, leaver: Id, process: Process) {
        if !self.running.contains(&leaver) {
            self.notified.insert((leaver, process));
        }
    }
}

impl Checker for GracefulLeave {
    fn handle_event(&mut self, at: Instant, entry: &TraceEvent) -> Result<(), Violation> {
        match entry {
            TraceEvent::LeaveReceived { process, leaver } => self.record_notice(*leaver, *process),
            TraceEvent::IdentityAcquired { id, .. } => {
                self.running.insert(*id);
                self.notified.retain(|(leaver, _)| leaver != id);
            }
            TraceEvent::IdentityReleased { id, .. } => {
                self.running.remove(id);
            }
            TraceEvent::Reported { process, event } => match event {
                Event::MemberLeft(leaver) => self.record_notice(*leaver, *process),
                Event::MemberDown(leaver)
                    if self.is_enabled && self.notified.contains(&(*leaver, *process)) =>
                {
                    return Err(Violation {
                        rule: Rule::Goodbye,
                        at,
                        expected: format!("{} reports that {leaver} left gracefully", process.addr),
                        seen: format!("it reports {leaver} as failed"),
                    });
                }
                _ => {}
            },
            _ => {}
        }
        Ok(())
    }
}
