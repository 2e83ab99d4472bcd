//! Members ask each other questions, and answer them.

pub(crate) mod incoming;
pub(crate) mod outgoing;
mod replay;

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::time::Duration;

use foca_core::{Broadcasts, Codec, Foca, Identity, Instant, Status};

use crate::config::{ANSWER_BYTES_MAX, QUESTION_BYTES_MAX, QUESTION_NAME_BYTES_MAX};
use crate::error::AskError;
use crate::meta::Meta;
use crate::outbox::{Line, Peer};
use crate::query::incoming::UserQuestion;
use crate::wire::builder::fits;
use crate::wire::query::{Answer, Ask};

/// Questions between members.
impl<I: Identity> Meta<I> {
    /// Asks a member, or this node itself, and waits this long for the answer, at most
    /// [`QUESTION_TIME_MAX`](crate::QUESTION_TIME_MAX). [`poll_answer`](Self::poll_answer) returns it with the same number.
    ///
    /// # Errors
    ///
    /// See [`AskError`]. Then nothing is sent.
    pub fn ask<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        to: &I,
        (name, payload): (&str, &[u8]),
        within: Duration,
        foca: &mut Foca<I, C, B>,
    ) -> Result<u32, AskError> {
        self.follow_identity(now, foca);
        if matches!(foca.status(), Status::Left | Status::Defunct) {
            return Err(AskError::Stopped);
        }
        let len = name.len() + payload.len();
        if name.len() > QUESTION_NAME_BYTES_MAX
            || len > QUESTION_BYTES_MAX
            || !fits(len, &[&self.me.0, to], foca)
        {
            return Err(AskError::TooLong);
        }
        let is_own = *to == self.me.0;
        if !is_own && !is_active(to, foca) {
            return Err(AskError::Down);
        }
        let number = self.asked.add(now, to, (name, payload), within, !is_own)?;
        if is_own
            && let Some(open) = self.asked.get(number)
            && self
                .heard
                .hear(now, &open.to, open.ask(number, open.millis(now)))
        {
            self.asked.end(number, Err(AskError::Busy));
        }
        self.ask_due(now, foca);
        Ok(number)
    }

    /// Nobody waits for this answer any more.
    pub fn forget_question(&mut self, number: u32) {
        self.asked.forget(number);
    }

    /// The number of a question that has ended, and the answer.
    #[must_use]
    pub fn poll_answer(&mut self) -> Option<(u32, Result<Vec<u8>, AskError>)> {
        self.asked.pop()
    }

    /// Whether [`poll_question`](Self::poll_question) has one.
    #[must_use]
    pub fn has_question(&self) -> bool {
        self.heard.has_unread()
    }

    /// The next question to this node, unless nobody waits for its answer any more. Answer it with [`answer`](Self::answer)
    /// or [`decline`](Self::decline).
    #[must_use]
    pub fn poll_question(&mut self, now: Instant) -> Option<UserQuestion<I>> {
        self.heard.pop(now)
    }

    /// Answers a question, once. A `code` other than 0 says that this failed: see [`AskError::Failed`].
    ///
    /// # Errors
    ///
    /// [`AskError::TooLong`]. Then nothing has changed.
    pub fn answer<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        question: &UserQuestion<I>,
        code: u8,
        bytes: &[u8],
        foca: &Foca<I, C, B>,
    ) -> Result<(), AskError> {
        let ids = [&self.me.0, &question.from];
        if bytes.len() > ANSWER_BYTES_MAX || !fits(bytes.len(), &ids, foca) {
            return Err(AskError::TooLong);
        }
        let bytes = bytes.into();
        self.conclude(question, Answer::Done { code, bytes });
        Ok(())
    }

    /// Says that nobody here answers questions of this name.
    pub fn decline(&mut self, question: &UserQuestion<I>) {
        self.conclude(question, Answer::Nobody);
    }

    fn conclude(&mut self, question: &UserQuestion<I>, answer: Answer<Box<[u8]>>) {
        let Some(to) = self.heard.answer(question, answer) else {
            return;
        };
        let number = question.number;
        if to.id.addr() != self.me.0.addr() {
            return self.letters.push(&to, Line::Answer(number));
        }
        let outcome = outcome(self.heard.get(to.id.addr(), number));
        self.asked.end(number, outcome);
    }

    /// Another member asks.
    pub(crate) fn hear_question(&mut self, now: Instant, from: &Peer<I>, ask: Ask<'_>) {
        // One that has not proved its address is told to ask again, with that proof.
        if from.is_limited() || self.heard.hear(now, from, ask) {
            self.letters.push(from, Line::Answer(ask.number));
        }
    }

    /// Another member says what has become of a question of ours.
    pub(crate) fn hear_answer(
        &mut self,
        now: Instant,
        from: &Peer<I>,
        number: u32,
        answer: &Answer<&[u8]>,
    ) {
        let open = self.asked.get_mut(number);
        let Some(open) = open.filter(|open| open.to.id == from.id) else {
            return;
        };
        let had_proof = open.to.echo != 0;
        open.to.echo = from.echo;
        open.is_refused = *answer == Answer::Again && had_proof;
        match answer {
            Answer::Done { .. } | Answer::Nobody => self.asked.end(number, outcome(answer)),
            Answer::Again if !had_proof => {
                let line = Line::Question(number, open.millis(now));
                self.letters.push(&open.to, line);
            }
            Answer::Again | Answer::Working => {}
        }
    }

    /// Sends the questions that are due, and ends those whose time is over.
    pub(crate) fn ask_due<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        foca: &mut Foca<I, C, B>,
    ) {
        for number in self.asked.take_due(now) {
            self.send_question(now, number, foca);
        }
    }

    /// Sends a question if its receiver takes part. Otherwise we ask for its mark first.
    fn send_question<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        number: u32,
        foca: &mut Foca<I, C, B>,
    ) {
        let Some(open) = self.asked.get(number) else {
            return;
        };
        let id = &open.to.id;
        if !is_active(id, foca) {
            self.asked.end(number, Err(AskError::Down));
        } else if foca.is_extended(id) == Some(true) {
            let line = Line::Question(number, open.millis(now));
            self.letters.push(&open.to, line);
        } else {
            foca.greet(now, id);
            self.asked.greeted.insert(number);
        }
    }

    /// Members have perhaps shown whether they take part.
    pub(crate) fn meet<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        foca: &mut Foca<I, C, B>,
    ) {
        for number in core::mem::take(&mut self.asked.greeted) {
            let open = self.asked.get(number);
            match open.map(|open| foca.is_extended(&open.to.id)) {
                Some(Some(true)) => self.send_question(now, number, foca),
                Some(Some(false)) => self.asked.end(number, Err(AskError::TakesNoPart)),
                Some(None) => drop(self.asked.greeted.insert(number)),
                None => {}
            }
        }
    }
}

/// How a question ends with this answer.
fn outcome<B: AsRef<[u8]>>(answer: &Answer<B>) -> Result<Vec<u8>, AskError> {
    match answer {
        Answer::Done { code: 0, bytes } => Ok(bytes.as_ref().into()),
        Answer::Done { code, bytes } => Err(AskError::Failed {
            code: *code,
            text: bytes.as_ref().into(),
        }),
        Answer::Nobody | Answer::Working | Answer::Again => Err(AskError::Unanswered),
    }
}

fn is_active<I: Identity, C: Codec<I>, B: Broadcasts<I>>(id: &I, foca: &Foca<I, C, B>) -> bool {
    let member = foca.member(id.addr());
    member.is_some_and(|member| member.id == *id && member.state.is_active())
}
