//! Anti-entropy state. Two members compare range digests and exchange the records that differ.

pub(crate) mod query;
pub(crate) mod request;
pub(crate) mod session;
