//! Detection of a peer that has the same name as the local node.

use std::time::Duration;

use foca_core::{Broadcasts, Codec, Config, Foca, Instant, Member, State, Status};
use foca_meta::Meta;

use crate::Addressable;
use crate::log_throttle::LOG_INTERVAL;
use crate::metadata::tags::{NAME, tags};
use crate::text::sanitize;

/// Returns how long two members may share a name before that counts as a conflict. Some overlap is
/// normal, because a member that restarts at another address appears before its old identity is
/// suspected, which takes some probe periods. A suspicion lasts as long as the pause tolerance, so
/// time does not count while either is suspect.
pub(crate) fn name_overlap_max(config: &Config) -> Duration {
    Duration::from_secs(30).max(config.probe_period * 20)
}

/// Interval between name conflict checks.
const CHECK_PERIOD: Duration = Duration::from_secs(10);

pub(crate) struct NameConflict<I> {
    /// The peer with our name, and when it was first seen, postponed by the time it was suspect.
    found: Option<(I, Instant)>,
    /// Whether the most recent check has warned about that peer.
    is_reported: bool,
    check_at: Instant,
}

impl<I: Addressable> NameConflict<I> {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            found: None,
            is_reported: false,
            check_at: now + CHECK_PERIOD,
        }
    }

    /// Returns the time of the next check.
    pub(crate) const fn next_check(&self) -> Instant {
        self.check_at
    }

    /// Returns the peer that the most recent check has warned about.
    pub(crate) fn peer(&self) -> Option<&I> {
        let (id, _) = self.found.as_ref().filter(|_| self.is_reported)?;
        Some(id)
    }

    /// Warns if a check is due and a peer has had `name` for longer than [`name_overlap_max`].
    pub(crate) fn check<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        name: &str,
        foca: &Foca<I, C, B>,
        meta: Option<&Meta<I>>,
    ) {
        if now < self.check_at {
            return;
        }

        // There may be thousands of members, so decode only values that contain the name. Comparing
        // the first byte first speeds up the search.
        let is_name =
            |bytes: &[u8]| bytes.first() == name.as_bytes().first() && bytes == name.as_bytes();
        // Only active members have metadata.
        let has_our_name = |member: &&Member<I>| {
            meta.and_then(|meta| meta.get(member.id.addr(), foca))
                .filter(|value| value.windows(name.len()).any(is_name))
                .is_some_and(|value| tags(value).get(NAME).is_some_and(|tag| tag == name))
        };

        let known = self.found.take().filter(|(id, _)| {
            foca.member(id.addr())
                .filter(has_our_name)
                .is_some_and(|member| member.id == *id)
        });
        self.found = known.or_else(|| {
            let peer = foca.members().find(has_our_name)?;
            Some((peer.id.clone(), now))
        });

        self.is_reported = false;
        self.check_at = now + CHECK_PERIOD;
        let Some((id, since)) = &mut self.found else {
            return;
        };

        // A suspect may be a former process with our name, so that time does not count.
        if foca.member(id.addr()).map(|peer| peer.state) == Some(State::Suspect) {
            *since = *since + CHECK_PERIOD;
        } else if now >= *since + name_overlap_max(foca.config()) && foca.status() == Status::Joined
        {
            tracing::warn!(
                "{} is called {} as well: give each member its own name or `name` tag, because \
                 members with one name are one owner in a ring",
                id.endpoint(),
                sanitize(name)
            );
            self.is_reported = true;
            self.check_at = now + LOG_INTERVAL;
        }
    }
}
