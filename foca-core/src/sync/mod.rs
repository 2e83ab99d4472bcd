//! Anti-entropy: two members compare their views and exchange the difference.

pub(crate) mod query;
pub(crate) mod request;
pub(crate) mod session;
