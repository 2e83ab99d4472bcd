//! Closes or opens the envelope of a datagram.

use std::hint::black_box;

use foca_codec::{CheckedEnvelope, ClusterTag, SealedEnvelope, SealingKey};
use foca_core::{Envelope, Instant};

use super::Workload;

/// Datagrams that are prepared at a time, because a sealed one can be opened only once.
const PREPARED: usize = 4_096;

/// Opens datagrams with a payload of this length, or closes them.
pub(crate) struct Enveloping {
    opens: bool,
    sender: Box<dyn Envelope>,
    receiver: Box<dyn Envelope>,
    datagram: Vec<u8>,
    prepared: Vec<Vec<u8>>,
    opened: u64,
    runs: u64,
}

impl Enveloping {
    pub(crate) fn new(is_sealed: bool, opens: bool, payload_bytes: usize) -> Self {
        let [sender, receiver] = [1, 2].map(|random| match is_sealed {
            true => sealed(random),
            false => Box::new(CheckedEnvelope::default()),
        });
        let around = sender.prefix_bytes() + sender.suffix_bytes();
        Self {
            opens,
            sender,
            receiver,
            datagram: vec![7; around + payload_bytes],
            prepared: Vec::new(),
            opened: 0,
            runs: 0,
        }
    }
}

/// An envelope with a secret. Senders need different random numbers.
fn sealed(random: u64) -> Box<dyn Envelope> {
    let key = SealingKey::new(&[7; 32], ClusterTag::DEFAULT);
    let mut number = [0; 12];
    number[..8].copy_from_slice(&random.to_be_bytes());
    Box::new(SealedEnvelope::new([key], Instant::ZERO, 0, number).expect("a key"))
}

impl Workload for Enveloping {
    fn runs_left(&self) -> u64 {
        match self.opens {
            true => self.prepared.len() as u64,
            false => u64::MAX,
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
                let datagram = self.prepared.pop().expect("one is left");
                let opened = self.receiver.open_at(Instant::ZERO, &datagram);
                self.opened += u64::from(black_box(opened).is_ok());
            } else {
                self.sender.seal_at(Instant::ZERO, &mut self.datagram);
                black_box(&self.datagram);
            }
        }
    }

    fn verify(&self) {
        assert!(!self.opens || self.opened == self.runs, "each is opened");
    }
}
