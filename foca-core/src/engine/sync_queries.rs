//! Range queries of the anti-entropy initiator: encoding them, and deriving follow-up queries from
//! responses.

use crate::Instant;
use crate::engine::state_machine::{Machine, Types};
use crate::sync::query::QueryKind;
use crate::wire::anti_entropy::{Entry, write_all, write_split};
use foca_base::bytes::Writer;
use foca_base::range_sums::Range;

/// Maximum number of members in a hash range for anti-entropy to exchange their records directly. A
/// range with more is first split into subranges, which are compared by digest.
const LIST_MEMBERS_MAX: u32 = 12;

impl<T: Types> Machine<T> {
    /// Encodes the body of an anti-entropy request (`Compare`).
    pub(crate) fn write_queries(
        &mut self,
        now: Instant,
        to: &T::I,
        out: &mut [u8],
    ) -> Option<usize> {
        let window = self.sync.window(to)?;
        let mut writer = Writer::new(out);
        writer.u8(self.full_flag(now))?;
        while self.sync.queries.in_flight_len() < window
            && let Some(query) = self.sync.queries.next()
        {
            let range = query.range;
            let covered = match query.kind {
                QueryKind::Members => self.write_view(now, &mut writer, range, &[]),
                QueryKind::Sums => {
                    let total = self.members.view().ranges.total().digests;
                    let is_written = writer.whole(|writer| match range {
                        Range::ALL => write_all(writer, total),
                        _ => write_split(writer, range),
                    });
                    is_written.then_some(range)
                }
            };
            let Some(covered) = covered else { break };
            self.sync.queries.on_sent(covered);
        }
        (self.sync.queries.in_flight_len() > 0).then_some(writer.len())
    }

    /// Processes the anti-entropy responses in the inbox. Returns how many matched a query, and
    /// whether the views are equal.
    pub(crate) fn take_responses(&mut self) -> (usize, bool) {
        let sync_body = core::mem::take(&mut self.inbox.sync_body);
        let mut responses = 0;
        let mut is_equal = false;
        let mut sums = &sync_body.sums[..];
        for entry in &sync_body.entries {
            let is_response = match *entry {
                Entry::Equal => {
                    is_equal |= self.sync.queries.on_response(QueryKind::Sums, Range::ALL);
                    is_equal
                }
                Entry::Sums { range, count } => {
                    let (theirs, rest) = sums.split_at(count);
                    sums = rest;
                    let is_response = self.sync.queries.on_response(QueryKind::Sums, range);
                    if is_response {
                        self.compare_parts(range, theirs);
                    }
                    is_response
                }
                Entry::Members { range, .. } => {
                    self.sync.queries.on_response(QueryKind::Members, range)
                }
                Entry::All(_) | Entry::Split(_) => false,
            };
            responses += usize::from(is_response);
        }
        self.inbox.sync_body = sync_body;
        (responses, is_equal)
    }

    /// Queues an anti-entropy query for each subrange of `range` in which the peer's digest differs
    /// from ours.
    fn compare_parts(&mut self, range: Range, theirs: &[u32]) {
        if range == Range::ALL {
            self.sync.on_sums(theirs);
        }
        let ours = self.members.view().ranges.sums(range, theirs.len());
        let parts = || {
            let sums = ours.iter().zip(theirs).enumerate();
            sums.filter(|(_, (ours, theirs))| ours.digests as u32 != **theirs)
        };
        // If most subranges differ, splitting further is unlikely to narrow the difference.
        let list_max = if parts().count() * 4 > theirs.len() * 3 {
            LIST_MEMBERS_MAX * 4
        } else {
            LIST_MEMBERS_MAX
        };
        for (index, (ours, theirs_sum)) in parts() {
            let part = range.part(index, theirs.len());
            // A zero digest means that the peer has no members there, so there is nothing to narrow
            // down.
            let narrow = ours.count > list_max && *theirs_sum != 0 && part.first < part.last;
            let kind = if narrow {
                QueryKind::Sums
            } else {
                QueryKind::Members
            };
            if !self.sync.queries.push(kind, part) {
                self.stats.comparisons_limited += 1;
                break;
            }
        }
    }
}
