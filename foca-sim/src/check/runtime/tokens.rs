//! The check of the fencing tokens and holders that elections hand out.

use std::collections::BTreeMap;

use foca_runtime::Leadership;

/// What each process has been handed so far. Processes are identified by their numbers.
#[derive(Default)]
pub(super) struct Tokens {
    process_of_holder: BTreeMap<String, usize>,
    latest: BTreeMap<usize, Leadership>,
    /// The greatest token that each process has passed to `rejected`.
    rejected: BTreeMap<usize, u64>,
}

impl Tokens {
    /// Records that `process` was handed `term`. Fails if that breaks the fencing guarantee.
    pub(super) fn check(&mut self, process: usize, term: &Leadership) -> Result<(), String> {
        let Leadership { token, holder, .. } = term;
        let other = self.process_of_holder.insert(holder.clone(), process);
        if other.is_some_and(|other| other != process) {
            return Err(format!("another process has led as {holder}"));
        }
        if let Some(before) = self.latest.insert(process, term.clone())
            && before != *term
            && before.token >= *token
        {
            return Err(format!("{term:?} follows {before:?}"));
        }
        match self.rejected.get(&process) {
            Some(stored) if stored >= token => {
                Err(format!("{term:?} after a rejection by {stored}"))
            }
            Some(_) | None => Ok(()),
        }
    }

    pub(super) fn on_rejected(&mut self, process: usize, stored: u64) {
        let greatest = self.rejected.entry(process).or_default();
        *greatest = stored.max(*greatest);
    }
}
