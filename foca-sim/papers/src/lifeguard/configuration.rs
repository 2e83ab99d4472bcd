//! The configurations in table I of the Lifeguard paper: memberlist's SWIM and each Lifeguard
//! component.

use std::num::NonZeroUsize;
use std::time::Duration;

use foca_core::{Config, Decay, Detector, LocalHealth, Periodic, Scaled, Settings};

/// Cluster size, from section V-D of the paper.
pub(super) const AGENTS: usize = 128;

/// The Lifeguard components that are enabled: none, one or all.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) enum Components {
    Swim,
    LhaProbe,
    LhaSuspicion,
    Buddy,
    Lifeguard,
}

impl Components {
    pub(super) const ALL: [Self; 5] = [
        Self::Swim,
        Self::LhaProbe,
        Self::LhaSuspicion,
        Self::Buddy,
        Self::Lifeguard,
    ];

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Swim => "SWIM",
            Self::LhaProbe => "LHA-Probe",
            Self::LhaSuspicion => "LHA-Suspicion",
            Self::Buddy => "Buddy System",
            Self::Lifeguard => "Lifeguard",
        }
    }
}

/// An agent's Lifeguard components and suspicion timeout parameters.
#[derive(Clone, Copy, Debug)]
pub(super) struct Configuration {
    pub(super) components: Components,
    /// The factor α in the minimum suspicion timeout, which is α·log10(n) seconds for n members.
    /// That minimum applies once enough peers have confirmed a suspicion, or from the start if
    /// Lifeguard's dynamic suspicion timeout (LHA-Suspicion) is disabled.
    pub(super) alpha: u32,
    /// The factor β: a suspicion that no peer has confirmed lasts β times the minimum suspicion
    /// timeout.
    pub(super) beta: u8,
}

impl Configuration {
    /// Returns the configuration with α = 5 and β = 6, as used in tables IV to VI.
    pub(super) const fn standard(components: Components) -> Self {
        Self {
            components,
            alpha: 5,
            beta: 6,
        }
    }

    /// Returns the failure detector settings.
    ///
    /// As in memberlist, an agent accepts datagrams from members that it lists as down, and those
    /// members learn that they are considered down only through gossip. A slow agent's datagrams
    /// therefore take effect as soon as its I/O is unblocked.
    fn detector(self) -> Detector {
        let mut detector = Detector::swim();
        detector.talks_to_the_down = true;
        detector.refutes_at_once = false;
        let has = |part| self.components == part || self.components == Components::Lifeguard;
        if has(Components::LhaProbe) {
            detector.local_health = Some(LocalHealth::PAPER);
            detector.nack_percent = Some(NACK_PERCENT);
        }
        if has(Components::LhaSuspicion) {
            detector.decay = Some(Decay {
                factor: self.beta,
                confirmations: CONFIRMATIONS,
            });
        }
        detector.buddy = has(Components::Buddy);
        detector
    }

    /// Returns the protocol configuration, which mirrors memberlist's `DefaultLANConfig`.
    pub(super) fn config(self) -> Config {
        let suspicion = Duration::from_secs(self.alpha.into());
        let settings = |settings: &mut Settings| {
            settings.datagram_bytes_max = DATAGRAM_BYTES_MAX;
            settings.probe_period = Duration::from_secs(1);
            settings.probe_rtt = Duration::from_millis(500);
            settings.indirect_probes = 3;
            settings.suspicion = Scaled {
                least: suspicion,
                per_decade: suspicion,
            };
            settings.transmissions = TRANSMISSIONS.into();
            settings.periodic_gossip = Some(Periodic {
                every: Duration::from_millis(200),
                members: 3,
            });
            settings.gossip_base_members = NonZeroUsize::MAX.get();
            settings.gossip_burst_bytes_per_second = None;
            // The agent uses push-pull over TCP instead.
            settings.reconciliation = None;
            settings.periodic_announce = None;
            settings.periodic_announce_to_down = None;
            settings.tell_the_down = false;
            settings.pause_tolerance = Duration::ZERO;
            settings.detector = self.detector();
        };
        Config::lan()
            .with(settings)
            .unwrap_or_else(|error| unreachable!("invalid configuration: {error}"))
    }
}

/// Datagram size limit in bytes, chosen to hold as many member records as memberlist fits in its
/// 1,400 bytes.
///
/// A memberlist record takes between 45 bytes (suspect, down) and about 200 (alive, with Consul's
/// metadata tags), so 14 fit on average. Ours take 8 bytes, after at most 38 bytes of overhead.
/// With this limit our average datagram carries 4 records, which matches the 3 to 4 that fit in the
/// average of 368 bytes in table VI of the Lifeguard paper.
const DATAGRAM_BYTES_MAX: usize = 38 + 14 * 8;

/// Number of independent suspicions by other members that reduce a suspicion timeout to its
/// minimum: K in section IV-B of the Lifeguard paper.
const CONFIRMATIONS: u8 = 3;

/// Percentage of the probe timeout after which a relay sends a `Nack` (footnote 5 of the paper).
const NACK_PERCENT: u8 = 80;

/// Number of times each update is gossiped: memberlist's retransmit limit, `4·⌈log10(n + 1)⌉`, for
/// n = 128 agents.
const TRANSMISSIONS: u8 = 12;
