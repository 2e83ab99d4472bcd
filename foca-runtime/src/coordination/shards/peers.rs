//! The claims of a group's peers, including those that outlast their process (SHARD-6).

use std::collections::BTreeMap;
use std::mem::take;
use std::sync::Arc;

use foca_core::Instant;

use crate::coordination::election::MemberTable;
use crate::coordination::election::claim::Claim;
use crate::coordination::election::member_key::MemberKey;
use crate::coordination::shards::timing::Timing;
use crate::{Addressable, MemberView, View};

pub(super) struct Peer<I> {
    pub(super) member: MemberView<I>,
    pub(super) claim: Arc<Claim>,
    state: State,
}

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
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
    /// Returns whether the claim is current. Any other claim only keeps us from wanting its shards.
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

            // A leave has waited for the guards, even if we missed the claim that said so. One
            // decision in doubt is enough to restart our wishes. A failed peer's lease may have
            // grown like ours, after its last claim.
            let has_left = members.has_left(id);
            let lease = peer.claim.lease.max(timing.lease);
            let is_replaced = current.is_some_and(|it| it.id != *id);
            peer.state = match peer.state {
                State::Active | State::Returned(_) if has_left => State::Departed(now),
                State::Active | State::Returned(_) => State::Departed(now + lease),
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

    /// Returns whether a peer that is not active may still hold or take shard `number` of `count`.
    pub(super) fn is_in_doubt(&self, number: u32, count: u32) -> bool {
        self.iter()
            .any(|peer| !peer.is_active() && peer.claim.blocks(number, count))
    }

    /// Returns the shards that no active peer holds or wants, and those in doubt. The latter count
    /// even if a peer wants them, because in a crash loop each process wants those of the last one.
    pub(super) fn unclaimed(&self, count: u32) -> impl Iterator<Item = u32> {
        let (active, departed): (Vec<_>, Vec<_>) = self.iter().partition(|it| it.is_active());
        (0..count).filter(move |&number| {
            let has_claim = |peer: &&Peer<I>| peer.claim.blocks(number, count);
            departed.iter().any(has_claim) || !active.iter().any(has_claim)
        })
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

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use super::State::{Active, Departed, Expired, Returned};
    use super::*;
    use crate::NodeId;
    use crate::coordination::shards::timing::tests::{at, lan};
    use crate::metadata::tags::LocalMetadata;

    /// What the node knows about the peer's process at an update.
    #[derive(Clone, Copy, Debug, PartialEq)]
    enum Input {
        SameClaim,
        NewClaim,
        NoClaim,
        NoMetadata,
        Failed,
        Left,
        Replaced,
        Removed,
    }

    impl MemberTable<NodeId> for Input {
        fn contains(&self, _: &<NodeId as foca_core::Identity>::Addr) -> bool {
            *self != Self::Removed
        }
        fn has_left(&self, _: &NodeId) -> bool {
            *self == Self::Left
        }
        fn local(&self) -> &NodeId {
            unreachable!()
        }
        fn latest_generation(&self) -> u64 {
            unreachable!()
        }
        fn is_seed(&self, _: &<NodeId as foca_core::Identity>::Addr) -> bool {
            unreachable!()
        }
        fn may_be_shut_out(&self) -> bool {
            unreachable!()
        }
        fn unresponsive_seeds(&self) -> Vec<String> {
            unreachable!()
        }
    }

    fn member(generation: u64) -> MemberView {
        let id = NodeId::new(SocketAddr::from(([10, 0, 0, 1], 7946)), generation);
        MemberView::new(id, foca_core::State::Alive, false)
    }

    /// Parses `COUNT:STATE:HELD:WANTED:LEASE`.
    fn claim(text: &str) -> Arc<Claim> {
        Claim::parse(&format!("shards:1:{text}")).unwrap().1
    }

    fn peers(all: &[(State, &str)]) -> Peers<NodeId> {
        let entries = (1..).zip(all).map(|(generation, &(state, text))| {
            let (member, claim) = (member(generation), claim(text));
            let process = (MemberKey::new(&member.id), generation);
            let peer = Peer {
                member,
                claim,
                state,
            };
            (process, peer)
        });
        Peers(entries.collect())
    }

    /// Returns the state of one peer after an update at 100 s, when our lease is 7 s.
    fn updated(before: State, text: &str, input: Input) -> Option<State> {
        let value = LocalMetadata::default().to_value().unwrap().into();
        let complete = |generation| member(generation).with_meta(Some(&value), &Arc::default());
        let mut view = View::new();
        match input {
            Input::SameClaim | Input::NewClaim | Input::NoClaim => view.insert(complete(1)),
            Input::NoMetadata => view.insert(member(1)),
            Input::Replaced => view.insert(complete(2)),
            Input::Failed | Input::Left | Input::Removed => {}
        }
        let current = [
            (Input::SameClaim, text),
            (Input::NewClaim, "4:open:8::7000"),
        ];
        let current = current.iter().filter(|it| it.0 == input);
        let active = current.map(|it| (complete(1), claim(it.1))).collect();

        let mut peers = peers(&[(before, text)]);
        peers.update((at(100), lan()), (&view, &input), active);
        peers.0.into_values().next().map(|peer| peer.state)
    }

    /// Rule: SHARD-6
    #[test]
    fn update() {
        for (before, input, after) in [
            (Active, Input::SameClaim, Some(Active)),
            (Active, Input::NewClaim, Some(Active)),
            (Active, Input::NoClaim, None),
            (Active, Input::NoMetadata, Some(Departed(at(107)))),
            (Active, Input::Failed, Some(Departed(at(107)))),
            (Active, Input::Replaced, Some(Departed(at(107)))),
            (Active, Input::Removed, Some(Departed(at(107)))),
            (Active, Input::Left, Some(Departed(at(100)))),
            (Departed(at(101)), Input::SameClaim, Some(Active)),
            (Departed(at(101)), Input::Failed, Some(Departed(at(101)))),
            (Departed(at(101)), Input::Removed, Some(Departed(at(101)))),
            (Departed(at(100)), Input::Failed, Some(Expired)),
            (Departed(at(100)), Input::Left, None),
            (Departed(at(100)), Input::Replaced, None),
            (Expired, Input::Failed, Some(Expired)),
            (Expired, Input::Removed, None),
            (Expired, Input::SameClaim, Some(Returned(at(107)))),
            (Expired, Input::NewClaim, Some(Active)),
            (Returned(at(101)), Input::SameClaim, Some(Returned(at(101)))),
            (Returned(at(100)), Input::SameClaim, Some(Active)),
            (Returned(at(101)), Input::NewClaim, Some(Active)),
            (Returned(at(101)), Input::Failed, Some(Departed(at(107)))),
        ] {
            let state = updated(before, "4:open:1::7000", input);
            assert_eq!(state, after, "{before:?}, {input:?}");
        }

        for (text, until) in [("4:open:1::2000", 107), ("4:open:1::30000", 130)] {
            let state = updated(Active, text, Input::Failed);
            assert_eq!(state, Some(Departed(at(until))), "{text}");
        }
    }

    /// Rule: SHARD-3, SHARD-10
    #[test]
    fn queries() {
        // The usual claim holds shard 0 of 4, and wants shard 1.
        let (usual, other_count, empty) = ("4:open:1:2:7000", "8:open:1::7000", "8:open:::7000");
        let (departed, returned) = (Departed(at(101)), Returned(at(101)));
        let (none, some, all): (&[u32], &[u32], &[u32]) = (&[], &[0, 1], &[0, 1, 2, 3]);
        for (states, blocked, in_doubt, unclaimed) in [
            (&[(Active, usual)][..], some, none, &[2, 3][..]),
            (&[(Active, other_count)], all, none, none),
            (&[(Active, empty)], none, none, all),
            (&[(departed, usual)], none, some, all),
            (&[(departed, other_count)], none, all, all),
            (&[(returned, usual)], none, some, all),
            (&[(Expired, usual)], none, none, all),
            (&[(departed, usual), (Active, usual)], some, some, all),
        ] {
            let peers = peers(states);
            let actual = [
                Vec::from_iter((0..4).filter(|it| peers.blocker(*it, 4).is_some())),
                Vec::from_iter((0..4).filter(|it| peers.is_in_doubt(*it, 4))),
                Vec::from_iter(peers.unclaimed(4)),
            ];
            assert_eq!(actual, [blocked, in_doubt, unclaimed], "{states:?}");
        }
    }
}
