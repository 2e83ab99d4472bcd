//! Conversion of members to Python values.

use std::collections::BTreeMap;

use foca_runtime_tokio::{MemberView, NodeId, State};

/// A member's metadata, in the format of an agent's tags.
pub(crate) type Meta = BTreeMap<String, String>;

/// Address, generation, state, whether it is the node itself, and metadata.
pub(crate) type RawMember = (String, u64, &'static str, bool, Meta);

pub(crate) fn raw_member(member: &MemberView<NodeId>) -> RawMember {
    let id = &member.id;
    (
        id.socket_addr().to_string(),
        id.generation(),
        state(member),
        member.is_me,
        member.tags().clone(),
    )
}

/// Returns whether `member` has all of `tags`.
pub(crate) fn has(member: &MemberView<NodeId>, tags: &Meta) -> bool {
    tags.iter()
        .all(|(key, value)| member.tags().get(key) == Some(value))
}

pub(crate) fn state(member: &MemberView<NodeId>) -> &'static str {
    match member.state {
        State::Alive => "alive",
        State::Suspect => "suspect",
        State::Down => "down",
        State::Left => "left",
    }
}
