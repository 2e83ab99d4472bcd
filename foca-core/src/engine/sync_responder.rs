//! Anti-entropy, the side that answers. It remembers nothing of the member that asks.

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::config::settings::Wire;
use crate::engine::machine::{Machine, Types};
use crate::engine::outbox::{Outgoing, Payload, SizeLimit};
use crate::membership::reply_limit::COST_LOW;
use crate::membership::table::{Slot, key_of, slot_of};
use crate::sync::request::{Answer, Request, is_quick};
use crate::sync::session::WINDOW_MAX;
use crate::wire::anti_entropy::{
    BUSY, Entry, FOR_EVER_SECONDS, FULL, HEAD_BYTES_MAX, Statement, write_equal, write_members,
    write_sums,
};
use crate::{Identity, Instant, Message};
use foca_base::bytes::Writer;
use foca_base::range_sums::Range;
use foca_base::sort::sort;

/// Parts into which a range is divided to find where two views differ.
const PARTS: usize = 16;

/// Questions of one datagram that are answered: as many as we would ask.
const QUESTIONS_ANSWERED_MAX: usize = WINDOW_MAX;

/// The least bytes of a statement about a member.
const STATEMENT_BYTES_MIN: usize = 6;

/// This part of `outbox_max` may wait before questions are dropped rather than answered.
const ANSWERS_SHARE: usize = 16;

impl<T: Types> Machine<T> {
    /// Answers a member that compares its view with ours.
    pub(crate) fn answer_comparison(
        &mut self,
        now: Instant,
        slot: Slot,
        src: T::I,
        nonce: u32,
        limit: SizeLimit,
    ) {
        // Others take a small build for a member that is too busy to answer.
        if cfg!(foca_small) {
            return;
        }
        let requests = self.requests();
        let applied = self.apply_compared(now, slot);
        // The statements may have ended us, and the other wire has no answer.
        if self.local.has_stopped() || self.config.wire() != Wire::Native {
            return;
        }
        if self.outbox.len() >= self.config.outbox_max.div_ceil(ANSWERS_SHARE) {
            self.stats.comparisons_limited += 1;
            return;
        }
        let quick = is_quick(&requests);
        let able =
            self.compares_views() && (quick || self.sync.budget.available(now.as_micros()) > 0);
        // Quick answers are limited per member, others by their bytes.
        if (quick || !able) && !self.may_reply(now, slot, COST_LOW) {
            return;
        }
        let mut answer = Answer {
            flags: self.full_flag(now),
            applied,
            requests,
        };
        if !able {
            answer.flags |= BUSY;
            answer.requests.clear();
            self.stats.comparisons_limited += 1;
        }
        let message = Message::Differences {
            echo: nonce,
            nonce: self.addressing.token(now, src.addr()),
        };
        let outgoing = Outgoing {
            limit,
            payload: Payload::Answer(Box::new(answer)),
            ..Outgoing::new(src, message)
        };
        self.outbox.push(outgoing, self.config.outbox_max);
    }

    /// Says whether we have room for new members.
    pub(crate) fn full_flag(&self, now: Instant) -> u8 {
        match self.members.is_full(now, &self.config) {
            true => FULL,
            false => 0,
        }
    }

    /// What the comparison in the inbox asks.
    fn requests(&mut self) -> Vec<Request> {
        let entries = &self.inbox.comparison.entries;
        let ignored = entries.len().saturating_sub(QUESTIONS_ANSWERED_MAX);
        self.stats.questions_ignored += ignored as u64;
        let mut numbers = 0..self.inbox.members.len();
        let requests = entries.iter().take(QUESTIONS_ANSWERED_MAX);
        let requests = requests.filter_map(|entry| match *entry {
            Entry::All(digests) => Some(Request::All(digests)),
            Entry::Split(range) => Some(Request::Split(range)),
            Entry::Members { range, count } => {
                let numbers = numbers.by_ref().take(count);
                let mut known: Vec<u64> = numbers.map(|number| self.digest_of(number)).collect();
                sort(&mut known);
                Some(Request::Members { range, known })
            }
            Entry::Equal | Entry::Sums { .. } => None,
        });
        requests.collect()
    }

