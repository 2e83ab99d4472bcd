//! The origin and context of a membership update.

use core::time::Duration;

use crate::wire::accuser::Accuser;
use crate::{Config, Instant};

/// The origin of a membership update, which determines how it is gossiped.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Source {
    /// Received from a peer or merged by the application, with the accuser if it is a suspicion.
    /// Gossiped.
    Reported(Accuser),
    /// Detected by the local failure detector. Gossiped.
    Detected,
    /// Restored after a restart. Not gossiped, and never revives a member.
    Restored,
    /// The local node moved away from this address. Gossiped.
    Moved,
    /// Learned through anti-entropy or from a `Feed`, so peers already know it. A tombstone expires
    /// after `forget_after`.
    AntiEntropy { forget_after: Option<Duration> },
}

/// The time, configuration and codec needed to apply an update.
pub(crate) struct Context<'a, C> {
    pub(crate) now: Instant,
    pub(crate) config: &'a Config,
    pub(crate) codec: &'a C,
}
