//! Workloads that checksum or encrypt (seal) a datagram, or verify or decrypt (open) it.

use std::hint::black_box;

use foca_codec::{CheckedEnvelope, ClusterTag, SealedEnvelope, SealingKey};
use foca_core::{Envelope, Instant};

use super::Workload;

/// Number of datagrams prepared per batch. Each run needs its own, because replay protection
/// rejects a datagram that was already received.
const PREPARED: usize = 4_096;

/// Whether a datagram's payload is only checksummed or is encrypted.
#[derive(Clone, Copy)]
pub(crate) enum EnvelopeKind {
    Checked,
    Sealed,
}

/// Whether to measure protecting an outbound datagram (seal) or verifying an inbound one (open).
#[derive(Clone, Copy, Eq, PartialEq)]
pub(crate) enum Operation {
    Seal,
    Open,
}

/// A workload in which each run protects (seals) or verifies (opens) one datagram with a fixed
/// payload size.
pub(crate) struct EnvelopeWorkload {
    opens: bool,
    sender: Box<dyn Envelope>,
    receiver: Box<dyn Envelope>,
    datagram: Vec<u8>,
    prepared: Vec<Vec<u8>>,
    opened: u64,
    runs: u64,
}

impl EnvelopeWorkload {
    pub(crate) fn new(kind: EnvelopeKind, operation: Operation, payload_bytes: usize) -> Self {
        let [sender, receiver] = [1, 2].map(|random| match kind {
            EnvelopeKind::Sealed => sealed(random),
            EnvelopeKind::Checked => Box::new(CheckedEnvelope::default()),
        });
        let overhead = sender.prefix_bytes() + sender.suffix_bytes();
        Self {
            opens: operation == Operation::Open,
            sender,
            receiver,
            datagram: vec![7; overhead + payload_bytes],
            prepared: Vec::new(),
            opened: 0,
            runs: 0,
        }
    }
}

/// Creates an envelope (the datagram wrapper) that encrypts its payload. Each sender needs a
/// different `random` value.
fn sealed(random: u64) -> Box<dyn Envelope> {
    let key = SealingKey::new(&[7; 32], ClusterTag::DEFAULT);
    let mut number = [0; 12];
    number[..8].copy_from_slice(&random.to_be_bytes());
    Box::new(SealedEnvelope::new([key], Instant::ZERO, 0, number).expect("a key"))
}

impl Workload for EnvelopeWorkload {
    fn runs_left(&self) -> u64 {
        if self.opens {
            self.prepared.len() as u64
        } else {
            u64::MAX
        }
    }

    fn replenish(&mut self) {
        self.prepared.resize_with(PREPARED, || {
            let mut datagram = self.datagram.clone();
            self.sender.seal_at(Instant::ZERO, &mut datagram);
            datagram
        });
    }

    fn run(&mut self, runs: u64) {
        self.runs += runs;
        for _ in 0..runs {
            if self.opens {
                let datagram = self.prepared.pop().expect("a prepared datagram");
                let opened = self.receiver.open_at(Instant::ZERO, &datagram);
                self.opened += u64::from(black_box(opened).is_ok());
            } else {
                self.sender.seal_at(Instant::ZERO, &mut self.datagram);
                black_box(&self.datagram);
            }
        }
    }

    fn verify(&self) {
        assert!(
            !self.opens || self.opened == self.runs,
            "a datagram failed to open"
        );
    }
}
