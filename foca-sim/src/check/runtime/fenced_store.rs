//! A model of an external store that checks the fencing token of each write by a leader.

use foca_runtime::Leadership;

/// A database row protected by a fencing token, as in `docs/ELECTIONS.md`.
#[derive(Default)]
pub(super) struct Store {
    token: u64,
    holder: String,
}

impl Store {
    /// Attempts a write. Fails with the stored token if that fences the writer off.
    pub(super) fn write(&mut self, term: &Leadership) -> Result<(), u64> {
        if term.token < self.token || (term.token == self.token && term.holder != self.holder) {
            return Err(self.token);
        }
        self.token = term.token;
        self.holder.clone_from(&term.holder);
        Ok(())
    }

    /// Simulates a write from a process outside the cluster.
    pub(super) fn stray_write(&mut self, token: u64) {
        if token > self.token {
            self.token = token;
            "stray".clone_into(&mut self.holder);
        }
    }
}
