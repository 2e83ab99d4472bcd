//! What keeps strangers out: the secret, and the envelope around datagrams.

pub(crate) mod config;
pub(crate) mod envelope;
#[cfg(test)]
mod proptests;
pub(crate) mod secret;
pub(crate) mod validate;
