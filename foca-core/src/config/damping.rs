//! Flap damping settings.

use core::time::Duration;

/// Flap damping settings, for suppressing members that are repeatedly suspected and refute the
/// suspicion.
///
/// A suppressed member is declared down, and its refutations are ignored for the duration `out`.
/// This applies to identities that refute by raising their incarnation. If the precedence rules
/// make `Down` final, a member returns as a new generation, whose refutation count starts at zero.
///
/// As a guide to choosing limits: with `Config::lan()`, a member with 80% inbound or outbound
/// packet loss refutes 1.6 times a minute at any cluster size. With 25% loss at all members, each
/// refutes once in three hours.
#[doc(alias = "flap damping")]
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(default)
)]
#[non_exhaustive]
pub struct Damping {
    /// Number of recent refutations that flap damping tolerates from a member. The next one gets
    /// the member suppressed. 1 to 100; 3 by default.
    pub refutations_max: u8,
    /// Interval at which flap damping lowers a member's count of refuted suspicions by one. At
    /// least a microsecond; five minutes by default.
    pub forgiven_every: Duration,
    /// How long a flapping member is kept down. At least a microsecond; half an hour by default. A
    /// member that restarts with a later generation is accepted at once.
    #[doc(alias = "suppression time")]
    pub out: Duration,
    /// Maximum percentage of members that may be flapping or suppressed at once, counting the
    /// member that is about to be suppressed. 1 to 100; 25 by default. The limit is never less than
    /// one member.
    ///
    /// Above this share the network is the likely cause, so suppression is skipped and counted in
    /// `dampings_refused`.
    pub percent_max: u8,
    /// Maximum number of members tracked for flap damping, including suppressed ones. At least 2;
    /// 256 by default.
    ///
    /// At the limit, no further member is suppressed, and refutations by untracked members are
    /// counted in `watches_refused`.
    pub watched_max: u16,
}

impl Default for Damping {
    fn default() -> Self {
        Self {
            refutations_max: 3,
            forgiven_every: Duration::from_secs(300),
            out: Duration::from_secs(1_800),
            percent_max: 25,
            watched_max: 256,
        }
    }
}

impl Damping {
    pub(crate) fn is_valid(&self) -> bool {
        let least = Duration::from_micros(1);
        (1..=100).contains(&self.refutations_max)
            && self.forgiven_every >= least
            && self.out >= least
            && (1..=100).contains(&self.percent_max)
            && self.watched_max >= 2
    }

    /// Returns how many members of a cluster of size `members` may be flapping or suppressed at
    /// once. Above that number, flap damping suppresses no further member.
    pub(crate) fn refuting_max(&self, members: usize) -> usize {
        let share = members.saturating_mul(self.percent_max.into()) / 100;
        // `clamp` would link the formatting for its panic into firmware.
        share.min(usize::from(self.watched_max) - 1).max(1)
    }
}
