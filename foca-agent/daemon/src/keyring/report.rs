//! The key IDs that an agent reports to its peers.

use std::sync::{Arc, Mutex};

use foca_agent_api::keys::{Keys, PLAINTEXT, key_name};
use foca_agent_os::mutex::lock;
use foca_runtime_tokio::crypto::{KeyId, KeyUse};
use foca_runtime_tokio::{Handle, State};

/// Maximum length of each list of departed members in a report, so that it fits in a response.
const DEPARTED_MAX: usize = 8;

/// A builder of [`Keys`] responses, which remembers the newest key. Clones share that state.
#[derive(Clone, Default)]
pub(crate) struct KeyReporter {
    sends_plaintext: bool,
    newest: Arc<Mutex<Option<KeyId>>>,
}

impl KeyReporter {
    pub(crate) fn new(sends_plaintext: bool) -> Self {
        Self {
            sends_plaintext,
            newest: Arc::default(),
        }
    }

    /// Records that a reload replaced the keys `before` with `after`.
    pub(crate) fn record_reload(&self, before: &[KeyUse], after: &[KeyUse]) {
        let ids = |keys: &[KeyUse]| keys.iter().filter_map(|key| key.id).collect::<Vec<_>>();
        let before = ids(before);
        let after = ids(after);
        let added = after.iter().find(|id| !before.contains(id));
        let promoted = after.first().filter(|id| before.first() != Some(id));
        let mut newest = lock(&self.newest);
        let kept = newest.filter(|id| after.contains(id));
        *newest = added.copied().or(kept).or_else(|| promoted.copied());
    }

    pub(crate) fn report(&self, handle: &Handle) -> Keys {
        let mut accepts: Vec<String> = handle.keys().iter().map(|key| key_name(key.id)).collect();
        if accepts.is_empty() {
            accepts.push(PLAINTEXT.to_owned());
        }
        let sends = if self.sends_plaintext {
            PLAINTEXT
        } else {
            &accepts[0]
        };
        let newest = *lock(&self.newest);
        let view = handle.view();
        let departed = |state| {
            let members = view.gone().filter(|member| member.state == state);
            let addrs = members.map(|member| member.id.socket_addr());
            addrs.take(DEPARTED_MAX).collect()
        };
        Keys {
            sends: sends.to_owned(),
            accepts,
            newest: newest.map(|id| id.to_string()),
            failed: departed(State::Down),
            left: departed(State::Left),
        }
    }
}
