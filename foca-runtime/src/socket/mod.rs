//! The socket of a member: what it has to do, its errors, and the clock beside it.

pub(crate) mod bind;
pub(crate) mod clock;
pub(crate) mod io;
pub(crate) mod refusals;
pub(crate) mod send_grace;
pub(crate) mod socket_error;
pub(crate) mod suspension;
