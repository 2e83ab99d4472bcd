//! The encrypted envelope.

use alloc::vec::Vec;

use foca_core::{Envelope, Instant, MAGIC, Opened, Reject, VERSION};

use super::clock::MinuteClock;
use super::key::{KeyId, PREFIX_BYTES, SUFFIX_BYTES, SealingKey};
use super::keyring::{Entry, KeyUse, Keyring, KeysError, Usage};
use super::replay::{FRESH_MINUTES, RECENT_MAX_DEFAULT, ReplayCache};
use crate::envelope::SEALED_VERSION;
use crate::{CheckedEnvelope, ClusterTag};

/// The policy for unencrypted datagrams on a node that has a secret.
///
/// Use anything but the default only while rolling out encryption to a running cluster.
#[derive(Clone, Copy, Debug, Default, Eq, Hash, PartialEq)]
pub enum Plaintext {
    /// Rejects unencrypted datagrams, and sends encrypted ones.
    #[default]
    Refuse,
    /// Accepts unencrypted datagrams too, and sends encrypted ones.
    Accept,
    /// Accepts both kinds of datagram, and sends unencrypted ones.
    Send,
}

/// An envelope that encrypts and authenticates datagrams with XChaCha20-Poly1305, and detects
/// replays.
///
/// The link's round trip must stay below two minutes, whatever the probe period, because an older
/// datagram can be rejected as a possible replay.
///
/// | bytes | content |
/// |---|---|
/// | 2 | magic `F0 CA` |
/// | 1 | version 2 |
/// | 4 | key ID |
/// | 4 | timestamp in minutes, from a clock that all members share |
/// | 12 | nonce, unique within that minute |
/// | n | encrypted payload |
/// | 16 | authentication tag |
///
/// ```
/// # use foca_codec::{ClusterTag, KeysError, SealedEnvelope, SealingKey};
/// # fn envelope(secret: [u8; 32], random: [u8; 12], now: foca_core::Instant) -> Result<SealedEnvelope, KeysError> {
/// let key = SealingKey::new(&secret, ClusterTag::from_name("production"));
/// SealedEnvelope::new([key], now, 0, random)
/// # }
/// ```
pub struct SealedEnvelope {
    keyring: Keyring,
    minute: MinuteClock,
    replay_cache: ReplayCache,
    plaintext: Plaintext,
    /// The envelope for unencrypted datagrams.
    checked: CheckedEnvelope,
    unsealed: Usage,
    session: [u8; 8],
    counter: u32,
    /// The latest time passed in by the caller.
    now: Instant,
    /// The buffer that holds the last decrypted payload.
    opened: Vec<u8>,
}

impl SealedEnvelope {
    /// Creates an envelope that encrypts with the first key and decrypts with any of them.
    ///
    /// `minute` is the number of minutes since 1970, or 0 without a clock. The first datagram from
    /// a peer corrects it.
    ///
    /// `random` seeds the nonces. It must differ between members and between runs of one member, or
    /// datagrams can be decrypted and forged. Take it from the system's random source, never from a
    /// reproducible seed.
    ///
    /// # Errors
    ///
    /// Fails if there are no keys, too many, or two with the same ID.
    pub fn new(
        keys: impl IntoIterator<Item = SealingKey>,
        now: Instant,
        minute: u32,
        random: [u8; 12],
    ) -> Result<Self, KeysError> {
        let mut envelope = Self {
            keyring: Keyring::new(keys)?,
            minute: MinuteClock::new(now, minute),
            replay_cache: ReplayCache::new(RECENT_MAX_DEFAULT),
            plaintext: Plaintext::Refuse,
            checked: CheckedEnvelope::default(),
            unsealed: Usage::default(),
            session: [0; 8],
            counter: 0,
            now,
            opened: Vec::new(),
        };
        envelope.restart(random);
        Ok(envelope)
    }

