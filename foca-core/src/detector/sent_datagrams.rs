//! History of sent datagrams, for matching ICMP port unreachable errors.

use alloc::collections::VecDeque;

use siphasher::sip::SipHasher24;

/// Number of sent datagrams to keep. It can be small, because ICMP errors arrive within one round
/// trip.
const HISTORY_LEN: usize = 64;

/// Number of leading bytes of a sent datagram that an ICMP error must quote to be matched to it. In
/// an unencrypted `Ping`, these bytes include the probe number.
const QUOTED_BYTES: usize = 128;

pub(crate) struct Sent<I> {
    /// Hash of the first [`QUOTED_BYTES`] bytes of the datagram.
    prefix_hash: u64,
    pub(crate) to: I,
    /// The probe number, if the datagram is a `Ping` that awaits an `Ack`.
    pub(crate) ping_number: Option<u32>,
}

/// Ring buffer of recently sent datagrams.
pub(crate) struct SentDatagrams<I>(VecDeque<Sent<I>>);

impl<I> SentDatagrams<I> {
    pub(crate) const fn new() -> Self {
        Self(VecDeque::new())
    }

    pub(crate) fn record(&mut self, to: I, datagram: &[u8], ping_number: Option<u32>) {
        if self.0.len() == HISTORY_LEN {
            self.0.pop_front();
        }
        let prefix_hash = hash(datagram);
        self.0.push_back(Sent {
            prefix_hash,
            to,
            ping_number,
        });
    }

    /// Removes and returns the recently sent datagram that starts with `quoted`.
    pub(crate) fn take(&mut self, quoted: &[u8]) -> Option<Sent<I>> {
        let prefix_hash = hash(quoted);
        let index = self
            .0
            .iter()
            .position(|entry| entry.prefix_hash == prefix_hash)?;
        self.0.remove(index)
    }
}

fn hash(datagram: &[u8]) -> u64 {
    SipHasher24::new().hash(&datagram[..datagram.len().min(QUOTED_BYTES)])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn taken(sent: &mut SentDatagrams<u8>, quoted: &[u8]) -> Option<(u8, Option<u32>)> {
        sent.take(quoted).map(|entry| (entry.to, entry.ping_number))
    }

    #[test]
    fn datagram_matches_its_prefix_once() {
        let mut sent = SentDatagrams::new();
        sent.record(1, &[1; 300], Some(7));
        sent.record(2, &[2; 20], None);
        assert_eq!(taken(&mut sent, &[1; 127]), None, "too little is quoted");
        assert_eq!(taken(&mut sent, &[1; 200]), Some((1, Some(7))));
        assert_eq!(taken(&mut sent, &[1; 200]), None);
        assert_eq!(taken(&mut sent, &[2; 20]), Some((2, None)));
    }

    #[test]
    fn history_is_bounded() {
        let mut sent = SentDatagrams::new();
        (0..=HISTORY_LEN as u8).for_each(|n| sent.record(n, &[n], None));
        assert_eq!(taken(&mut sent, &[0]), None);
        assert_eq!(taken(&mut sent, &[1]), Some((1, None)));
        assert!(sent.0.capacity() <= HISTORY_LEN);
    }
}
