//! The built-in queries for keys.

use std::net::SocketAddr;

use foca_runtime_tokio::crypto::{ClusterTag, KeyId};
use serde::{Deserialize, Serialize};

/// Name of the built-in query that an agent responds to with its [`Keys`].
pub const KEYS: &str = "_keys";

/// Name of the built-in query that the runtime responds to, with the `accepts` and `sends` of
/// [`Keys`].
pub const KEY_IDS: &str = "_key_ids";

/// Error code of [`KEY_IDS`]: the member does not know its keys.
pub const KEYS_UNKNOWN: u8 = 1;

/// Error code of [`KEY_IDS`]: the response does not fit into one of the member's datagrams.
pub const RESPONSE_TOO_LONG: u8 = 2;

/// The word that key reports use in place of a key ID for unencrypted traffic.
pub const PLAINTEXT: &str = "plaintext";

/// Formats a key ID, where `None` means unencrypted.
pub fn key_name(id: Option<KeyId>) -> String {
    id.map_or_else(|| PLAINTEXT.to_owned(), |id| id.to_string())
}

/// The response to a [`KEYS`] query.
#[derive(Deserialize, Serialize)]
pub struct Keys {
    /// The IDs of the keys that the member accepts, and [`PLAINTEXT`] if it accepts that.
    pub accepts: Vec<String>,
    /// The ID of the key that it sends with, or [`PLAINTEXT`].
    pub sends: String,
    /// ID of the key that a reload most recently added or, if none was added, made the sending key.
    /// It distinguishes step 1 of a rotation (new key accepted) from step 2 (new key used for
    /// sending).
    pub newest: Option<String>,
    /// The first members that the agent lists as failed, because an agent that started after a
    /// failure does not know of it. Applications do not send this.
    #[serde(default)]
    pub failed: Vec<SocketAddr>,
    /// The first members that it lists as having left.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left: Vec<SocketAddr>,
}

/// Returns the tag that identifies the named cluster in datagrams, or the default tag for an
/// unnamed cluster.
pub fn cluster_tag(name: Option<&str>) -> ClusterTag {
    name.map_or(ClusterTag::DEFAULT, ClusterTag::from_name)
}
