//! The responding side of anti-entropy, which keeps no per-peer state.
//!
//! A flood of requests therefore costs no memory, only the bytes that the rate limit allows.

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::config::settings::Wire;
use crate::engine::outbox::{Outgoing, Payload, SizeLimit};
use crate::engine::state_machine::{Machine, Types};
use crate::membership::reply_limit::COST_LOW;
use crate::membership::table::{Slot, key_of, slot_of};
use crate::sync::request::{Request, Response, is_quick};
use crate::sync::session::WINDOW_MAX;
use crate::wire::anti_entropy::{
    BUSY, Entry, FOREVER_SECONDS, FULL, HEAD_BYTES_MAX, SyncRecord, write_equal, write_members,
    write_sums,
};
use crate::{Identity, Instant, Message};
use foca_base::bytes::Writer;
use foca_base::range_sums::Range;
use foca_base::sort::sort;

/// Number of subranges into which anti-entropy splits a hash range to locate differences.
const PARTS: usize = 16;

/// Maximum number of anti-entropy range queries served per datagram. It equals the maximum that a
/// peer sends in one.
const QUERIES_SERVED_MAX: usize = WINDOW_MAX;

/// Minimum encoded size of a member record.
const RECORD_BYTES_MIN: usize = 6;

/// Anti-entropy requests are dropped once the outbox holds `outbox_max / OUTBOX_SHARE` messages.
const OUTBOX_SHARE: usize = 16;

impl<T: Types> Machine<T> {
    /// Handles an anti-entropy request (`Compare`) and queues the response (`Differences`).
    pub(crate) fn handle_sync_request(
        &mut self,
        now: Instant,
        slot: Slot,
        src: T::I,
        nonce: u32,
        limit: SizeLimit,
    ) {
        // A `foca_small` build has no anti-entropy. To its peers it looks like a member that is too
        // busy to respond.
        if cfg!(foca_small) {
            return;
        }

        let requests = self.requests();
        let applied = self.apply_sync_records(now, slot);
        // The records may have made this node defunct, and `Wire::Foca2` cannot encode a response.
        if self.local.has_stopped() || self.config.wire() != Wire::Native {
            return;
        }
        if self.outbox.len() >= self.config.outbox_max.div_ceil(OUTBOX_SHARE) {
            self.stats.comparisons_limited += 1;
            return;
        }

        let quick = is_quick(&requests);
        let can_serve =
            self.has_anti_entropy() && (quick || self.sync.budget.available(now.as_micros()) > 0);
        // Cheap responses count against the limit on replies to this peer, and others against the
        // anti-entropy rate limit.
        if (quick || !can_serve) && !self.may_reply(now, slot, COST_LOW) {
            return;
        }

        let mut response = Response {
            flags: self.full_flag(now),
            applied,
            requests,
        };
        if !can_serve {
            response.flags |= BUSY;
            response.requests.clear();
            self.stats.comparisons_limited += 1;
        }
        let message = Message::Differences {
            echo: nonce,
            nonce: self.addressing.token(now, src.addr()),
        };
        let outgoing = Outgoing {
            limit,
            payload: Payload::Response(Box::new(response)),
            ..Outgoing::new(src, message)
        };
        self.outbox.push(outgoing, self.config.outbox_max);
    }

    /// Returns the `FULL` flag if the member table cannot take new members, and 0 otherwise.
    pub(crate) fn full_flag(&self, now: Instant) -> u8 {
        if self.members.is_full(now, &self.config) {
            FULL
        } else {
            0
        }
    }

    /// Collects the range queries of the `Compare` in the inbox.
    fn requests(&mut self) -> Vec<Request> {
        let entries = &self.inbox.sync_body.entries;
        let ignored = entries.len().saturating_sub(QUERIES_SERVED_MAX);
        self.stats.questions_ignored += ignored as u64;
        let mut numbers = 0..self.inbox.members.len();
        let requests = entries
            .iter()
            .take(QUERIES_SERVED_MAX)
            .filter_map(|entry| match *entry {
                Entry::All(digests) => Some(Request::All(digests)),
                Entry::Split(range) => Some(Request::Split(range)),
                Entry::Members { range, count } => {
                    let numbers = numbers.by_ref().take(count);
                    let mut known: Vec<u64> =
                        numbers.map(|number| self.digest_of(number)).collect();
                    sort(&mut known);
                    Some(Request::Members { range, known })
                }
                Entry::Equal | Entry::Sums { .. } => None,
            });
        requests.collect()
    }

    /// Returns the anti-entropy digest of the received member record at index `number`. If our
    /// record of that member is the same, its stored digest is reused.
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

    /// Encodes the body of an anti-entropy response (`Differences`).
    pub(crate) fn write_response(
        &mut self,
        now: Instant,
        to: &T::I,
        response: &Response,
        out: &mut [u8],
    ) -> Option<usize> {
        let mut flags = response.flags;
        let mut applied = response.applied;
        let mut requests = &response.requests[..];

        if !is_quick(requests) && self.sync.budget.available(now.as_micros()) == 0 {
            // Responses sent since this one was queued have exhausted the budget.
            self.stats.comparisons_limited += 1;
            let slot = self.members.table().find(to.addr())?;
            if !self.may_reply(now, slot, COST_LOW) {
                return None;
            }
            flags = BUSY;
            applied = 0;
            requests = &[];
        }
        if !self.has_anti_entropy() {
            // Anti-entropy was disabled after the request arrived.
            flags |= BUSY;
            requests = &[];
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

    /// Writes the digests of a range's subranges. Returns whether they fit.
    fn write_parts(&self, writer: &mut Writer<'_>, range: Range) -> bool {
        let fitting = writer.room().saturating_sub(HEAD_BYTES_MAX) / size_of::<u32>();
        // Use a power of two, so that subranges of a prefix are prefixes too and encode compactly.
        let Some(bits) = range.parts_max(PARTS.min(fitting)).checked_ilog2() else {
            return false;
        };
        let sums = self.members.view().ranges.sums(range, 1 << bits);
        writer.whole(|writer| write_sums(writer, range, &sums))
    }

    /// Writes as many of our member records in the hash range `range` as fit, skipping those whose
    /// digest is in `known`. Returns the subrange that was covered.
    pub(crate) fn write_view(
        &self,
        now: Instant,
        writer: &mut Writer<'_>,
        range: Range,
        known: &[u64],
    ) -> Option<Range> {
        let fitting = writer.room().checked_sub(HEAD_BYTES_MAX)? / RECORD_BYTES_MIN;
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
        let records = page
            .iter()
            .filter_map(|(position, key)| self.record(now, *position, *key));
        write_members(writer, &self.addressing.codec, range, records)
    }

    /// Returns the member record under `key` for sending in anti-entropy, with its remaining
    /// lifetime. Returns `None` for a tombstone that is about to expire.
    fn record(&self, now: Instant, position: u32, key: u32) -> Option<SyncRecord<'_, T::I>> {
        let (member, end) = match slot_of(key) {
            None => (self.local.record(self.config.rules()), None),
            Some(slot) => {
                let member = self.members[slot].member.as_ref();
                let end = self.members.expires_at(slot);
                (member, end.filter(|_| !member.state.is_active()))
            }
        };
        let forget_seconds = match end {
            Some(end) => u32::try_from(end.duration_since(now).as_secs()).unwrap_or(u32::MAX - 1),
            None => FOREVER_SECONDS,
        };
        (forget_seconds > 0).then_some(SyncRecord {
            position,
            member,
            forget_seconds,
        })
    }
}
