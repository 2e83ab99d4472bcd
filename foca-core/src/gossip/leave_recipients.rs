//! Progress of the notices that a graceful leave sends to every member.

use alloc::vec::Vec;

/// The recipients of leave notices, and how many have been notified.
pub(crate) struct LeaveNotices<I> {
    pub(crate) recipients: Vec<I>,
    pub(crate) sent: usize,
    /// Whether to send all leave notices a second time. A node that has only just joined does so,
    /// because members that do not know it yet ignore its first notice.
    pub(crate) repeat: bool,
    /// Whether a member list (`Feed`) that arrives after the leave may still add recipients. Only
    /// one is accepted, which bounds the number of recipients.
    pub(crate) accepts_feed: bool,
}

impl<I> LeaveNotices<I> {
    pub(crate) const fn none() -> Self {
        Self {
            recipients: Vec::new(),
            sent: 0,
            repeat: false,
            accepts_feed: false,
        }
    }

    pub(crate) const fn are_pending(&self) -> bool {
        self.sent < self.recipients.len()
    }
}