    /// Sets the policy for unencrypted datagrams, and the cluster tag that they must carry.
    #[must_use]
    pub const fn with_plaintext(mut self, plaintext: Plaintext, cluster: ClusterTag) -> Self {
        self.plaintext = plaintext;
        self.checked = CheckedEnvelope::new(cluster);
        self
    }

    /// Sets how many datagrams the replay cache keeps for at least three minutes. It holds up to
    /// twice as many, at about 16 bytes each.
    ///
    /// The default is 8,192. If more arrive within three minutes, the oldest are evicted early and
    /// could be replayed. [`forgotten`](Self::forgotten) counts them.
    #[must_use]
    #[doc(alias = "replay_cache_size")]
    pub const fn with_recent_max(mut self, recent_max: usize) -> Self {
        self.replay_cache.max = recent_max;
        self
    }

    /// Reseeds the nonces. `random` has the same requirements as in [`new`](Self::new).
    ///
    /// Call this if the running process may have been cloned, for example with a virtual machine
    /// snapshot, because the clone would reuse the same nonces.
    #[doc(alias = "reseed")]
    pub fn restart(&mut self, random: [u8; 12]) {
        let [session @ .., a, b, c, d] = random;
        self.session = session;
        self.counter = u32::from_be_bytes([a, b, c, d]);
    }

    /// Inherits the clock, replay cache and counters of the envelope that this one replaces.
    ///
    /// Otherwise datagrams from the last three minutes could be replayed.
    pub fn take_over(&mut self, former: &mut Self) {
        self.keyring.take_over(&mut former.keyring);
        self.minute = former.minute;
        core::mem::swap(&mut self.replay_cache, &mut former.replay_cache);
        core::mem::swap(&mut self.replay_cache.max, &mut former.replay_cache.max);
        self.unsealed = former.unsealed;
    }

    /// Returns the number of datagrams evicted early from the replay cache. The most recent of them
    /// could be replayed.
    #[must_use]
    #[doc(alias = "evicted")]
    pub const fn forgotten(&self) -> u64 {
        self.replay_cache.forgotten
    }

    /// Returns usage statistics for each key, in keyring order. If unencrypted datagrams are
    /// accepted, a last entry covers them.
    pub fn keys(&self, now: Instant) -> impl Iterator<Item = KeyUse> {
        let unsealed = self.unsealed.report(now, None);
        let unsealed = (self.plaintext != Plaintext::Refuse).then_some(unsealed);
        let report = move |entry: &Entry| entry.usage.report(now, Some(entry.key.id()));
        let sealed = self.keyring.iter().map(report);
        sealed.chain(unsealed)
    }

    fn open_sealed(&mut self, datagram: &[u8]) -> Result<Opened<'_>, Reject> {
        let (sealed, tag) = datagram.split_last_chunk().ok_or(Reject::TooShort)?;
        let (prefix, payload) = sealed
            .split_first_chunk::<PREFIX_BYTES>()
            .ok_or(Reject::TooShort)?;
        let [_, _, _, i0, i1, i2, i3, m0, m1, m2, m3, ..] = *prefix;

        let entry = self
            .keyring
            .find(KeyId(u32::from_be_bytes([i0, i1, i2, i3])))
            .ok_or(Reject::UnknownKey)?;
        self.opened.clear();
        self.opened.extend_from_slice(payload);
        entry
            .key
            .open(prefix, &mut self.opened, tag)
            .ok_or(Reject::Forged)?;

        // The minute can be trusted only now that the datagram is authenticated.
        let sealed_at = u32::from_be_bytes([m0, m1, m2, m3]);
        let behind = self.minute.observe(self.now, sealed_at);
        // Replays add no risk while anyone can send plaintext, and peers that send plaintext do not
        // share their clock.
        let is_old = behind >= FRESH_MINUTES && self.plaintext == Plaintext::Refuse;
        if !is_old {
            let [first @ .., _, _, _, _, _, _, _, _] = *tag;
            let minute = self.minute.at(self.now);
            if !self.replay_cache.insert(minute, u64::from_be_bytes(first)) {
                return Err(Reject::Replayed);
            }
            entry.usage.count(self.now);
        }

