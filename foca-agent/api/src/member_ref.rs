//! A reference to a member in a response.

use foca_runtime_tokio::MemberView;
use foca_runtime_tokio::text::replace_controls;
use serde::{Deserialize, Serialize};

use crate::member_names::{called, printable, truncated};

/// The address and name of a member. The name is empty if it has none.
#[derive(Debug, Deserialize, PartialEq, Serialize)]
pub struct MemberRef {
    /// The advertised address.
    pub addr: String,
    /// The name, which may be empty.
    pub name: String,
}

impl MemberRef {
    /// Refers to `member`.
    pub fn new(member: &MemberView) -> Self {
        Self {
            addr: member.id.socket_addr().to_string(),
            name: replace_controls(&truncated(member.name()), &[]).into_owned(),
        }
    }

    /// Returns the member's name, or its address if it has no name.
    pub fn label(&self) -> &str {
        called(&self.name, &self.addr)
    }

    /// Returns whether both refer to the same member, possibly at different times. A name outlasts
    /// an address, and a member without a name is its address.
    pub fn is_same_member(&self, other: &Self) -> bool {
        // Some responses truncate and sanitize names, and others do not.
        printable(self.label()) == printable(other.label())
    }
}
