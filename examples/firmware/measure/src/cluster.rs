//! An in-process cluster with a datagram queue and a virtual clock.

use alloc::vec::Vec;
use core::net::{Ipv4Addr, SocketAddr};

use crate::heap::{take_peak_bytes, with_tracking};

/// Time step of the simulation, which is also the latency of every datagram.
const STEP_MICROS: u64 = 10_000;

/// Port of the measured member. Its peers use ports from 1 upwards.
pub const MEASURED: u16 = 1_000;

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

/// The peers of the measured member. They do not own it, because moving it would add its size to the
/// measured stack.
pub struct Cluster<M> {
    pub now: u64,
    pub others: Vec<M>,
    /// Whether the measured member can send and receive.
    pub has_link: bool,
    network: Network,
}

impl<M: Member> Cluster<M> {
    /// Starts all members but the measured one, and runs them for `seconds`.
    pub fn form(members: u16, seconds: u64) -> Self {
        let others = (1..members).map(|port| M::new(addr(port), members));
        let mut cluster = Self {
            now: 0,
            others: others.collect(),
            has_link: true,
            network: Network::default(),
        };
        for other in &mut cluster.others[1..] {
            other.join(0, addr(1), &mut cluster.network);
        }
        cluster.run(None, seconds);
        cluster
    }

    /// Lets the measured member join, and runs the cluster for `seconds`.
    pub fn join(&mut self, measured: &mut M, seconds: u64) {
        with_tracking(true, || measured.join(self.now, addr(1), &mut self.network));
        self.run(Some(measured), seconds);
        assert!(self.is_complete(measured));
    }

    /// Returns whether every member lists all the others.
    pub fn is_complete(&self, measured: &M) -> bool {
        let mut members = self.others.iter().chain([measured]);
        members.all(|member| member.has_peers(self.others.len()))
    }

    pub fn run(&mut self, mut measured: Option<&mut M>, seconds: u64) {
        for _ in 0..seconds * 1_000_000 / STEP_MICROS {
            self.now += STEP_MICROS;
            let (now, network) = (self.now, &mut self.network);
            for (port, datagram) in core::mem::take(&mut network.0) {
                if let Some(other) = self.others.get_mut(usize::from(port) - 1) {
                    other.receive(now, &datagram, network);
                } else if let (MEASURED, true, Some(measured)) =
                    (port, self.has_link, &mut measured)
                {
                    with_tracking(true, || measured.receive(now, &datagram, network));
                }
            }
            for other in &mut self.others {
                other.tick(now, network);
            }
            if let Some(measured) = &mut measured {
                let mut lost = Network::default();
                let network = if self.has_link { network } else { &mut lost };
                with_tracking(true, || measured.tick(now, network));
            }
        }
    }
}

/// Creates the member whose allocations are tracked.
pub fn new_measured<M: Member>(members: u16) -> M {
    with_tracking(true, || M::new(addr(MEASURED), members))
}

/// Returns the peak heap usage in bytes of a member that joins a cluster in which 10 % of the
/// members later fail.
pub fn measure<M: Member>(members: u16) -> usize {
    let mut cluster = Cluster::<M>::form(members, 60);
    let mut measured = new_measured(members);
    cluster.join(&mut measured, 60);

    let remaining = cluster.others.len() - usize::from(members / 10);
    cluster.others.truncate(remaining);
    cluster.run(Some(&mut measured), 60);
    assert!(measured.has_peers(remaining));
    take_peak_bytes()
}

fn addr(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}
