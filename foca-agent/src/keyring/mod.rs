//! Loading and rotation of the cluster secret.

pub(crate) mod policy;
pub(crate) mod report;
pub(crate) mod rotation;
pub(crate) mod source;
