//! Limits and timeouts of the TCP transport.
//!
//! The connection limits shrink with `RLIMIT_NOFILE`, to leave descriptors for the application.

use std::time::Duration;

/// How long a connection attempt may take before a second one starts in parallel, because the
/// operating system repeats a lost SYN only after a second. The second attempt is restarted at
/// doubling intervals.
pub(super) const REDIAL_DELAY: Duration = Duration::from_millis(100);

/// Maximum number of reconnects to a peer that closes the connection before a queued datagram is
/// written, as a seed does when many members join at once.
pub(super) const RECONNECTS_MAX: usize = 3;

/// How long datagrams may be queued for a peer without any being written before the peer is
/// considered stalled. Its connection is then evicted first, and a graceful leave no longer waits
/// for it.
pub(super) const STALL_TIME: Duration = Duration::from_millis(500);

/// How long datagrams wait for a connection, or for room in it, before they are dropped. On Linux,
/// a connection is also closed if its data stays unacknowledged for this long.
pub(super) const SEND_TIMEOUT: Duration = Duration::from_secs(3);

/// Minimum age, in probe timeouts, at which a connection is replaced because a request on another
/// one got no response. This limits the dials that a failing peer can cause.
pub(super) const UNPROVEN_AGE_MIN: u32 = 4;

/// How long an unused dialled connection stays open.
pub(super) const OUTBOUND_IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// How long an accepted connection stays open after its last valid datagram. It exceeds
/// [`OUTBOUND_IDLE_TIMEOUT`], because only the sender can close without losing a datagram.
pub(super) const INBOUND_IDLE_TIMEOUT: Duration = Duration::from_secs(75);

/// How long an accepted connection may take to deliver its first valid datagram.
pub(super) const VERIFY_TIMEOUT: Duration = Duration::from_secs(3);

/// Number of rejected datagrams after which a connection is closed if it has never delivered a
/// valid one.
pub(super) const REJECTS_MAX: usize = 16;

/// Maximum number of connections accepted in a row before the driver sends and handles timers.
pub(super) const ACCEPTS_PER_POLL_MAX: usize = 256;

/// How long accepting connections pauses after an accept error that closing another connection
/// cannot fix.
pub(super) const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Minimum time between two sweeps, which read all accepted connections. Between sweeps, only
/// connections that the executor reports as ready are read. So a direct ack that arrives at least
/// this long before its timeout is read in time, even if the executor has not noticed it. While no
/// response is late, sweeps are 250 ms apart.
pub(super) const SWEEP_INTERVAL: Duration = Duration::from_millis(25);

/// Replaces [`SWEEP_INTERVAL`] while no response has been awaited for that long, because a sweep
/// costs a system call per connection.
pub(super) const IDLE_SWEEP_INTERVAL: Duration = Duration::from_millis(250);

/// Connection and queue limits of a [`Tcp`](crate::tcp::Tcp) transport.
///
/// By default one transport takes at most two thirds of the process's file descriptors: on Linux
/// and macOS the three connection limits shrink in proportion if `RLIMIT_NOFILE` is below 960. For
/// several nodes in one process, pass each one's share to [`for_open_files`](Self::for_open_files).
/// A limit of 0 is treated as 1.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub struct Limits {
    /// Maximum number of peers with a dialled connection. Beyond it, the least recently used
    /// connection is evicted. 128 by default.
    pub outbound_max: usize,
    /// Maximum number of accepted connections that have delivered a valid datagram. Beyond it, the
    /// least recently used is evicted. 256 by default.
    pub inbound_max: usize,
    /// Maximum number of accepted connections that have not delivered a valid datagram yet, which
    /// includes every new connection from a member. Beyond it, the oldest from the IP address with
    /// the most such connections is evicted. 128 by default.
    pub unverified_max: usize,
    /// Maximum number of datagrams queued for one connection. Further ones are dropped. 32 by
    /// default.
    pub queue_max: usize,
    /// Maximum number of datagrams that wait for a connection because all dialled connections are
    /// busy, as on a seed that many members join at once. The newest is sent first, and the oldest
    /// is dropped first. 2,048 by default.
    pub waiting_max: usize,
}

impl Limits {
    /// Returns the default limits for a process that may open this many files.
    #[must_use]
    pub fn for_open_files(files: usize) -> Self {
        // Five shares: one unverified, two inbound, and two outbound because of redials.
        let share = (files / 3 * 2 / 5).clamp(2, 128);
        Self {
            outbound_max: share,
            inbound_max: 2 * share,
            unverified_max: share,
            queue_max: 32,
            waiting_max: 2_048,
        }
    }

    pub(super) fn at_least_one(self) -> Self {
        Self {
            outbound_max: self.outbound_max.max(1),
            inbound_max: self.inbound_max.max(1),
            unverified_max: self.unverified_max.max(1),
            queue_max: self.queue_max.max(1),
            waiting_max: self.waiting_max.max(1),
        }
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self::for_open_files(open_files_max().unwrap_or(usize::MAX))
    }
}

#[cfg(any(target_os = "linux", target_os = "macos"))]
fn open_files_max() -> Option<usize> {
    use nix::sys::resource::{Resource, getrlimit};

    let (soft, _) = getrlimit(Resource::RLIMIT_NOFILE).ok()?;
    soft.try_into().ok()
}

#[cfg(not(any(target_os = "linux", target_os = "macos")))]
const fn open_files_max() -> Option<usize> {
    None
}
