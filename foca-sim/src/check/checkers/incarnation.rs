//! The `incarnation` rule: the incarnation that a process sends never decreases within a
//! generation.

use std::collections::BTreeMap;

use foca_core::Instant;

use crate::check::checker::{Checker, Rule, Violation};
use crate::check::identity::Id;
use crate::check::trace::{Happening, Process};

/// Tracks the highest incarnation sent. It is kept per process, because a process that restarts
/// with the same identity does not know its previous incarnation.
#[derive(Default)]
pub(crate) struct Incarnation {
    shown: BTreeMap<(Process, Id), u32>,
}

impl Checker for Incarnation {
    fn hear(&mut self, at: Instant, happening: &Happening) -> Result<(), Violation> {
        let Happening::Sent {
            process,
            says: Some((id, incarnation)),
            ..
        } = *happening
        else {
            return Ok(());
        };
        let shown = self.shown.entry((process, id)).or_default();
        if incarnation < *shown {
            return Err(Violation {
                rule: Rule::Incarnation,
                at,
                expected: format!("{id} sends no incarnation below {shown}, which it has shown"),
                seen: format!("it sends {incarnation}"),
            });
        }
        *shown = incarnation;
        Ok(())
    }
}
