//! Loading and rotation of the cluster secret.

pub mod encryption_policy;
pub(crate) mod report;
pub(crate) mod rotation;
