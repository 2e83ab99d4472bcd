//! Forged datagrams from an insider: an attacker that has the cluster key.
//!
//! The datagrams are well-formed but carry false updates. They spoof their sender, so the insider
//! need not be a member.

use foca_codec::CheckedEnvelope;
use foca_core::{Accept, Envelope as _, Wire};

use super::bad_datagrams::{FIRST_UNKNOWN_PEER, UNKNOWN_PEERS, put_identity, put_varint};
use super::cluster::Cluster;
use super::identity::Id;
use super::wire::{HEADER_BYTES, TRAILER_BYTES};
use foca_sim_network::random::Dice;

/// Maximum number of updates per datagram.
const UPDATES_MAX: u64 = 10;

/// Percentage of forged identities that name a member that never existed. These identities share a
/// small pool of addresses with the simulated unknown peers, which bounds the number of fake
/// members that the cluster must detect as dead.
const FAKE_IDENTITY_PERCENT: u64 = 20;

/// A membership update: state, incarnation, identity.
type Update = (u8, u32, Id);

/// Returns a forged datagram for the member at `to`, in a wire format that it accepts.
pub(crate) fn forge(rng: &mut Dice, cluster: &Cluster<'_>, to: &u16) -> Vec<u8> {
    let Some(node) = cluster.network.machine(to) else {
        return vec![];
    };
    let config = node.foca().config();
    let wire = match (config.accept, config.wire, rng.below(2)) {
        (Accept::Own, wire, _) => wire,
        (Accept::Both, _, 0) => Wire::Native,
        (Accept::Both, ..) => Wire::Foca2,
    };
    let active_ids: Vec<(Id, u32)> = cluster
        .active_nodes()
        .map(|node| (*node.foca().identity(), node.foca().incarnation()))
        .collect();
    let mut forger = Forger {
        rng,
        active_ids: &active_ids,
        incarnation_max: match wire {
            Wire::Native => u32::MAX,
            Wire::Foca2 => u16::MAX.into(),
        },
        to: *node.foca().identity(),
    };
    match wire {
        Wire::Native => forger.native_datagram(),
        Wire::Foca2 => forger.foca2_datagram(),
    }
}

struct Forger<'a> {
    rng: &'a mut Dice,
    active_ids: &'a [(Id, u32)],
    incarnation_max: u32,
    to: Id,
}

