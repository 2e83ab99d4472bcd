//! A `no_std` binary in which two nodes form a cluster.
//!
//! It defines its own panic handler, so it fails to link if any dependency uses `std`. The exit
//! code is 0 on success, 1 on timeout and 101 after a panic.

#![no_std]
#![no_main]

extern crate alloc;

mod rt;

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::time::Duration;

use foca_codec::{CheckedEnvelope, ClusterTag, PostcardCodec, SealedEnvelope, SealingKey};
use foca_core::{Config, Envelope, Foca, Identity, Instant, NoBroadcasts, Setup};
use serde::{Deserialize, Serialize};

/// Virtual time per step.
const STEP: Duration = Duration::from_millis(10);

/// The timeout in steps: ten seconds.
const STEPS_MAX: u32 = 1_000;

/// A minimal identity: a bus address.
#[derive(Clone, Copy, Debug, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
struct Station(u16);

impl Identity for Station {
    type Addr = Self;

    fn addr(&self) -> &Self {
        self
    }

    fn generation(&self) -> u64 {
        0
    }

    fn placeholder(addr: &Self) -> Self {
        *addr
    }
}

type Node = Foca<Station, PostcardCodec>;

/// Returns whether two nodes join each other, both with and without encryption.
fn all_join() -> bool {
    join(|_| Box::new(CheckedEnvelope::default())) && join(sealed)
}

fn sealed(number: u16) -> Box<dyn Envelope> {
    let key = SealingKey::new(&[7; 32], ClusterTag::DEFAULT);
    let random = [number as u8; 12];
    Box::new(SealedEnvelope::new([key], Instant::ZERO, 0, random).expect("a key"))
}

/// Returns whether two nodes list each other before the timeout.
fn join(envelope: fn(u16) -> Box<dyn Envelope>) -> bool {
    let mut nodes = [1, 2].map(|number| node(number, envelope(number)));
    let mut now = Instant::ZERO;
    if nodes[0].announce(now, &Station(2)).is_err() {
        return false;
    }
    for _ in 0..STEPS_MAX {
        while exchange(&mut nodes, now) {}
        if lists(&nodes[0], 2) && lists(&nodes[1], 1) {
            return true;
        }
        now = now + STEP;
        for node in &mut nodes {
            node.handle_timeout(now);
        }
    }
    false
}

fn node(number: u16, envelope: Box<dyn Envelope>) -> Node {
    let setup = Setup {
        identity: Station(number),
        config: Config::local(),
        codec: PostcardCodec,
        broadcasts: NoBroadcasts,
        envelope,
        seed: number.into(),
    };
    Foca::new(setup, Instant::ZERO).expect("an identity that fits")
}

/// Delivers the pending datagrams of both nodes. Returns `false` if there were none.
fn exchange([first, second]: &mut [Node; 2], now: Instant) -> bool {
    let there = deliver(first, second, now);
    let back = deliver(second, first, now);
    there || back
}

fn deliver(from: &mut Node, to: &mut Node, now: Instant) -> bool {
    let mut out = [0; 1_232];
    let mut datagrams: Vec<Vec<u8>> = Vec::new();
    while let Some(transmit) = from.poll_transmit(now, &mut out) {
        let len = transmit.len;
        datagrams.push(out[..len].to_vec());
    }
    while from.poll_event().is_some() {}
    for datagram in &datagrams {
        to.handle_datagram(now, datagram).expect("genuine");
    }
    !datagrams.is_empty()
}

fn lists(node: &Node, number: u16) -> bool {
    node.members().any(|member| member.id == Station(number))
}
