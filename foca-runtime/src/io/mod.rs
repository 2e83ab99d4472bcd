//! The interface between the driver and an executor, and socket helpers.
//!
//! To support another executor, implement [`Io`] and pass it to [`start`](crate::start).

pub(crate) mod advertised_addr;
pub(crate) mod bind;
pub(crate) mod clock;
pub(crate) mod icmp;
pub(crate) mod send_grace;
pub(crate) mod socket;
pub(crate) mod socket_error;
pub(crate) mod system_suspend;
