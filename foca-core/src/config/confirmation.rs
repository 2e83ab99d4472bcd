//! Confirmation of a failed probe.

/// How a failed probe is confirmed with relays before the member is suspected.
///
/// The member is asked again, and relays are asked about it. No other member hears of the failed probe until
/// `quorum` relays agree. Without effect on `Wire::Foca2`, where a relay cannot report that it got no answer.
#[doc(alias = "confirmation")]
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(default)
)]
#[non_exhaustive]
pub struct Check {
    /// Rounds in one probe period. 1 to 20; 3 by default. Each round sends a `Ping` to the member and a `PingReq` to
    /// `observers` relays. Rounds are longer while the local health counter is above 1.
    pub rounds_per_period: u8,
    /// Rounds from the failed probe to the Down declaration if `quorum` relays agree. 3 to 100; 5 by default.
    ///
    /// The suspicion is gossiped two rounds before the end, so that the member can refute it. Without agreement
    /// the member is suspected after twice as many rounds, for the usual suspicion timeout. Without any relay it is
    /// suspected two rounds before the end, for the same time.
    pub rounds: u8,
    /// Relays asked in one round. 1 to 16; 3 by default. Members that were not asked before come first.
    #[doc(alias = "relays")]
    pub observers: u8,
    /// Relays that must report no answer before the member is suspected. 1 to 16; 2 by default. Where fewer members
    /// can be asked, all of them must.
    pub quorum: u8,
}

impl Default for Check {
    fn default() -> Self {
        Self {
            rounds_per_period: 3,
            rounds: 5,
            observers: 3,
            quorum: 2,
        }
    }
}

impl Check {
    pub(crate) fn is_valid(&self) -> bool {
        (1..=20).contains(&self.rounds_per_period)
            && (3..=100).contains(&self.rounds)
            && (1..=16).contains(&self.observers)
            && (1..=16).contains(&self.quorum)
    }
}
