//! Test helpers.

pub(crate) mod identities;
pub(crate) mod peers;
pub(crate) mod strategies;
