//! The part of the election state that elections by majority use.

use std::sync::{Arc, Weak};

use super::ElectionState;
use crate::coordination::election::Context;
use crate::coordination::election::quorum::Quorum;
use crate::coordination::election::spec::ElectionSpec;
use crate::{Addressable, MemberView};

impl<I: Addressable> ElectionState<I> {
    /// Returns the elections that the driver must read at each change (MAJ-6). A candidate that no
    /// read has seen would not count after its failure.
    pub(crate) fn majorities(&self) -> impl Iterator<Item = &Weak<ElectionSpec<I>>> {
        let campaigns = self.campaigns.iter();
        campaigns.filter_map(|it| (it.quorum == Quorum::Majority).then_some(&it.spec))
    }

    /// Returns the failed candidates that keep any election from having a majority.
    pub(crate) fn awaited_voters(&self) -> impl Iterator<Item = &MemberView<I>> {
        let waiting = self.campaigns.iter().filter(|it| it.voters.are_too_few());
        waiting.flat_map(|it| it.voters.failed())
    }

    /// Returns the number of voters that this node must reach now.
    pub(crate) fn needed(&mut self, spec: &Arc<ElectionSpec<I>>) -> usize {
        let unreachable = self.reachability.missed_pings();
        let voters = &self.campaigns.get_or_start(spec).voters;
        voters.electorate().needed(|it| !unreachable.contains(it))
    }

    /// Describes whom this node waits for, if it lacks a majority or may be shut out.
    pub(crate) fn describe_wait(
        &mut self,
        context: &Context<'_, I>,
        spec: &Arc<ElectionSpec<I>>,
    ) -> Option<String> {
        let campaign = self.campaigns.get_or_start(spec);
        campaign.describe_wait(context, &self.reachability)
    }

    /// Checks the failed voters and the seeds, which change without an event, and warns of a wait.
    pub(super) fn check_majorities(&mut self, context: &Context<'_, I>) {
        for campaign in self.campaigns.iter_mut() {
            if campaign
                .voters
                .poll_timeout()
                .is_some_and(|at| at <= context.now)
            {
                let unreachable = self.reachability.missed_pings();
                self.is_dirty |= campaign.voters.expire(context, &unreachable);
            }

            self.is_dirty |= campaign.update_shut_out(context);

            // Until this node is ready, its seeds have a warning of their own.
            if self.handover.is_settled() {
                campaign.warn_if_waiting(context, &self.reachability);
            }
        }
    }

    /// Stops counting the failed voters whose time is over.
    pub(super) fn expire_voters(&mut self, context: &Context<'_, I>) {
        for campaign in self.campaigns.iter_mut() {
            if campaign.quorum == Quorum::Majority {
                let unreachable = self.reachability.missed_pings();
                campaign.voters.expire(context, &unreachable);
            }
        }
    }
}
