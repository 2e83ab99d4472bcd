//! An in-process cluster with a datagram queue and a virtual clock.

use alloc::vec::Vec;
use core::net::{Ipv4Addr, SocketAddr};

use crate::heap::{take_peak_bytes, with_tracking};

/// Duration of each phase: cluster formation, join, and failure detection.
const PHASE_MICROS: u64 = 60_000_000;

/// Time step of the simulation, which is also the latency of every datagram.
const STEP_MICROS: u64 = 10_000;

/// Port of the measured member. Its peers use ports from 1 upwards.
const MEASURED: u16 = 1_000;

/// A cluster member of any implementation. Times are in microseconds.
pub trait Member {
    /// Creates a member with no peers, configured for a cluster of the given size.
    fn new(addr: SocketAddr, members: u16) -> Self;
    fn join(&mut self, now: u64, seed: SocketAddr, network: &mut Network);
    fn receive(&mut self, now: u64, datagram: &[u8], network: &mut Network);
    /// Handles expired timers.
    fn tick(&mut self, now: u64, network: &mut Network);
    /// Returns whether the member lists exactly `others` active peers.
    fn has_peers(&self, others: usize) -> bool;
}

/// Datagrams in transit, each with its destination port.
#[derive(Default)]
pub struct Network(Vec<(u16, Vec<u8>)>);

impl Network {
    pub fn send(&mut self, to: SocketAddr, datagram: &[u8]) {
        with_tracking(false, || self.0.push((to.port(), datagram.to_vec())));
    }
}

/// Returns the peak heap usage in bytes of a member that joins a cluster in which 10 % of the
/// members later fail.
pub fn measure<M: Member>(members: u16) -> usize {
    let mut network = Network::default();
    let mut others: Vec<M> = (1..members)
        .map(|port| M::new(addr(port), members))
        .collect();
    for other in &mut others[1..] {
        other.join(0, addr(1), &mut network);
    }
    let mut now = run(0, None, &mut others, &mut network);

    let mut measured = with_tracking(true, || M::new(addr(MEASURED), members));
    with_tracking(true, || measured.join(now, addr(1), &mut network));
    now = run(now, Some(&mut measured), &mut others, &mut network);
    assert!(measured.has_peers(others.len()));

    others.truncate(others.len() - usize::from(members / 10));
    run(now, Some(&mut measured), &mut others, &mut network);
    assert!(measured.has_peers(others.len()));
    take_peak_bytes()
}

/// Runs one phase and returns its end time.
fn run<M: Member>(
    mut now: u64,
    mut measured: Option<&mut M>,
    others: &mut [M],
    network: &mut Network,
) -> u64 {
    let end = now + PHASE_MICROS;
    while now < end {
        now += STEP_MICROS;
        for (port, datagram) in core::mem::take(&mut network.0) {
            if let Some(other) = others.get_mut(usize::from(port) - 1) {
                other.receive(now, &datagram, network);
            } else if let (MEASURED, Some(measured)) = (port, &mut measured) {
                with_tracking(true, || measured.receive(now, &datagram, network));
            }
        }
        for other in &mut *others {
            other.tick(now, network);
        }
        if let Some(measured) = &mut measured {
            with_tracking(true, || measured.tick(now, network));
        }
    }
    end
}

fn addr(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}
