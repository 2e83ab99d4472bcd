//! Key derivation, and the encryption of a single datagram.

use core::fmt;

use chacha20::{R20, hchacha};
use chacha20poly1305::{AeadInOut, KeyInit, XChaCha20Poly1305, XNonce};
use zeroize::Zeroize as _;

use crate::ClusterTag;

/// Magic (2 bytes), version (1), key ID (4), minute (4), session (8), counter (4).
pub(super) const PREFIX_BYTES: usize = 23;

/// The size of the Poly1305 tag.
pub(super) const SUFFIX_BYTES: usize = 16;

/// The offset of the prefix bytes that form the nonce: minute, session and counter.
const NONCE_START: usize = 7;

/// A public identifier of a key, which does not reveal the key. Every encrypted datagram carries
/// one.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub struct KeyId(pub u32);

impl KeyId {
    /// Returns the key ID in a datagram's header without verifying it, or `None` if the datagram is
    /// not encrypted.
    #[must_use]
    pub fn of(datagram: &[u8]) -> Option<Self> {
        let is_sealed = datagram.len() >= PREFIX_BYTES + SUFFIX_BYTES
            && datagram.starts_with(&foca_core::MAGIC)
            && datagram[2] == crate::envelope::SEALED_VERSION;
        let id = datagram.get(3..)?.first_chunk().filter(|_| is_sealed)?;
        Some(Self(u32::from_be_bytes(*id)))
    }
}

/// Formats the ID as eight hexadecimal digits.
impl fmt::Display for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08x}", self.0)
    }
}

/// A key that encrypts and authenticates datagrams. It is zeroed on drop.
#[derive(Clone)]
pub struct SealingKey {
    id: KeyId,
    cipher: XChaCha20Poly1305,
}

impl SealingKey {
    /// Derives a cluster's key from a secret of 32 random bytes.
    ///
    /// The same secret yields different keys for different cluster tags.
    #[must_use]
    pub fn new(secret: &[u8; 32], cluster: ClusterTag) -> Self {
        let mut key = derive(secret, b"foca sealing", cluster);
        let [a, b, c, d, ..] = derive(secret, b"foca key id\0", cluster);
        let cipher = XChaCha20Poly1305::new(&key.into());
        key.zeroize();
        Self {
            id: KeyId(u32::from_be_bytes([a, b, c, d])),
            cipher,
        }
    }

    /// Returns the key's public ID.
    #[must_use]
    pub const fn id(&self) -> KeyId {
        self.id
    }

    /// Encrypts a datagram in place and writes its tag. The prefix must already be filled in.
    /// Returns `None` if the datagram is too short.
    pub(super) fn seal(&self, datagram: &mut [u8]) -> Option<()> {
        let (sealed, tag) = datagram.split_last_chunk_mut::<SUFFIX_BYTES>()?;
        let (prefix, payload) = sealed.split_first_chunk_mut::<PREFIX_BYTES>()?;
        let nonce = nonce(prefix);
        let computed = self
            .cipher
            .encrypt_inout_detached(&nonce, &*prefix, payload.into());
        *tag = computed.ok()?.into();
        Some(())
    }

    /// Decrypts a payload in place, if its tag matches.
    pub(super) fn open(
        &self,
        prefix: &[u8; PREFIX_BYTES],
        payload: &mut [u8],
        tag: &[u8; SUFFIX_BYTES],
    ) -> Option<()> {
        let tag = (*tag).into();
        self.cipher
            .decrypt_inout_detached(&nonce(prefix), prefix, payload.into(), &tag)
            .ok()
    }
}

impl fmt::Debug for SealingKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SealingKey({})", self.id)
    }
}

/// Derives 32 bytes from the secret with HChaCha20, separated by purpose and cluster.
fn derive(secret: &[u8; 32], purpose: &[u8; 12], ClusterTag(tag): ClusterTag) -> [u8; 32] {
    let mut input = [0; 16];
    input[..12].copy_from_slice(purpose);
    input[12..].copy_from_slice(&tag.to_be_bytes());
    hchacha::<R20>(secret.into(), &input.into()).into()
}

fn nonce(prefix: &[u8; PREFIX_BYTES]) -> XNonce {
    let mut nonce = [0; 24];
    nonce[..PREFIX_BYTES - NONCE_START].copy_from_slice(&prefix[NONCE_START..]);
    nonce.into()
}