        Ok(Opened {
            payload: &self.opened,
            is_old,
        })
    }
}

impl Envelope for SealedEnvelope {
    fn prefix_bytes(&self) -> usize {
        match self.plaintext {
            Plaintext::Send => self.checked.prefix_bytes(),
            Plaintext::Refuse | Plaintext::Accept => PREFIX_BYTES,
        }
    }

    fn suffix_bytes(&self) -> usize {
        match self.plaintext {
            Plaintext::Send => self.checked.suffix_bytes(),
            Plaintext::Refuse | Plaintext::Accept => SUFFIX_BYTES,
        }
    }

    /// Seals a datagram at the latest time passed to this envelope.
    fn seal(&mut self, datagram: &mut [u8]) {
        self.seal_at(self.now, datagram);
    }

    /// Opens a datagram at the latest time passed to this envelope. Stale datagrams are rejected as
    /// [`Reject::Replayed`], because the result cannot mark them as stale.
    fn open<'a>(&'a mut self, datagram: &'a [u8]) -> Result<&'a [u8], Reject> {
        match self.open_at(self.now, datagram)? {
            Opened { is_old: true, .. } => Err(Reject::Replayed),
            Opened { payload, .. } => Ok(payload),
        }
    }

    /// Seals a datagram. One that is too short for the prefix and suffix is left unchanged.
    fn seal_at(&mut self, now: Instant, datagram: &mut [u8]) {
        self.now = self.now.max(now);
        if self.plaintext == Plaintext::Send {
            return self.checked.seal(datagram);
        }
        if datagram.len() < PREFIX_BYTES + SUFFIX_BYTES {
            return;
        }
        let key = self.keyring.first();
        let minute = self.minute.at(self.now);
        let head = [MAGIC[0], MAGIC[1], SEALED_VERSION];
        let id = key.id().0.to_be_bytes();
        datagram[..3].copy_from_slice(&head);
        datagram[3..7].copy_from_slice(&id);
        datagram[7..11].copy_from_slice(&minute.to_be_bytes());
        datagram[11..19].copy_from_slice(&self.session);
        datagram[19..23].copy_from_slice(&self.counter.to_be_bytes());
        // Wrapping is safe, because no node sends 2^32 datagrams in a minute.
        self.counter = self.counter.wrapping_add(1);
        key.seal(datagram);
    }

    /// Opens a datagram.
    ///
    /// # Errors
    ///
    /// Checked in this order: [`Reject::WrongWire`] without the magic, [`Reject::Unsealed`] or
    /// [`Reject::UnknownVersion`], [`Reject::TooShort`] below 39 bytes, [`Reject::UnknownKey`],
    /// [`Reject::Forged`], [`Reject::Replayed`].
    fn open_at<'a>(&'a mut self, now: Instant, datagram: &'a [u8]) -> Result<Opened<'a>, Reject> {
        self.now = self.now.max(now);
        if !datagram.starts_with(&MAGIC) {
            return Err(Reject::WrongWire);
        }
        match datagram.get(MAGIC.len()) {
            None => Err(Reject::TooShort),
            Some(&SEALED_VERSION) => self.open_sealed(datagram),
            Some(&VERSION) if self.plaintext == Plaintext::Refuse => Err(Reject::Unsealed),
            Some(&VERSION) => {
                let payload = self.checked.open(datagram)?;
                self.unsealed.count(self.now);
                Ok(Opened {
                    payload,
                    is_old: false,
                })
            }
            Some(_) => Err(Reject::UnknownVersion),
        }
    }

    fn accepts_foca2(&self) -> bool {
        self.plaintext != Plaintext::Refuse
    }

    fn sends_foca2(&self) -> bool {
        self.plaintext == Plaintext::Send
    }
}

impl core::fmt::Debug for SealedEnvelope {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("SealedEnvelope")
            .field("keys", &self.keyring)
            .field("plaintext", &self.plaintext)
            .finish_non_exhaustive()
    }
}
