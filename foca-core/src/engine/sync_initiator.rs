//! Anti-entropy, the side that asks: now and then a member compares its view with that of a random other, and both take
//! over what they lack.

use core::time::Duration;

use crate::engine::machine::{Machine, Types};
use crate::engine::outbox::Payload;
use crate::engine::payload::FEED_MEMBERS_MAX;
use crate::engine::timers::Timer;
use crate::membership::table::Slot;
use crate::sync::query::About;
use crate::sync::session::Ending;
use crate::wire::anti_entropy::{BUSY, FULL};
use crate::{Identity, Instant, Message, Status};
use foca_base::range_sums::Range;

impl<T: Types> Machine<T> {
    /// A comparison begins soon: there is probably something to find.
    pub(crate) fn compare_soon(&mut self, now: Instant) {
        if !self.compares_views() || self.local.status() != Status::Joined {
            return;
        }
        let soon = self.comparison_pause_min();
        self.sync.pause = soon;
        // Not at once: a member that has just joined is about to hear of more members.
        let at = now + self.random.around(soon);
        if self.sync.is_under_way() {
            return;
        }
        self.schedule.set_by(Timer::Reconcile, at);
    }

    /// A member that was down has returned. Its part of the cluster may have been cut off from ours.
    pub(crate) fn compare_with_returned(&mut self, now: Instant, id: &T::I) {
        self.sync.next_peer = Some(id.clone());
        self.compare_soon(now);
    }

    /// Abandons the comparison under way and starts another at once, preferably with `peer`.
    pub(crate) fn restart_comparison(&mut self, now: Instant, peer: Option<T::I>) {
        if self.compares_views() && self.local.status() == Status::Joined {
            self.sync.abandon();
            self.sync.next_peer = peer;
            self.compare_soon(now);
            self.schedule.set(Timer::Reconcile, now);
        }
    }

    /// A `Feed` arrived. The first member that sends one is there, and knows more than a datagram holds: the rest is
    /// compared at once. If it is short, many may be joining through its sender, and another member has more time.
    pub(crate) fn compare_with_feeder(&mut self, now: Instant, feeder: T::I) {
        if self.sync.on_feed() && self.compares_views() && !self.sync.is_under_way() {
            let is_short = self.members.table().active_len() <= FEED_MEMBERS_MAX + 1;
            let other = is_short.then(|| self.draw_peer(Some(&feeder))).flatten();
            self.sync.next_peer = Some(other.unwrap_or(feeder));
            self.schedule.set(Timer::Reconcile, now);
        }
    }

    /// The pause after a comparison that found something.
    fn comparison_pause_min(&self) -> Duration {
        self.config.probe_period / 5
    }

    /// The next comparison begins, or the one under way goes on or got no answer.
    pub(crate) fn comparison_due(&mut self, now: Instant) {
        self.schedule.stop(Timer::Reconcile);
        if !self.compares_views() || self.local.status() != Status::Joined {
            return;
        }
        if !self.sync.is_under_way() {
            self.begin_comparison(now);
        } else if self.sync.on_timeout() {
            self.send_questions(now);
        } else {
            self.end_comparison(now, Ending::Busy(0));
        }
    }

    fn begin_comparison(&mut self, now: Instant) {
        let preferred = self.sync.next_peer.take();
        let preferred = preferred.filter(|id| self.members.find_active(id).is_some());
        let Some(peer) = preferred.or_else(|| self.draw_peer(None)) else {
            return;
        };
        self.stats.comparisons += 1;
        self.sync.begin(now, peer);
        self.sync.questions.ask(About::Sums, Range::ALL);
        self.send_questions(now);
    }

    /// A random active member other than this one.
    fn draw_peer(&mut self, except: Option<&T::I>) -> Option<T::I> {
        let table = self.members.table();
        let drawn = table.draw_active(&mut self.random);
        let mut ids = drawn.map(|slot| &table[slot].member.id);
        ids.find(|id| Some(*id) != except).cloned()
    }

    /// Sends as many questions as the budget allows, and waits for their answers.
    fn send_questions(&mut self, now: Instant) {
        match self.sync.prepare(now, &self.config) {
            None => {}
            Some(Err(later)) => {
                self.stats.comparisons_limited += 1;
                self.schedule.set(Timer::Reconcile, later);
            }
            Some(Ok((to, echo, timeout))) => {
                self.schedule.set(Timer::Reconcile, now + timeout);
                let nonce = self.addressing.token(now, to.addr());
                let message = Message::Compare { echo, nonce };
                // Nothing is left to ask if the comparison ends before this leaves.
                self.send_with(to, message, Payload::Questions);
            }
        }
    }

    /// A member wants proof of our address. Returns whether it was because of a comparison.
    pub(crate) fn comparison_challenged(&mut self, now: Instant, from: &T::I, token: u32) -> bool {
        let is_expected = self.compares_views() && self.sync.on_challenge(from, token);
        if is_expected {
            self.send_questions(now);
        }
        is_expected
    }

    /// Answers to our questions arrived.
    pub(crate) fn comparison_answered(
        &mut self,
        now: Instant,
        slot: Slot,
        from: &T::I,
        token: u32,
    ) {
        if !self.compares_views() || !self.sync.expects(from) {
            return;
        }
        let found_here = self.apply_compared(now, slot);
        let found_there = self.inbox.comparison.applied;
        let asked = self.sync.questions.asked_len();
        let (answers, is_equal) = self.take_answers();
        let flags = self.inbox.comparison.flags;
        let is_repeated = answers == 0 && !is_equal && flags == 0;
        if !self.sync.is_under_way() || is_repeated {
            return;
        }
        let found = u32::from(found_here) + u32::from(found_there);
        let answered = (answers, asked);
        let (found, is_too_long) = self
            .sync
            .on_answer(now, &self.config, token, answered, found);
        let is_done = self.sync.questions.is_empty();
        self.stats.comparisons_cut_short += u64::from(is_too_long && !is_done);
        let is_full = flags & FULL != 0 || self.members.is_full(now, &self.config);
        if is_equal {
            self.end_comparison(now, Ending::Equal);
        } else if flags & BUSY != 0 {
            self.end_comparison(now, Ending::Busy(found));
        } else if is_done || is_too_long || is_full {
            let ending = match found > 0 && !is_full {
                true => Ending::Fruitful(found),
                false => Ending::Fruitless,
            };
            self.end_comparison(now, ending);
        } else {
            self.send_questions(now);
        }
    }

    fn end_comparison(&mut self, now: Instant, ending: Ending) {
        match ending {
            Ending::Equal => self.stats.comparisons_equal += 1,
            Ending::Fruitful(_) => {}
            Ending::Fruitless => self.stats.comparisons_fruitless += 1,
            Ending::Busy(_) => self.stats.comparisons_unanswered += 1,
        }
        let usual = self.members.pace().reconciliation;
        let usual = usual.unwrap_or(self.config.probe_period);
        let pause = self.sync.end(ending, self.comparison_pause_min(), usual);
        // Between half of it and one and a half, so that members do not move in step.
        let at = now + self.random.around(pause);
        self.schedule.set(Timer::Reconcile, at);
    }
}
