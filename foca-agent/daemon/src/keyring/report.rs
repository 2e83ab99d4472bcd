//! The key IDs that an agent reports to its peers.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use foca_runtime_tokio::crypto::{KeyId, KeyUse};
use foca_runtime_tokio::{Handle, State};
use serde::{Deserialize, Serialize};

use crate::util::mutex::lock;

/// Name of the built-in query that an agent responds to with its [`Keys`].
pub(crate) const KEYS: &str = "_keys";

/// Name of the built-in query that the runtime responds to, with the `accepts` and `sends` of
/// [`Keys`].
pub(crate) const KEY_IDS: &str = "_key_ids";

/// Error code of [`KEY_IDS`]: the member does not know its keys.
pub(crate) const KEYS_UNKNOWN: u8 = 1;

/// Error code of [`KEY_IDS`]: the response does not fit into one of the member's datagrams.
pub(crate) const RESPONSE_TOO_LONG: u8 = 2;

/// The word that key reports use in place of a key ID for unencrypted traffic.
pub(crate) const PLAINTEXT: &str = "plaintext";

/// Maximum length of each list of departed members in a report, so that it fits in a response.
const DEPARTED_MAX: usize = 8;

/// Formats a key ID, where `None` means unencrypted.
pub(crate) fn key_name(id: Option<KeyId>) -> String {
    id.map_or_else(|| PLAINTEXT.to_owned(), |id| id.to_string())
}

/// The response to a [`KEYS`] query.
#[derive(Deserialize, Serialize)]
pub(crate) struct Keys {
    pub(crate) accepts: Vec<String>,
    pub(crate) sends: String,
    /// ID of the key that a reload most recently added or, if none was added, made the sending key.
    /// It distinguishes step 1 of a rotation (new key accepted) from step 2 (new key used for
    /// sending).
    pub(crate) newest: Option<String>,
    /// The first members that the agent lists as failed, because an agent that started after a
    /// failure does not know of it. Applications do not send this.
    #[serde(default)]
    pub(crate) failed: Vec<SocketAddr>,
    /// The first members that it lists as having left.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) left: Vec<SocketAddr>,
}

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