impl Forger<'_> {
    fn native_datagram(&mut self) -> Vec<u8> {
        let kind = [8, 8, 0, 7, 10, 12, 12, 13, 2, 5, 14, 15][self.rng.below(12) as usize];
        // A random kind makes a valid datagram only if the body happens to parse.
        let kind = if kind == 15 { self.byte() % 16 } else { kind };

        let mut bytes = vec![0; HEADER_BYTES];
        bytes.push(kind);
        let (source, incarnation) = self.random_member();
        put_identity(&mut bytes, source);
        put_varint(&mut bytes, incarnation);
        put_identity(&mut bytes, self.to);
        match kind {
            8 => {}
            12 | 13 => bytes.extend(self.random_bytes::<8>()),
            _ => bytes.extend(self.random_bytes::<4>()),
        }

        match kind {
            0 | 7 | 8 => self.put_updates(&mut bytes),
            10 => {
                let more = self.rng.below(3) as u32;
                bytes.extend([0, 1, 2]);
                put_varint(&mut bytes, more);
                put_identity(&mut bytes, self.to);
            }
            12 | 13 => self.put_anti_entropy(&mut bytes, kind),
            2 | 5 | 14 => put_identity(&mut bytes, self.random_member().0),
            _ => {
                let length = self.rng.below(300);
                bytes.extend((0..length).map(|_| self.byte()).collect::<Vec<_>>());
            }
        }

        bytes.extend([0; TRAILER_BYTES]);
        CheckedEnvelope::default().seal(&mut bytes);
        bytes
    }

    fn foca2_datagram(&mut self) -> Vec<u8> {
        let mut bytes = vec![];
        let (source, incarnation) = self.random_member();
        put_identity(&mut bytes, source);
        put_varint(&mut bytes, incarnation.min(u16::MAX.into()));
        put_identity(&mut bytes, self.to);
        let variant = [0, 7, 8, 8, 10, 2][self.rng.below(6) as usize];
        bytes.push(variant);
        match variant {
            0 => bytes.push(self.byte()),
            2 => {
                put_identity(&mut bytes, self.random_member().0);
                bytes.push(self.byte());
            }
            _ => {}
        }
        if variant < 10 {
            let count = 1 + self.rng.below(UPDATES_MAX) as u16;
            bytes.extend(count.to_be_bytes());
            for _ in 0..count {
                let (state, incarnation, id) = self.random_update();
                put_identity(&mut bytes, id);
                put_varint(&mut bytes, incarnation);
                bytes.push(state.min(2));
            }
        }
        bytes
    }

    fn put_updates(&mut self, bytes: &mut Vec<u8>) {
        let count = 1 + self.rng.below(UPDATES_MAX) as u16;
        bytes.extend(count.to_be_bytes());
        for _ in 0..count {
            let (state, incarnation, id) = self.random_update();
            bytes.push(state);
            put_varint(bytes, incarnation);
            put_identity(bytes, id);
        }
    }

    /// Appends a bogus anti-entropy body: a root digest, a request for a range of the hash space,
    /// or member records for the whole hash space.
    fn put_anti_entropy(&mut self, bytes: &mut Vec<u8>, kind: u8) {
        bytes.push(0);
        if kind == 13 {
            bytes.extend([0, 0]);
        }
        match self.rng.below(3) {
            0 => {
                bytes.push(0);
                bytes.extend(self.random_bytes::<8>());
            }
            1 => bytes.extend([1, 8, self.byte()]),
            _ => {
                bytes.extend([2, 0]);
                let count = 1 + self.rng.below(UPDATES_MAX) as u32;
                put_varint(bytes, count);
                for _ in 0..count {
                    let (state, incarnation, id) = self.random_update();
                    // Anti-entropy records never carry the suspect state.
                    let state = if state == 1 { 2 } else { state };
                    bytes.push(state);
                    put_varint(bytes, incarnation);
                    if state > 0 {
                        put_varint(bytes, 600);
                    }
                    put_identity(bytes, id);
                }
            }
        }
    }

    /// Returns an update with a random state, and sometimes a higher incarnation or generation.
    fn random_update(&mut self) -> Update {
        let (mut id, incarnation) = self.random_member();
        let incarnation = match self.rng.below(12) {
            0 => self.incarnation_max,
            1 => self.incarnation_max - 1,
            2..6 => incarnation,
            more => incarnation.saturating_add(more as u32),
        };
        if self.rng.below(20) == 0 {
            id.life += 1 + self.rng.below(3) as u32;
        }
        let state = self.rng.below(4) as u8;
        (state, incarnation.min(self.incarnation_max), id)
    }

    /// Returns the identity and incarnation of a random running member, or sometimes of a member
    /// that never existed.
    fn random_member(&mut self) -> (Id, u32) {
        let choice = self.rng.below(u64::MAX) as usize;
        if self.active_ids.is_empty() || self.rng.below(100) < FAKE_IDENTITY_PERCENT {
            let addr = FIRST_UNKNOWN_PEER + self.rng.below(UNKNOWN_PEERS.into()) as u16;
            return (Id::first(addr), 0);
        }
        self.active_ids[choice % self.active_ids.len()]
    }

    fn byte(&mut self) -> u8 {
        self.rng.below(256) as u8
    }

    fn random_bytes<const N: usize>(&mut self) -> [u8; N] {
        [(); N].map(|()| self.byte())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::time::Duration;

    use super::*;
    use crate::check::feature::Feature;
    use crate::check::{Plan, Selection, unmutated};

    /// Returns a fault-free test plan for three members, generated from the lowest RNG seed whose
    /// plan uses the wire format `wanted`.
    fn quiet(wanted: Wire) -> Plan {
        let kept = [Feature::Foca2, Feature::Migration];
        let all: BTreeSet<Feature> = Feature::ALL.iter().map(|(feature, _)| *feature).collect();
        let selection = Selection {
            nodes: Some(3),
            without: &all - &kept.into(),
            ..Selection::default()
        };
        (0..)
            .map(|seed| Plan::new(seed, 3, &selection))
            .find(|plan| plan.config.wire == wanted)
            .expect("some seed uses this wire format")
    }

    #[test]
    fn forged_updates_are_accepted_and_refuted() {
        for wire in [Wire::Native, Wire::Foca2] {
            let plan = quiet(wire);
            let mut cluster = Cluster::new(&plan, &unmutated);
            (0..3).for_each(|addr| cluster.start(Id::first(addr), vec![]));
            cluster.network.run_for(plan.config.probe_period * 30);
            let before = cluster.network.machine(&0).expect("running").foca().stats();
            let mut rng = Dice::new(1);
            for _ in 0..1_000 {
                let datagram = forge(&mut rng, &cluster, &0);
                cluster.network.inject(&0, &datagram);
                cluster.network.run_for(Duration::from_millis(1));
            }
            let after = cluster.network.machine(&0).expect("running").foca().stats();
            let accepted = after.datagrams_accepted - before.datagrams_accepted;
            assert!(accepted > 500, "{wire:?}: {accepted}");
            let peer = cluster.network.machine(&1).expect("running").foca();
            let raised = (peer.identity().life, peer.incarnation());
            assert!(
                raised > (0, 0),
                "{wire:?}: member 1 did not refute the forged updates"
            );
        }
    }
}
