//! Local health score, which estimates whether missed acks are the local node's fault (Lifeguard,
//! section IV-A).

use crate::config::detector::MissedNacks;

/// The local health counter. It is 0 for a healthy node, and higher values lengthen probe timeouts.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Health(pub(crate) u8);

impl Health {
    pub(crate) fn improve(&mut self, by: u8) {
        self.0 = self.0.saturating_sub(by);
    }

    pub(crate) fn degrade(&mut self, by: usize, max: u8) {
        let by = u8::try_from(by).unwrap_or(u8::MAX);
        self.0 = self.0.saturating_add(by).min(max);
    }
}

/// Returns the local health penalty for a failed probe that used `relays` relays and got `nacks`
/// nacks.
pub(crate) fn failure_cost(missed_nacks: MissedNacks, relays: usize, nacks: usize) -> usize {
    let missing = relays.saturating_sub(nacks);
    match missed_nacks {
        MissedNacks::InAddition => 1 + usize::from(missing > 0),
        MissedNacks::Instead if relays > 0 => missing,
        MissedNacks::Instead => 1,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Rule: PROBE-13
    #[test]
    fn failed_probe_costs_one_more_if_a_nack_is_missing() {
        let counted = |relays, nacks| failure_cost(MissedNacks::InAddition, relays, nacks);
        assert_eq!([counted(0, 0), counted(3, 3)], [1, 1]);
        assert_eq!([counted(3, 2), counted(3, 0)], [2, 2]);
    }

    /// Rule: PROBE-13
    #[test]
    fn failed_probe_costs_one_per_missing_nack() {
        let counted = |relays, nacks| failure_cost(MissedNacks::Instead, relays, nacks);
        assert_eq!(counted(0, 0), 1, "no relays");
        assert_eq!([counted(3, 3), counted(3, 2), counted(3, 0)], [0, 1, 3]);
    }

    /// Rule: PROBE-13
    #[test]
    fn multiplier_stays_within_bounds() {
        let mut health = Health::default();
        health.improve(1);
        assert_eq!(health.0, 0);
        health.degrade(7, 8);
        health.degrade(2, 8);
        assert_eq!(health.0, 8);
        health.degrade(usize::MAX, u8::MAX);
        health.degrade(usize::MAX, u8::MAX);
        assert_eq!(health.0, u8::MAX);
        health.degrade(0, 7);
        assert_eq!(health.0, 7, "a lower maximum applies immediately");
    }
}
