//! Seeds, joining and readiness.

pub(crate) mod announce;
pub(crate) mod metadata_wait;
pub(crate) mod progress;
pub(crate) mod readiness;
pub(crate) mod redirects;
pub(crate) mod resolver;
pub(crate) mod schedule;
pub(crate) mod seed;
pub(crate) mod seed_aliases;
pub(crate) mod seed_list;
