//! A model of an external store that checks the fencing token of each write by a leader.

/// A database row protected by a fencing token, as in `docs/METADATA.md`.
#[derive(Default)]
pub(super) struct Store {
    token: u64,
    holder: String,
    /// The number of the process that made the most recent accepted write.
    writer: Option<usize>,
}

/// The result of a write to the store.
pub(super) enum Write {
    Accepted,
    /// The write was accepted, although another process has written with the same fencing token.
    /// Contains the number of that process.
    SharedWith(usize),
    /// The write was rejected. Contains the fencing token in the store.
    Rejected(u64),
}

impl Store {
    /// Attempts a write with a fencing token.
    pub(super) fn write(&mut self, process: usize, token: u64, holder: String) -> Write {
        if token < self.token || (token == self.token && holder != self.holder) {
            return Write::Rejected(self.token);
        }
        let previous = self.writer.replace(process).filter(|_| token == self.token);
        self.token = token;
        self.holder = holder;
        match previous {
            Some(other) if other != process => Write::SharedWith(other),
            Some(_) | None => Write::Accepted,
        }
    }

    /// Simulates a write from a process outside the cluster.
    pub(super) fn stray_write(&mut self, token: u64) {
        if token > self.token {
            *self = Self {
                token,
                holder: "stray".to_owned(),
                writer: None,
            };
        }
    }
}
