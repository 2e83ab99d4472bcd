//! Stateless address validation tokens.
//!
//! A token is a keyed hash of an address and the current time interval (epoch), and is sent to that
//! address. A sender that echoes it proves that it receives datagrams at that address, which a
//! spoofer cannot do.

use core::hash::Hasher as _;
use core::time::Duration;

use siphasher::sip::SipHasher24;

use crate::Instant;
use foca_base::random::Random;

/// Minimum validity of an address token. The maximum is twice as long.
pub(crate) const TOKEN_LIFETIME: Duration = Duration::from_secs(60);

/// Issues and checks address validation tokens for encoded addresses.
pub(crate) struct AddressTokens {
    keyed: SipHasher24,
}

impl AddressTokens {
    pub(crate) fn new(random: &mut Random) -> Self {
        Self {
            keyed: SipHasher24::new_with_keys(random.long(), random.long()),
        }
    }

    /// Returns the current token for `addr`. It is never 0, which means "no token".
    pub(crate) fn issue(&self, now: Instant, addr: &[u8]) -> u32 {
        self.token(Self::epoch(now), addr)
    }

    /// Returns whether `matches` accepts either of the two validation tokens that are currently
    /// valid for `addr`: that of the current time interval or that of the previous one.
    pub(crate) fn issued(&self, now: Instant, addr: &[u8], matches: impl Fn(u32) -> bool) -> bool {
        let epoch = Self::epoch(now);
        matches(self.token(epoch, addr)) || epoch > 0 && matches(self.token(epoch - 1, addr))
    }

    const fn epoch(now: Instant) -> u64 {
        now.as_micros() / TOKEN_LIFETIME.as_micros() as u64
    }

    fn token(&self, epoch: u64, addr: &[u8]) -> u32 {
        let mut hasher = self.keyed;
        hasher.write(&epoch.to_le_bytes());
        hasher.write(addr);
        (hasher.finish() as u32).max(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Rule: ADDR-3
    #[test]
    fn tokens_prove_one_address_for_one_to_two_lives() {
        let tokens = AddressTokens::new(&mut Random::new(1));
        let issued_at = Instant::ZERO + TOKEN_LIFETIME * 3 / 2;
        let token = tokens.issue(issued_at, &[7]);
        let proves = |at, addr| tokens.issued(at, &[addr], |issued| issued == token);
        assert!(proves(issued_at, 7));
        assert!(proves(issued_at + TOKEN_LIFETIME, 7));
        assert!(!proves(issued_at + TOKEN_LIFETIME * 2, 7));
        assert!(!proves(issued_at, 8));
        // One byte of a token is a weak proof.
        let is_low_byte = |guess| tokens.issued(issued_at, &[7], |issued| issued & 0xff == guess);
        assert_eq!((0..256).filter(|guess| is_low_byte(*guess)).count(), 2);
    }

    #[test]
    fn another_seed_issues_other_tokens() {
        let ours = AddressTokens::new(&mut Random::new(1)).issue(Instant::ZERO, &[7]);
        let theirs = AddressTokens::new(&mut Random::new(2)).issue(Instant::ZERO, &[7]);
        assert_ne!(ours, theirs);
    }
}
