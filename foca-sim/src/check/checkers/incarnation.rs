//! The `incarnation` rule: the incarnation that a process sends never decreases within a
//! generation.

use std::collections::BTreeMap;

use foca_core::Instant;

use crate::check::checker::{Checker, Rule, Violation};
use crate::check::identity::Id;
use crate::check::trace::{Process, TraceEvent};

/// Tracks the highest incarnation number that each process has sent. Tracking is per process,
/// because a process that restarts with the same identity does not know its previous incarnation.
#[derive(Default)]
pub(crate) struct Incarnation {
    shown: BTreeMap<(Process, Id), u32>,
}

impl Checker for Incarnation {
    fn handle_event(&mut self, at: Instant, entry: &TraceEvent) -> Result<(), Violation> {
        let TraceEvent::Sent {
            process,
            sender: Some((id, incarnation)),
            ..
        } = *entry
        else {
            return Ok(());
        };
        let shown = self.shown.entry((process, id)).or_default();
        if incarnation < *shown {
            return Err(Violation {
                rule: Rule::Incarnation,
                at,
                expected: format!("{id} sends no incarnation below {shown}, which it sent earlier"),
                seen: format!("it sends {incarnation}"),
            });
        }
        *shown = incarnation;
        Ok(())
    }
}
