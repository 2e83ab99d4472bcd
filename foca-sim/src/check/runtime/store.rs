//! A model of the fenced store that leaders write to.

/// A row with a fencing token, as in `docs/METADATA.md`.
#[derive(Default)]
pub(super) struct Store {
    token: u64,
    holder: Option<String>,
    /// The process of the last accepted write.
    writer: Option<usize>,
}

/// The result of a write to the store.
pub(super) enum Write {
    Accepted,
    /// Accepted, although this other process has written under the same token.
    SharedWith(usize),
    /// Rejected, with the stored token.
    Rejected(u64),
}

impl Store {
    /// Attempts a fenced write. Without `holder`, only tokens are compared, as in version 0.1.0.
    pub(super) fn write(&mut self, process: usize, token: u64, holder: Option<String>) -> Write {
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
                holder: Some("stray".to_owned()),
                writer: None,
            };
        }
    }
}
