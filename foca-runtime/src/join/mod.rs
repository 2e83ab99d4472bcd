//! Seeds, joining and readiness.

pub(crate) mod advertised;
pub(crate) mod aliases;
pub(crate) mod announce;
pub(crate) mod joining;
pub(crate) mod lookup;
pub(crate) mod metadata_wait;
pub(crate) mod readiness;
pub(crate) mod seed;
pub(crate) mod seeds;
