//! Configuration errors.

use core::fmt;

/// Error returned for invalid [`Settings`](crate::Settings).
#[derive(Clone, Copy, Eq, PartialEq)]
#[non_exhaustive]
pub enum ConfigError {
    /// `checks_max`, `members_max`, `outbox_max`, `events_max`, `broadcasts_max` or `relays_max` is
    /// zero, or `members_max` is 2^32 - 1 or more.
    Bound,
    /// `bytes_per_second_max` is less than 1,400 or less than `datagram_bytes_max`.
    BytesPerSecond,
    /// A field of `detector.check` is out of range.
    Check,
    /// A field of `detector.damping` is out of range.
    Damping,
    /// A field of `detector.decay` is out of range.
    Decay,
    /// `datagram_bytes_max` is not within 64 to 65,507.
    DatagramBytes,
    /// `datagram_bytes_max` is too small for the longest header plus one update, given the size of
    /// the local identity.
    DatagramTooSmallForIdentity,
    /// `forget_after` is less than a microsecond.
    ForgetAfter,
    /// `gossip_base_members` is less than 2.
    GossipBase,
    /// `indirect_probes` is not within 1 to 255.
    IndirectProbes,
    /// `detector.local_health.max` is zero.
    LocalHealth,
    /// `lonely_retry_min` is less than a microsecond or more than `lonely_retry_max`.
    LonelyRetry,
    /// `detector.nack_percent` is not within 1 to 100.
    NackPercent,
    /// A periodic task has an interval below one microsecond or a fan-out of zero.
    Periodic,
    /// `probe_period` is not at least a microsecond more than `probe_rtt`.
    ProbePeriod,
    /// `probe_rtt` is less than a microsecond.
    ProbeRtt,
    /// `reconciliation.least` is less than a microsecond.
    Reconciliation,
    /// `replies_max` is not within 8 to 60,000.
    Replies,
    /// `Rules::Native` is combined with `Wire::Foca2`.
    Rules,
    /// `suspicion.least` is less than a microsecond.
    Suspicion,
    /// `transmissions.least` is zero.
    Transmissions,
    /// The settings need a feature that `--cfg foca_small` compiles out.
    LeftOut,
    /// The envelope, which wraps each datagram, requires encryption, but the settings allow
    /// `Wire::Foca2`, whose datagrams bypass the envelope.
    Unsealed,
    /// `extensions` is combined with `Wire::Foca2`.
    #[cfg(feature = "extensions")]
    Extensions,
    /// `pause_tolerance` is not shorter than `forget_after`.
    PauseTolerance,
}

/// Same as `Display`, so that returning the error from `main` prints a readable message.
impl fmt::Debug for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Bound => "capacity limits must be at least 1, and members_max less than 2^32 - 1",
            Self::BytesPerSecond => {
                "bytes_per_second_max must be at least 1,400 and at least datagram_bytes_max"
            }
            Self::Damping => "detector.damping has a field out of range; see `Damping`",
            Self::Decay => "detector.decay has a field out of range; see `Decay`",
            Self::Check => "detector.check has a field out of range; see `Check`",
            Self::DatagramBytes => "datagram_bytes_max must be between 64 and 65,507",
            Self::DatagramTooSmallForIdentity => {
                "datagram_bytes_max is too small for this identity; raise it or use a shorter one"
            }
            #[cfg(feature = "extensions")]
            Self::Extensions => "metadata, events and other extensions require Wire::Native",
            Self::ForgetAfter => "forget_after must be at least a microsecond",
            Self::GossipBase => "gossip_base_members must be at least 2",
            Self::IndirectProbes => "indirect_probes must be between 1 and 255",
            Self::LocalHealth => "detector.local_health.max must be at least 1",
            Self::LeftOut => {
                "--cfg foca_small does not support Wire::Foca2, Accept::Both, Rules::Foca2, \
                 damping, talks_to_the_down or pause_tolerance"
            }
            Self::LonelyRetry => {
                "lonely_retry_min must be at least a microsecond and at most lonely_retry_max"
            }
            Self::NackPercent => "detector.nack_percent must be between 1 and 100",
            Self::PauseTolerance => "pause_tolerance must be less than forget_after",
            Self::Periodic => {
                "a periodic task needs an interval of at least a microsecond and a nonzero fan-out"
            }
            Self::ProbePeriod => "probe_period must be at least a microsecond more than probe_rtt",
            Self::ProbeRtt => "probe_rtt must be at least a microsecond",
            Self::Reconciliation => "reconciliation.least must be at least a microsecond",
            Self::Replies => "replies_max must be between 8 and 60,000",
            Self::Rules => "Rules::Native requires Wire::Native",
            Self::Suspicion => "suspicion.least must be at least a microsecond",
            Self::Transmissions => "transmissions.least must be at least 1",
            Self::Unsealed => {
                "Wire::Foca2 and Accept::Both bypass encryption; allow plaintext or use neither"
            }
        })
    }
}

impl core::error::Error for ConfigError {}
