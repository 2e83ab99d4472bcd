//! The engine's part in shards: it feeds the groups, and carries out their decisions.

use foca_core::{Broadcasts, Codec};
use foca_meta::PING_QUERY;

use crate::Addressable;
use crate::coordination::election::electorate::Electorate;
use crate::coordination::shards::group::Inputs;
use crate::coordination::shards::groups::{Groups, Leave};
use crate::engine::{Engine, Observers};

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Engine<I, C, B> {
    pub(crate) fn shards(&self) -> Option<&Groups<I>> {
        Some(&self.observers.as_deref()?.borrow().elections.shards)
    }

    pub(crate) fn shards_mut(&mut self) -> Option<&mut Groups<I>> {
        Some(&mut Observers::of(&mut self.observers)?.elections.shards)
    }

    /// Decides about all groups, given the voters of each in which this node may act. Returns
    /// whether the application has a guard to take or to drop.
    pub(crate) fn decide_shards(&mut self, groups: Vec<(u32, Option<Electorate<I>>)>) -> bool {
        let must_wake = self.update_shards(groups);

        // The claims go first, so that a leave flushes the one that releases the shards.
        let now = self.node.now();
        let claims = self.shards().map(|it| it.claims(now)).unwrap_or_default();
        self.elect(|election, _| election.set_claims(claims));
        let is_published = self.election().is_some_and(|it| it.is_published());

        let Some(observers) = Observers::of(&mut self.observers) else {
            return must_wake;
        };
        let mut ping = |peer: &I, timeout| {
            let sent = self.node.query(now, peer, (PING_QUERY, &[]), timeout);
            sent.ok()
        };
        observers
            .elections
            .shards
            .finish(now, is_published, &mut ping);

        match observers.elections.shards.poll_leave(now) {
            Some(Leave::AndStop(timeout)) => self.shut_down_after_jobs(timeout),
            Some(Leave::Only) => self.leave_now(),
            None => {}
        }
        must_wake
    }

    fn update_shards(&mut self, groups: Vec<(u32, Option<Electorate<I>>)>) -> bool {
        // The view and the election's records must show the same moment.
        self.update();
        let is_staying = self.is_member() && !self.is_shutting_down();
        let Some(observers) = Observers::of(&mut self.observers) else {
            return false;
        };
        let is_staying = is_staying && !observers.elections.shards.is_leaving();
        let (view, election) = (
            observers.publisher.view(),
            observers.elections.state.as_deref(),
        );

        let mut must_wake = false;
        for (key, electorate) in groups {
            let inputs = Inputs {
                now: self.node.now(),
                config: self.node.config(),
                members: &self.node,
                view,
                claims: election.map(|it| it.claims(key, view)).unwrap_or_default(),
                electorate: electorate.filter(|_| is_staying),
            };
            must_wake |= observers.elections.shards.update(key, inputs);
        }
        must_wake
    }
}
