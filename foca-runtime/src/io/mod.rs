//! The socket of a member: what it has to do, its errors, and the clock beside it.

pub(crate) mod advertised_addr;
pub(crate) mod bind;
pub(crate) mod clock;
pub(crate) mod icmp;
pub(crate) mod send_grace;
pub(crate) mod socket;
pub(crate) mod socket_error;
pub(crate) mod system_suspend;
