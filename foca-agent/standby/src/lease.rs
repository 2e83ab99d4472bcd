//! The lease, which lets a host start the service without the usual wait.
//!
//! It adds no way to get two copies while at most one agent leads:
//!
//! 1. If the active host was last confirmed at *t*, no host makes an ordinary start before
//!    *t* + [`LEASE`], because that needs an unbroken leadership of this length.
//! 2. So once its copy has wholly ended, nothing runs until then. Only the wrapper that saw every
//!    process end knows that, and it alone has the lease *t*.
//! 3. Its holder gives it once, to one process. A failed attempt may have arrived, so it never
//!    tries a second heir. A delay only makes *t* earlier.
//! 4. The heir runs under the deadlines of *t*, as the old copy would have, until its own
//!    leadership is confirmed. If that happens within the lease, no other host can have finished
//!    its wait.
//!
//! Two agents can briefly lead at once, which the usual wait hides. Three rules replace it there:
//!
//! * A host never starts on its own lease. After a stall, its agent can report that it leads
//!   although a successor is already waiting.
//! * An heir is on probation. Peers replace a leader sooner if it is cut off before they know that
//!   it leads (LEAD-4), so it stops its copy sooner too.
//! * An heir that stalls before the end of its probation loses the lease, and stops its copy.
//!   Stalls make its agent notice a partition later than probation allows for.

use std::time::Duration;

/// The time from the last confirmation to SIGKILL, and the unbroken leadership that a start needs.
/// They are equal because a successor can lead almost as soon as this host no longer does.
pub(super) const LEASE: Duration = Duration::from_secs(6);

/// The knowledge that no copy runs, with the time at which the last one was confirmed.
#[derive(Clone, Copy)]
pub(super) enum Lease {
    /// This host's copy has ended. The host may pass the lease on, but not use it.
    Own { confirmed_at: Duration },
    /// A peer's copy has ended. This host may use the lease, or pass it on if it exits first.
    Inherited { confirmed_at: Duration },
}

impl Lease {
    pub(super) const fn confirmed_at(self) -> Duration {
        let (Self::Own { confirmed_at } | Self::Inherited { confirmed_at }) = self;
        confirmed_at
    }
}
