//! The part of the election state that follows probes, pings and stalls.

use std::mem::replace;
use std::time::Duration;

use foca_core::{Config, Instant};
use foca_meta::QueryError;

use super::ElectionState;
use crate::Addressable;
use crate::coordination::election::Probes;
use crate::coordination::election::campaign::Campaign;
use crate::coordination::election::reachability::QUORUM_PAUSE_MAX;

impl<I: Addressable> ElectionState<I> {
    /// Handles the state of the failure detector. Call it before [`run`](Self::run).
    pub(crate) fn on_probes(&mut self, now: Instant, probes: Probes, config: &Config) {
        let turn = self.campaigns.turn_with_quorum();
        self.reachability
            .on_probe(now, turn, probes.has_failed, probes.is_indirect);
        self.reachability.probe_period = config.probe_period;

        // Peers take no key from a silent member during a tolerated pause, and the pings already
        // allow for a part of that time.
        let grace = config.pause_tolerance.saturating_sub(QUORUM_PAUSE_MAX);
        let since = self.cut_off_since.unwrap_or(now);
        self.cut_off_since = probes.seems_cut_off.then_some(since);
        let seems_cut_off = probes.seems_cut_off && since + grace <= now;
        self.has_changed |= replace(&mut self.seems_cut_off, seems_cut_off) != seems_cut_off;
    }

    /// Returns the timeout of the next ping to `peer`, and whether that is a slow one.
    pub(crate) fn ping_timeout(&self, now: Instant, peer: &I, config: &Config) -> (Duration, bool) {
        let turn = self.campaigns.turn_with_quorum();
        let is_slow = self.reachability.needs_slow_ping(now, turn, peer);
        (self.reachability.timeout(peer, is_slow, config), is_slow)
    }

    /// Records the query ID of a ping, or why it was not sent.
    pub(crate) fn on_ping(
        &mut self,
        now: Instant,
        peer: I,
        is_slow: bool,
        sent: &Result<u32, QueryError>,
    ) {
        self.reachability.on_ping(now, peer, is_slow, sent);
    }

    /// Handles a completed query, in case it is a reachability ping.
    pub(crate) fn on_response(&mut self, now: Instant, query_id: u32, error: Option<&QueryError>) {
        let is_awaited = self
            .campaigns
            .any_with_quorum(|turn| self.reachability.awaits(turn, query_id));
        let result = self
            .reachability
            .on_response(now, &self.records, query_id, error);
        self.is_dirty |= result.is_some_and(|is_missed| is_missed || is_awaited);
    }

    /// Handles a stall, in which this node may have lost its network and been replaced (LEAD-8).
    pub(crate) fn on_stall(&mut self) {
        if self.campaigns.any_with_quorum(|_| true) {
            self.reachability.on_stall(&self.records);
            self.campaigns.iter_mut().for_each(Campaign::on_stall);
        }
    }
}
