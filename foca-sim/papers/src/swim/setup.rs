//! The experimental setup from section 5 of the SWIM paper.

use std::time::Duration;

use foca_core::{Config, Detector, Settings};

/// The protocol period T′ (section 5).
pub(super) const PERIOD: Duration = Duration::from_secs(2);

/// Number of relays per indirect probe: K in section 5.
const INDIRECT_PROBES: usize = 1;

/// The ack timeout, a quarter of the period. Section 3.1 requires a period of at least three round
/// trips.
const PROBE_RTT: Duration = Duration::from_millis(500);

/// Returns `3⌈ln(N + 1)⌉`, which section 5 uses as both the suspicion timeout in periods and the
/// retransmit limit.
pub(super) fn limit(members: usize) -> u8 {
    let rounds = ((members + 1) as f64).ln().ceil();
    3 * rounds as u8
}

/// Returns the configuration of plain SWIM with suspicion for a group of this size: only probes,
/// with piggybacked updates.
pub(super) fn config(members: usize) -> Config {
    let settings = |settings: &mut Settings| {
        settings.probe_period = PERIOD;
        settings.probe_rtt = PROBE_RTT;
        settings.indirect_probes = INDIRECT_PROBES;
        settings.suspicion = (PERIOD * u32::from(limit(members))).into();
        settings.transmissions = limit(members).into();
        settings.detector = Detector::swim();
        settings.tell_the_down = false;
        settings.reconciliation = None;
        settings.periodic_announce = None;
        settings.periodic_announce_to_down = None;
        settings.periodic_gossip = None;
    };
    Config::simple()
        .with(settings)
        .unwrap_or_else(|error| unreachable!("invalid configuration: {error}"))
}

/// Converts a duration to protocol periods.
pub(super) fn periods(time: Duration) -> f64 {
    time.as_secs_f64() / PERIOD.as_secs_f64()
}
