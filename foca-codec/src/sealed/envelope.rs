//! The sealed envelope.

use alloc::vec::Vec;

use foca_core::{Envelope, Instant, MAGIC, Opened, Reject, VERSION};

use super::clock::Minute;
use super::key::{KeyId, PREFIX_BYTES, SUFFIX_BYTES, SealingKey};
use super::keyring::{Entry, KeyUse, Keyring, KeysError, Tally};
use super::replay::{FRESH_MINUTES, RECENT_MAX_DEFAULT, Recent};
use crate::envelope::SEALED_VERSION;
use crate::{CheckedEnvelope, ClusterTag};

/// Which datagrams without a seal a member with a secret sends and accepts.
///
/// Anything but the default is for the time in which a running cluster begins to use a secret.
#[derive(Clone, Copy, Debug, Default, Eq, Hash, PartialEq)]
pub enum Plaintext {
    /// None.
    #[default]
    Refuse,
    /// Accepts them, and seals what it sends.
    Accept,
    /// Accepts them, and does not seal what it sends.
    Send,
}

/// Encrypts and authenticates datagrams with XChaCha20-Poly1305, and recognises those that are played back.
///
/// | bytes | content |
/// |---|---|
/// | 2 | magic `F0 CA` |
/// | 1 | version 2 |
/// | 4 | key id |
/// | 4 | minute: a clock that all members share |
/// | 12 | a number that does not repeat within a minute |
/// | n | payload, encrypted |
/// | 16 | tag |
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
    minute: Minute,
    recent: Recent,
    plaintext: Plaintext,
    /// For datagrams without a seal.
    checked: CheckedEnvelope,
    unsealed: Tally,
    session: [u8; 8],
    counter: u32,
    /// The latest time.
    now: Instant,
    /// The last payload.
    opened: Vec<u8>,
}

impl SealedEnvelope {
    /// Makes an envelope that seals with the first key and opens datagrams of all.
    ///
    /// `minute` is the number of minutes since 1970, or 0 without a clock. The first datagram of another member corrects
    /// it.
    ///
    /// `random` must differ between members, and between successive runs of one member. Otherwise datagrams can be read
    /// and forged. Take it from the system's random source, never from a seed that was chosen to repeat a run.
    ///
    /// # Errors
    ///
    /// If there are no keys, too many, or two with the same id.
    pub fn new(
        keys: impl IntoIterator<Item = SealingKey>,
        now: Instant,
        minute: u32,
        random: [u8; 12],
    ) -> Result<Self, KeysError> {
        let mut envelope = Self {
            keyring: Keyring::new(keys)?,
            minute: Minute::new(now, minute),
            recent: Recent::new(RECENT_MAX_DEFAULT),
            plaintext: Plaintext::Refuse,
            checked: CheckedEnvelope::default(),
            unsealed: Tally::default(),
            session: [0; 8],
            counter: 0,
            now,
            opened: Vec::new(),
        };
        envelope.restart(random);
        Ok(envelope)
    }

    /// Lets datagrams without a seal through, if they have the tag of this cluster.
    #[must_use]
    pub const fn with_plaintext(mut self, plaintext: Plaintext, cluster: ClusterTag) -> Self {
        self.plaintext = plaintext;
        self.checked = CheckedEnvelope::new(cluster);
        self
    }

    /// Sets how many datagrams are remembered for at least three minutes. Up to twice as many take some 16 bytes each.
    ///
    /// If more come, the earliest are forgotten before, and could be played back. [`forgotten`](Self::forgotten) counts
    /// them.
    #[must_use]
    pub const fn with_recent_max(mut self, recent_max: usize) -> Self {
        self.recent.max = recent_max;
        self
    }

    /// Continues with other random numbers, under the conditions of [`new`](Self::new). Do so where a running member can
    /// be copied, as a virtual machine can: its copy would seal with the same numbers.
    pub fn restart(&mut self, random: [u8; 12]) {
        let [session @ .., a, b, c, d] = random;
        self.session = session;
        self.counter = u32::from_be_bytes([a, b, c, d]);
    }

    /// Takes over the minute, the memory and the counts of the envelope that this one replaces. Without it, recordings of
    /// the last three minutes could be played back.
    pub fn take_over(&mut self, former: &mut Self) {
        self.keyring.take_over(&mut former.keyring);
        self.minute = former.minute;
        core::mem::swap(&mut self.recent, &mut former.recent);
        core::mem::swap(&mut self.recent.max, &mut former.recent.max);
        self.unsealed = former.unsealed;
    }

    /// Datagrams that were forgotten because there were too many. The latest of them could be played back.
    #[must_use]
    pub const fn forgotten(&self) -> u64 {
        self.recent.forgotten
    }

    /// What each key was used for, in their order. Datagrams without a seal follow as the last entry, unless they are
    /// refused.
    pub fn keys(&self, now: Instant) -> impl Iterator<Item = KeyUse> {
        let unsealed = self.unsealed.report(now, None);
        let unsealed = (self.plaintext != Plaintext::Refuse).then_some(unsealed);
        let report = move |entry: &Entry| entry.tally.report(now, Some(entry.key.id()));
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
        let sealed_at = u32::from_be_bytes([m0, m1, m2, m3]);
        let behind = self.minute.follow(self.now, sealed_at);
        // Where anybody can send plaintext, recordings are no danger, and members that send it tell no minute.
        let is_old = behind >= FRESH_MINUTES && self.plaintext == Plaintext::Refuse;
        if !is_old {
            let [first @ .., _, _, _, _, _, _, _, _] = *tag;
            let minute = self.minute.at(self.now);
            if !self.recent.remember(minute, u64::from_be_bytes(first)) {
                return Err(Reject::Replayed);
            }
            entry.tally.count(self.now);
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

    /// Seals at the latest time that is known.
    fn seal(&mut self, datagram: &mut [u8]) {
        self.seal_at(self.now, datagram);
    }

    /// Opens at the latest time that is known. Rejects old datagrams as [`Reject::Replayed`], because the result cannot
    /// say that they are old.
    fn open<'a>(&'a mut self, datagram: &'a [u8]) -> Result<&'a [u8], Reject> {
        match self.open_at(self.now, datagram)? {
            Opened { is_old: true, .. } => Err(Reject::Replayed),
            Opened { payload, .. } => Ok(payload),
        }
    }

    /// Leaves a datagram unchanged that is too short for prefix and suffix.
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
        // It may wrap: nobody sends 2^32 datagrams in a minute.
        self.counter = self.counter.wrapping_add(1);
        key.seal(datagram);
    }

    /// Opens a datagram.
    ///
    /// # Errors
    ///
    /// Checked in this order: [`Reject::WrongWire`] without the magic, [`Reject::Unsealed`] or
    /// [`Reject::UnknownVersion`], [`Reject::TooShort`] below 39 bytes, [`Reject::UnknownKey`], [`Reject::Forged`],
    /// [`Reject::Replayed`].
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
