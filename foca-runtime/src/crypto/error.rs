//! The error type for invalid secrets.

use std::fmt;

use foca_codec::KeysError;
use foca_core::ConfigError;

use crate::macros::impl_error;

/// Minimum length of a passphrase, in characters.
pub(crate) const PASSPHRASE_CHARS_MIN: usize = 12;

/// An invalid secret, or a setting that conflicts with it.
#[derive(Clone, Copy, Eq, PartialEq)]
#[non_exhaustive]
pub enum SecretError {
    /// A passphrase has fewer than 12 characters.
    TooShort,
    /// A line of the secret looks like a hexadecimal key but has this many characters instead
    /// of 64.
    Damaged(usize),
    /// A key contains a character that is not a hexadecimal digit.
    NoDigit {
        /// The invalid character.
        char: char,
        /// The position of the invalid character in the line, starting at 1.
        place: usize,
    },
    /// A key is wrapped across several lines.
    Wrapped,
    /// A line is a path, URL, variable or `NAME=VALUE` setting instead of the secret itself.
    Reference,
    /// The secret has no entries, too many, or a duplicate.
    Keys(KeysError),
    /// The `plaintext` policy requires a secret, and none is set.
    Missing,
    /// A secret cannot be used, because the application set its own datagram wrapper with
    /// `NodeConfig::envelope`.
    Envelope,
    /// The system's random source failed.
    Randomness,
    /// The memory for deriving a key from a passphrase could not be allocated.
    Memory,
    /// The protocol configuration does not support encryption.
    Config(ConfigError),
    /// A key is in quotes.
    Quoted,
    /// A key is followed by a comment on the same line.
    TrailingComment,
    /// The secret is a JSON list of keys, such as serf's keyring file.
    Json,
}

impl fmt::Display for SecretError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TooShort => write!(
                f,
                "a passphrase needs at least {PASSPHRASE_CHARS_MIN} characters; a random key of 64 hexadecimal digits is \
                 safer. If the line is a title, start it with #"
            ),
            Self::Damaged(len @ ..64) => write!(
                f,
                "a key has 64 hexadecimal digits, but this line has only {len} characters: copy \
                 the whole key again"
            ),
            Self::Damaged(len) => write!(
                f,
                "a key has 64 hexadecimal digits, but this line has {len} characters: put each key \
                 on its own line, without a label, separators or invisible characters"
            ),
            Self::Quoted => f.write_str("a key is in quotes: remove them"),
            Self::TrailingComment => f.write_str(
                "a key is followed by a comment: move the comment to its own line, starting with #",
            ),
            Self::Json => f.write_str(
                "this is JSON, as in serf's keyring file: give one secret per line, without \
                 brackets, quotes or commas",
            ),
            Self::NoDigit { char, place } => write!(
                f,
                "a key has 64 hexadecimal digits, and character {place} of this one is {char:?}"
            ),
            Self::Wrapped => f.write_str(
                "a key of 64 hexadecimal digits is broken into lines: join them, or separate \
                 two passphrases with a # line",
            ),
            Self::Reference => f.write_str(
                "this is a path, an address, a variable or a line of settings: give the secret alone",
            ),
            Self::Keys(KeysError::None) => f.write_str("there is no secret in it"),
            Self::Keys(KeysError::Twice(_)) => f.write_str("two lines have the same secret"),
            Self::Keys(error) => error.fmt(f),
            Self::Missing => f.write_str("a plaintext policy can only be set with a secret"),
            Self::Envelope => f.write_str("a secret cannot be combined with a custom envelope"),
            Self::Randomness => f.write_str("the system random source failed; encryption requires it"),
            Self::Memory => f.write_str(
                "cannot allocate 19 MiB to derive a key from the passphrase; use a random key \
                 of 64 hexadecimal digits instead",
            ),
            Self::Config(error) => error.fmt(f),
        }
    }
}

impl_error!(SecretError, InvalidInput, from Keys(KeysError), from Config(ConfigError));
