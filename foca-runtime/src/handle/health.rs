//! Health checks of a [`Handle`] that never block.

use foca_core::{Broadcasts, Codec};

use crate::{Handle, Liveness, Peer};

impl<I: Peer, C: Codec<I>, B: Broadcasts<I>> Handle<I, C, B> {
    /// Returns whether the driver is running, for a health check such as `/livez`.
    ///
    /// A driver is stalled once it is five probe periods late, and at least two seconds. This method does not take the
    /// node lock, so it also answers while the driver is stuck holding it. Call it from another thread than the driver's.
    ///
    /// An idle driver has no deadline to miss. A call wakes it, and later calls report if it has not run since. Stalls
    /// are only detected if the [`Io`](crate::Io) has a [`clock`](crate::Io::clock), as those for tokio and smol do.
    ///
    /// ```
    /// use foca_runtime::{Handle, Liveness};
    ///
    /// fn livez(node: &Handle) -> u16 {
    ///     match node.liveness() {
    ///         Liveness::Live => 200,
    ///         _ => 503,
    ///     }
    /// }
    /// ```
    #[must_use]
    pub fn liveness(&self) -> Liveness {
        self.shared().watchdog.check()
    }

    /// Returns whether a thread holds the node lock right now, so that most other methods would wait for it.
    ///
    /// The lock is normally held for microseconds. A health check that calls such methods can poll this together with
    /// [`liveness`](Self::liveness), to avoid waiting for a driver that is stuck.
    #[must_use]
    pub fn is_locked(&self) -> bool {
        self.shared().is_locked()
    }
}
