//! Seeds, joining and readiness.

pub(crate) mod address_watch;
pub(crate) mod announcer;
pub(crate) mod loopback;
pub(crate) mod metadata_wait;
pub(crate) mod progress;
pub(crate) mod readiness;
pub(crate) mod redirects;
pub(crate) mod resolver;
pub(crate) mod schedule;
pub(crate) mod seed;
pub(crate) mod state;