    /// The digest of the statement with this number in the inbox. It is at hand if our record says the same.
    fn digest_of(&self, number: usize) -> u64 {
        let (member, _) = &self.inbox.members[number];
        let slot = self.members.table().find_once(member.id.addr());
        let same = slot.filter(|slot| {
            let ours = &self.members[*slot].member;
            ours.id.generation() == member.id.generation()
                && ours.incarnation == member.incarnation
                && ours.state.is_active() == member.state.is_active()
        });
        let view = self.members.view();
        same.and_then(|slot| view.digest(key_of(slot)))
            .unwrap_or_else(|| view.digest_of(&self.addressing.codec, member.as_ref()))
    }

    /// Writes a `Differences` behind its header.
    pub(crate) fn write_answer(
        &mut self,
        now: Instant,
        to: &T::I,
        answer: &Answer,
        out: &mut [u8],
    ) -> Option<usize> {
        let (mut flags, mut applied) = (answer.flags, answer.applied);
        let mut requests = &answer.requests[..];
        if !is_quick(requests) && self.sync.budget.available(now.as_micros()) == 0 {
            // Answers that left since this one was queued have used up the budget.
            self.stats.comparisons_limited += 1;
            let slot = self.members.table().find(to.addr())?;
            if !self.may_reply(now, slot, COST_LOW) {
                return None;
            }
            (flags, applied, requests) = (BUSY, 0, &[]);
        }
        if !self.compares_views() {
            // Settings have changed since it was asked.
            (flags, requests) = (flags | BUSY, &[]);
        }
        let mut writer = Writer::new(out);
        writer.u8(flags)?;
        writer.bytes(&applied.to_be_bytes())?;
        for request in requests {
            let view = self.members.view();
            let is_written = match request {
                Request::All(digests) if *digests == view.ranges.total().digests => {
                    writer.whole(write_equal)
                }
                Request::All(_) => self.write_parts(&mut writer, Range::ALL),
                Request::Split(range) => self.write_parts(&mut writer, *range),
                Request::Members { range, known } => {
                    self.write_view(now, &mut writer, *range, known).is_some()
                }
            };
            if !is_written {
                break;
            }
        }
        Some(writer.len())
    }

    /// Writes the sums over the parts of a range. Returns whether there was room.
    fn write_parts(&self, writer: &mut Writer<'_>, range: Range) -> bool {
        let fitting = writer.room().saturating_sub(HEAD_BYTES_MAX) / size_of::<u32>();
        // A power of two: then the parts of a prefix are prefixes, which have few bytes.
        let Some(bits) = range.parts_max(PARTS.min(fitting)).checked_ilog2() else {
            return false;
        };
        let sums = self.members.view().ranges.sums(range, 1 << bits);
        writer.whole(|it| write_sums(it, range, &sums))
    }

    /// Writes our records in a range, without those that the other side has, as many as fit. Returns the part of the range
    /// that is covered.
    pub(crate) fn write_view(
        &self,
        now: Instant,
        writer: &mut Writer<'_>,
        range: Range,
        known: &[u64],
    ) -> Option<Range> {
        let fitting = writer.room().checked_sub(HEAD_BYTES_MAX)? / STATEMENT_BYTES_MIN;
        if fitting == 0 {
            return None;
        }
        let view = self.members.view();
        let (range, mut page) = view.ranges.list(range, fitting + known.len());
        page.retain(|(_, key)| {
            let digest = view.digest(*key);
            digest.is_none_or(|digest| known.binary_search(&digest).is_err())
        });
        let listed = page.iter().filter_map(|(_, key)| slot_of(*key));
        self.members.table().touch(listed);
        let statements = page
            .iter()
            .filter_map(|(position, key)| self.statement(now, *position, *key));
        write_members(writer, &self.addressing.codec, range, statements)
    }

    /// Our record with this key. `None` if it is about to be forgotten.
    fn statement(&self, now: Instant, position: u32, key: u32) -> Option<Statement<'_, T::I>> {
        let (member, end) = match slot_of(key) {
            None => (self.local.record(self.config.rules()), None),
            Some(slot) => {
                let member = self.members[slot].member.as_ref();
                let end = self.members.forgotten_at(slot);
                (member, end.filter(|_| !member.state.is_active()))
            }
        };
        let forget_seconds = match end {
            Some(end) => u32::try_from(end.duration_since(now).as_secs()).unwrap_or(u32::MAX - 1),
            None => FOR_EVER_SECONDS,
        };
        (forget_seconds > 0).then_some(Statement {
            position,
            member,
            forget_seconds,
        })
    }
}
