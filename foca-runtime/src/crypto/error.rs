//! The error type for invalid secrets.

use std::fmt;

use foca_codec::KeysError;
use foca_core::ConfigError;

use crate::macros::impl_error;

/// An invalid secret, or a setting that conflicts with it.
#[derive(Clone, Copy, Eq, PartialEq)]
#[non_exhaustive]
pub enum SecretError {
    /// A line of the secret is not a key of 64 hexadecimal digits.
    NotAKey {
        /// The number of the line, starting at 1.
        line: usize,
    },
    /// The secret has no keys, too many, or a duplicate.
    Keys(KeysError),
    /// The `plaintext` policy requires a secret, and none is set.
    Missing,
    /// A secret cannot be used, because the application set its own datagram wrapper with
    /// `NodeConfig::envelope`.
    Envelope,
    /// The system's random source failed.
    Randomness,
    /// The protocol configuration does not support encryption.
    Config(ConfigError),
    /// A line of the secret has other text around a key, such as quotes or a comment.
    ExtraText {
        /// The number of the line, starting at 1.
        line: usize,
    },
    /// A line of the secret is almost a key, but has too few, too many or wrong digits.
    DamagedKey {
        /// The number of the line, starting at 1.
        line: usize,
    },
}

impl fmt::Display for SecretError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotAKey { line } => write!(
                f,
                "line {line} is not a key of 64 hexadecimal digits. For a new cluster, create one \
                 with `foca-agent secret FILE`, and start comments with #. If a cluster already runs \
                 with this line, it is a passphrase, even if it is a title: get its key with \
                 `foca-agent secret --convert FILE --cluster NAME`, where FILE can be /dev/stdin"
            ),
            Self::ExtraText { line } => write!(
                f,
                "line {line} is not a key, but contains one: remove everything around its 64 \
                 hexadecimal digits, such as quotes, `FOCA_SECRET=` or a comment. Each key and \
                 each comment needs a line of its own"
            ),
            Self::DamagedKey { line } => write!(
                f,
                "line {line} is not a key, but resembles one: a key has exactly 64 hexadecimal \
                 digits, and nothing else. Copy it again from a running member, or for a new \
                 cluster create one with `foca-agent secret FILE`"
            ),
            Self::Keys(KeysError::None) => f.write_str("there is no secret in it"),
            Self::Keys(KeysError::Twice(_)) => f.write_str("two lines have the same secret"),
            Self::Keys(error) => error.fmt(f),
            Self::Missing => f.write_str("a plaintext policy can only be set with a secret"),
            Self::Envelope => f.write_str("a secret cannot be combined with a custom envelope"),
            Self::Randomness => {
                f.write_str("the system random source failed; encryption requires it")
            }
            Self::Config(error) => error.fmt(f),
        }
    }
}

impl_error!(SecretError, InvalidInput, from Keys(KeysError), from Config(ConfigError));
