//! Health checks and failure detector diagnostics.

use foca_core::{Broadcasts, Codec};

use crate::{Addressable, Handle, Liveness, ProbeFailures};

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Handle<I, C, B> {
    /// Returns whether the driver is running, for a health check such as `/livez`.
    ///
    /// The driver counts as stalled once it is five probe periods late, and at least two seconds.
    /// With `Config::fast`, the pause tolerance is added.
    ///
    /// This method does not take the node lock, so it works while the driver is stuck holding it.
    /// Call it from a thread other than the driver's.
    ///
    /// An idle driver has no deadline to miss, so a call wakes it, and later calls report whether
    /// it ran. Stall detection requires an [`Io`](crate::io::Io) with a
    /// [`clock`](crate::io::Io::clock), which those for tokio and smol have.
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

    /// Returns whether a thread holds the node lock right now, so that most other methods would
    /// wait for it.
    ///
    /// The lock is normally held for microseconds. A health check that calls such methods can poll
    /// this together with [`liveness`](Self::liveness), to avoid waiting for a driver that is
    /// stuck.
    #[must_use]
    pub fn is_locked(&self) -> bool {
        self.shared().is_locked()
    }

    /// Returns the peers that did not acknowledge probes from this node, most recent failure first.
    ///
    /// A listed peer is not necessarily down, because others may reach it. Compare the lists of
    /// several nodes to locate broken network paths.
    #[must_use]
    pub fn probe_failures(&self) -> Vec<ProbeFailures<I>> {
        let state = self.shared().lock();
        let failures = &state.engine.node.diagnostics().probe_failures;
        failures.iter().cloned().collect()
    }
}
