//! Detection of a peer that has the same name as the local node.

use std::time::Duration;

use foca_core::{Broadcasts, Codec, Instant, Member, Status};

use crate::metadata::tags::{NAME, tags};
use crate::node::reject_log::NOTICE_INTERVAL;
use crate::text::sanitize;
use crate::{Node, Peer};

/// How long two members may share a name without a conflict. A member that restarts at another
/// address appears before its old process is declared down.
pub(crate) const TOGETHER_MAX: Duration = Duration::from_secs(30);

/// Interval between name conflict checks.
const LOOK_PERIOD: Duration = Duration::from_secs(10);

pub(crate) struct Namesake<I> {
    /// The peer with our name, and when it was first seen.
    found: Option<(I, Instant)>,
    look_at: Instant,
}

impl<I> Namesake<I> {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            found: None,
            look_at: now + LOOK_PERIOD,
        }
    }
}

impl<I: Peer, C: Codec<I>, B: Broadcasts<I>> Node<I, C, B> {
    /// Returns the time of the next check.
    pub(crate) fn namesake_due(&self) -> Option<Instant> {
        self.own.name().map(|_| self.namesake.look_at)
    }

    /// Warns if a peer has had `name` for longer than [`NAME_OVERLAP_MAX`].
    pub(crate) fn look_for_namesake(&mut self, now: Instant) {
        let is_due = self.namesake.look_at <= now;
        let Some(name) = self.own.name().filter(|_| is_due) else {
            return;
        };
        // There may be thousands of members, so decode only values that contain the name. Comparing
        // the first byte first speeds up the search.
        let is_name = |it: &[u8]| it.first() == name.as_bytes().first() && it == name.as_bytes();
        let may_have = |value: &[u8]| value.windows(name.len()).any(is_name);
        // Only active members have metadata.
        let has_our_name = |it: &&Member<I>| {
            let value = self.meta_bytes(it.id.addr());
            let value = value.filter(|value| may_have(value));
            value.is_some_and(|value| tags(value).get(NAME).is_some_and(|it| it == name))
        };
        let known = self.namesake.found.as_ref().filter(|(id, _)| {
            let member = self.foca.member(id.addr());
            member.filter(has_our_name).is_some_and(|it| it.id == *id)
        });
        let found = known.cloned().or_else(|| {
            let other = self.foca.members().find(has_our_name);
            other.map(|it| (it.id.clone(), now))
        });
        let mut pause = LOOK_PERIOD;
        if let Some((id, since)) = &found
            && now >= *since + TOGETHER_MAX
            && self.foca.status() == Status::Joined
        {
            tracing::warn!(
                "{} is called {} as well: give each member its own name",
                id.peer_addr(),
                sanitize(name)
            );
            pause = NOTICE_INTERVAL;
        }
        self.namesake = Namesake {
            found,
            look_at: now + pause,
        };
    }
}
