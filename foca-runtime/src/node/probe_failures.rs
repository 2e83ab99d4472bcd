//! Members that gave this node no answer.

use std::time::SystemTime;

use foca_core::{Broadcasts, Codec};

use crate::{Handle, Peer};

/// Silent members that a node remembers. More replace those that were silent the longest time ago.
pub const SILENT_MAX: usize = 256;

/// A member that did not answer probes of this node.
#[derive(Clone, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub struct Silent<I> {
    /// Which member.
    pub id: I,
    /// How many probes it did not answer.
    pub times: u64,
    /// When the last of them failed.
    pub last: SystemTime,
}

/// The silent members, the latest last.
pub(crate) struct Silence<I> {
    members: Vec<Silent<I>>,
    pub(crate) forgotten: u64,
    /// Failed probes of all members.
    pub(crate) total: u64,
}

impl<I: PartialEq> Silence<I> {
    pub(crate) const fn new() -> Self {
        Self {
            members: Vec::new(),
            forgotten: 0,
            total: 0,
        }
    }

    pub(crate) fn note(&mut self, id: I) {
        self.total += 1;
        let known = self.members.iter().position(|member| member.id == id);
        let times = known.map_or(0, |known| self.members.remove(known).times);
        if self.members.len() == SILENT_MAX {
            self.members.remove(0);
            self.forgotten += 1;
        }
        self.members.push(Silent {
            id,
            times: times + 1,
            last: SystemTime::now(),
        });
    }
}

impl<I: Peer, C: Codec<I>, B: Broadcasts<I>> Handle<I, C, B> {
    /// Which members did not answer the probes of this node, how often, and when last. The latest is the first.
    ///
    /// That a member is in this list does not mean that it is down: others may reach it. Compare the lists of several
    /// members to find out who cannot reach whom.
    #[must_use]
    pub fn silent(&self) -> Vec<Silent<I>> {
        let state = self.shared().lock();
        state.node.silence.members.iter().rev().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn those_that_were_silent_lately_are_remembered() {
        let mut silence = Silence::new();
        for id in (0..SILENT_MAX).chain([0, 1_000]) {
            silence.note(id);
        }
        let times = |id| {
            let mut members = silence.members.iter();
            members.find(|it| it.id == id).map(|it| it.times)
        };
        assert_eq!([times(0), times(1), times(2)], [Some(2), None, Some(1)]);
        assert_eq!((silence.members.len(), silence.forgotten), (SILENT_MAX, 1));
    }
}
