//! Anti-entropy, the side that asks: writes questions, and turns answers into further questions.

use crate::Instant;
use crate::engine::machine::{Machine, Types};
use crate::sync::query::About;
use crate::wire::anti_entropy::{Entry, write_all, write_split};
use foca_base::bytes::Writer;
use foca_base::range_sums::Range;

/// Members in a range up to which all of them are sent. In a larger one its parts are compared first.
const LIST_MEMBERS_MAX: u32 = 12;

impl<T: Types> Machine<T> {
    /// Writes what follows the header of a `Compare`.
    pub(crate) fn write_questions(
        &mut self,
        now: Instant,
        to: &T::I,
        out: &mut [u8],
    ) -> Option<usize> {
        let window = self.sync.window(to)?;
        let mut writer = Writer::new(out);
        writer.u8(self.full_flag(now))?;
        while self.sync.questions.asked_len() < window
            && let Some(question) = self.sync.questions.next()
        {
            let range = question.range;
            let covered = match question.about {
                About::Members => self.write_view(now, &mut writer, range, &[]),
                About::Sums => {
                    let total = self.members.view().ranges.total().digests;
                    let is_written = writer.whole(|it| match range {
                        Range::ALL => write_all(it, total),
                        _ => write_split(it, range),
                    });
                    is_written.then_some(range)
                }
            };
            let Some(covered) = covered else { break };
            self.sync.questions.on_sent(covered);
        }
        (self.sync.questions.asked_len() > 0).then_some(writer.len())
    }

    /// Handles all answers in the inbox. Returns how many answer our questions, and whether the views are equal.
    pub(crate) fn take_answers(&mut self) -> (usize, bool) {
        let comparison = core::mem::take(&mut self.inbox.comparison);
        let (mut answers, mut is_equal) = (0, false);
        let mut sums = &comparison.sums[..];
        for entry in &comparison.entries {
            let is_answer = match *entry {
                Entry::Equal => {
                    is_equal |= self.sync.questions.on_answer(About::Sums, Range::ALL);
                    is_equal
                }
                Entry::Sums { range, count } => {
                    let (theirs, rest) = sums.split_at(count);
                    sums = rest;
                    let is_answer = self.sync.questions.on_answer(About::Sums, range);
                    if is_answer {
                        self.compare_parts(range, theirs);
                    }
                    is_answer
                }
                Entry::Members { range, .. } => {
                    self.sync.questions.on_answer(About::Members, range)
                }
                Entry::All(_) | Entry::Split(_) => false,
            };
            answers += usize::from(is_answer);
        }
        self.inbox.comparison = comparison;
        (answers, is_equal)
    }

    /// Asks about the parts of a range whose sums differ from ours.
    fn compare_parts(&mut self, range: Range, theirs: &[u32]) {
        let ours = self.members.view().ranges.sums(range, theirs.len());
        let parts = || {
            let sums = ours.iter().zip(theirs).enumerate();
            sums.filter(|(_, (ours, theirs))| ours.digests as u32 != **theirs)
        };
        // Where most parts differ, their own parts differ, too.
        let list_max = match parts().count() * 4 > theirs.len() * 3 {
            true => LIST_MEMBERS_MAX * 4,
            false => LIST_MEMBERS_MAX,
        };
        for (index, (ours, theirs_sum)) in parts() {
            let part = range.part(index, theirs.len());
            // A sum of zero means that the other side knows nobody there, so there is nothing to narrow down.
            let narrow = ours.count > list_max && *theirs_sum != 0 && part.first < part.last;
            let about = if narrow { About::Sums } else { About::Members };
            if !self.sync.questions.ask(about, part) {
                self.stats.comparisons_limited += 1;
                break;
            }
        }
    }
}
