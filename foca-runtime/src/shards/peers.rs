//! The claims of a group's peers, including those that outlast their process (SHARD-6).

use std::collections::BTreeMap;
use std::mem::take;
use std::sync::Arc;

use foca_core::Instant;

use crate::election::MemberTable;
use crate::election::claim::Claim;
use crate::election::member_key::MemberKey;
use crate::shards::timing::Timing;
use crate::{Addressable, MemberView, View};

pub(super) struct Peer<I> {
    pub(super) member: MemberView<I>,
    pub(super) claim: Arc<Claim>,
    state: State,
}

#[derive(Clone, Copy, Eq, PartialEq)]
enum State {
    Active,
    /// The process has departed, and its claim ends at this time.
    Departed(Instant),
    /// The claim has ended. It is kept to recognise it, because if the process was only cut off,
    /// its metadata is first the copy from before the partition.
    Expired,
    /// The process has returned with the expired claim, which may be that copy until this time.
    Returned(Instant),
}

impl<I> Peer<I> {
    /// Returns whether the claim is current. Any other claim only keeps us from taking its shards.
    pub(super) fn is_active(&self) -> bool {
        self.state == State::Active
    }
}

/// The peers by address and generation. A process may be cut off while another has its address.
pub(super) struct Peers<I>(BTreeMap<(MemberKey, u64), Peer<I>>);

impl<I: Addressable> Peers<I> {
    pub(super) const fn new() -> Self {
        Self(BTreeMap::new())
    }

    /// Replaces the claims of the active peers, and expires those of the departed ones.
    pub(super) fn update(
        &mut self,
        (now, timing): (Instant, Timing),
        (view, members): (&View<I>, &dyn MemberTable<I>),
        active: Vec<(MemberView<I>, Arc<Claim>)>,
    ) {
        let mut previous = take(&mut self.0);
        for (member, claim) in active {
            let process = (MemberKey::new(&member.id), member.id.generation());
            let unchanged = previous.remove(&process).filter(|it| it.claim == claim);
            let state = match unchanged.map(|it| it.state) {
                Some(State::Expired) => State::Returned(now + timing.lease),
                Some(State::Returned(until)) if now < until => State::Returned(until),
                Some(_) | None => State::Active,
            };
            self.0.insert(
                process,
                Peer {
                    member,
                    claim,
                    state,
                },
            );
        }

        for (process, mut peer) in previous {
            // It has withdrawn its claim, unless gossip has revived it without its metadata.
            let id = &peer.member.id;
            let current = view.get(id.addr());
            if current.is_some_and(|it| it.id == *id && it.value().is_some()) {
                continue;
            }

            // A leave has waited for the guards, even if we missed the claim that said so. A failed
            // peer's lease may have grown like ours, after its last claim.
            let has_left = members.has_left(id);
            let lease = peer.claim.lease.max(timing.lease);
            let is_replaced = current.is_some_and(|it| it.id != *id);
            peer.state = match peer.state {
                State::Active | State::Returned(_) if has_left => {
                    State::Departed(now + timing.claim_delay)
                }
                State::Active | State::Returned(_) => {
                    State::Departed(now + lease + timing.claim_delay)
                }
                State::Departed(at) if now < at => State::Departed(at),
                _ if has_left || is_replaced || !members.contains(id.addr()) => continue,
                State::Departed(_) | State::Expired => State::Expired,
            };
            self.0.insert(process, peer);
        }
    }

    /// Returns the peers whose claims count.
    pub(super) fn iter(&self) -> impl Iterator<Item = &Peer<I>> {
        self.0.values().filter(|peer| peer.state != State::Expired)
    }

    /// Returns an active peer that holds or wants shard `number` of `count`.
    pub(super) fn blocker(&self, number: u32, count: u32) -> Option<&Peer<I>> {
        self.iter()
            .find(|peer| peer.is_active() && peer.claim.blocks(number, count))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.iter().next().is_none()
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        let times = self.iter().filter_map(|peer| match peer.state {
            State::Departed(at) | State::Returned(at) => Some(at),
            State::Active | State::Expired => None,
        });
        times.min()
    }
}
