//! What keeps strangers out: the secret, and the envelope around datagrams.

pub(crate) mod mistaken;
#[cfg(test)]
mod properties;
pub(crate) mod sealing;
pub(crate) mod secret;
pub(crate) mod wrapping;
