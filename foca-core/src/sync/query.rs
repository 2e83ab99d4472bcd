//! The questions of a comparison.

use alloc::vec::Vec;

use foca_base::range_sums::Range;

/// Questions that wait in one comparison. What is left out is found by the next comparison.
const QUESTIONS_MAX: usize = 1_024;

/// What to find out about a range of the view of another member.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) struct Question {
    pub(crate) about: About,
    pub(crate) range: Range,
}

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum About {
    /// In which parts of the range it differs from ours. If that is everything: whether it differs at all.
    Sums,
    /// Which members it has there and we do not. We send ours.
    Members,
}

/// All questions that are not answered yet.
#[derive(Default)]
pub(crate) struct Questions {
    /// Not sent yet, the next one last.
    waiting: Vec<Question>,
    /// Sent.
    asked: Vec<Question>,
}

impl Questions {
    pub(crate) fn clear(&mut self) {
        self.waiting.clear();
        self.asked.clear();
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.asked.is_empty()
    }

    /// How many were sent.
    pub(crate) const fn asked_len(&self) -> usize {
        self.asked.len()
    }

    /// Adds a question. Returns `false` if too many wait.
    pub(crate) fn ask(&mut self, about: About, range: Range) -> bool {
        let is_taken = self.waiting.len() < QUESTIONS_MAX;
        if is_taken {
            self.waiting.push(Question { about, range });
        }
        is_taken
    }

    /// The next question to send.
    pub(crate) fn next(&self) -> Option<Question> {
        self.waiting.last().copied()
    }

    /// The next question was sent, about the beginning of its range. The rest is asked next.
    pub(crate) fn on_sent(&mut self, covered: Range) {
        if let Some(question) = self.waiting.pop() {
            self.ask_rest(question, covered);
            self.asked.push(Question {
                range: covered,
                ..question
            });
        }
    }

    /// Takes out the question that is answered by sums of this range, or by members from its beginning on. Then the rest is
    /// asked next. Returns whether there is such a question.
    pub(crate) fn on_answer(&mut self, about: About, covered: Range) -> bool {
        let is_answered = |it: &Question| {
            let is_longer = about == About::Members && it.range.last > covered.last;
            it.about == about
                && it.range.first == covered.first
                && (it.range.last == covered.last || is_longer)
        };
        let Some(index) = self.asked.iter().position(is_answered) else {
            return false;
        };
        let question = self.asked.swap_remove(index);
        self.ask_rest(question, covered);
        true
    }

    /// Asks what is left of a question whose range is covered so far.
    fn ask_rest(&mut self, question: Question, covered: Range) {
        if covered.last < question.range.last {
            let first = covered.last + 1;
            let range = Range {
                first,
                ..question.range
            };
            self.waiting.push(Question { range, ..question });
        }
    }

    /// Queues all questions again that were not answered.
    pub(crate) fn ask_again(&mut self) {
        self.waiting.append(&mut self.asked);
    }
}
