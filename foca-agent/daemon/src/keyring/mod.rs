//! Loading and rotation of the cluster secret.

pub(crate) mod encryption_policy;
pub(crate) mod passphrase;
pub(crate) mod report;
pub(crate) mod rotation;
pub(crate) mod source;
