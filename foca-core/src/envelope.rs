//! Framing, integrity and encryption hooks for `Wire::Native` datagrams.

use crate::{Instant, Reject};

/// The first two bytes of every `Wire::Native` datagram.
pub const MAGIC: [u8; 2] = [0xF0, 0xCA];

/// The version of `Wire::Native` that `foca-core` implements. It is the third byte of an
/// unencrypted datagram.
pub const VERSION: u8 = 1;

/// A wrapper around each datagram, such as a checksum or encryption. It seals outgoing datagrams
/// and verifies incoming ones before they are decoded.
///
/// A sealed datagram consists of `prefix_bytes()` bytes that start with [`MAGIC`] and a version,
/// the payload, and `suffix_bytes()` bytes. Both sizes must be constant, and count towards
/// `datagram_bytes_max`.
///
/// An envelope that wraps another must forward all methods, including provided ones.
///
/// `foca-codec` provides `CheckedEnvelope` (checksum) and `SealedEnvelope` (authenticated
/// encryption).
#[doc(alias = "encryption")]
#[doc(alias = "authentication")]
pub trait Envelope: Send {
    /// Returns the number of bytes before the payload.
    fn prefix_bytes(&self) -> usize;

    /// Returns the number of bytes after the payload.
    fn suffix_bytes(&self) -> usize;

    /// Writes prefix and suffix of a datagram whose payload is already in place.
    fn seal(&mut self, datagram: &mut [u8]);

    /// Verifies a datagram that starts with [`MAGIC`] and returns its payload.
    ///
    /// An implementation that decrypts needs its own buffer.
    ///
    /// # Errors
    ///
    /// Returns the first failed check, in the order size, version, cluster tag, integrity.
    fn open<'a>(&'a mut self, datagram: &'a [u8]) -> Result<&'a [u8], Reject>;

    /// Like [`seal`](Self::seal), for envelopes that add a timestamp. The core calls this method.
    fn seal_at(&mut self, now: Instant, datagram: &mut [u8]) {
        let _ = now;
        self.seal(datagram);
    }

    /// Like [`open`](Self::open), for envelopes with replay protection. The core calls this method.
    ///
    /// # Errors
    ///
    /// Same as `open`, plus [`Reject::Replayed`].
    fn open_at<'a>(&'a mut self, now: Instant, datagram: &'a [u8]) -> Result<Opened<'a>, Reject> {
        let _ = now;
        let payload = self.open(datagram)?;
        Ok(Opened {
            payload,
            is_old: false,
        })
    }

    /// Returns whether the node may accept `Wire::Foca2` datagrams, which bypass this envelope's
    /// checksum or encryption. If not, settings that accept them fail with
    /// [`ConfigError::Unsealed`](crate::ConfigError::Unsealed).
    fn accepts_foca2(&self) -> bool {
        true
    }

    /// Returns whether the node may send `Wire::Foca2` datagrams, which bypass this envelope's
    /// checksum or encryption.
    fn sends_foca2(&self) -> bool {
        true
    }
}

/// A datagram whose checksum or authentication an [`Envelope`] has verified.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Opened<'a> {
    /// The verified payload.
    pub payload: &'a [u8],
    /// Whether the datagram is old enough to be a replay. If so, its content is ignored and the
    /// sender gets at most a short reply.
    pub is_old: bool,
}
