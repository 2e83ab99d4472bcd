//! Conversion of members to Python values.

use std::collections::BTreeMap;

use foca_runtime_tokio::{MemberView, NodeId, State};

/// A member's metadata, in the format of an agent's tags.
pub(crate) type Meta = BTreeMap<String, String>;

/// A member as passed to Python: its address, generation, state, whether it is the local node, and
/// its metadata.
pub(crate) type RawMember = (String, u64, &'static str, bool, Meta);

pub(crate) fn raw_member(member: &MemberView<NodeId>) -> RawMember {
    let id = &member.id;
    (
        id.socket_addr().to_string(),
        id.generation(),
        state(member),
        member.is_me,
        member
            .iter_tags()
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .collect(),
    )
}

/// Returns whether `member` has all of `tags`. A missing tag counts as empty.
pub(crate) fn has(member: &MemberView<NodeId>, tags: &Meta) -> bool {
    tags.iter().all(|(key, value)| member.tag(key) == value)
}

pub(crate) fn state(member: &MemberView<NodeId>) -> &'static str {
    match member.state {
        State::Alive => "alive",
        State::Suspect => "suspect",
        State::Down => "down",
        State::Left => "left",
    }
}
