//! Questions of other members, for the program that answers them.

use std::fmt;
use std::future::poll_fn;
use std::mem::take;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use foca_codec::PostcardCodec;
use foca_core::{Broadcasts, Codec, NoBroadcasts};
use foca_meta::{ANSWER_BYTES_MAX, AskError};
use futures_core::Stream;

use crate::notify::Watch;
use crate::{Handle, NodeId, Peer};

impl<I: Peer, C: Codec<I>, B: Broadcasts<I>> Handle<I, C, B> {
    /// Returns the questions that members [`ask`](Self::ask) this one, from now on. While nobody reads them, the asking
    /// members are told so.
    ///
    /// ```
    /// use foca_runtime::Handle;
    ///
    /// async fn answer(node: Handle) {
    ///     let mut questions = node.questions();
    ///     while let Some(question) = questions.next().await {
    ///         match question.name.as_str() {
    ///             "load" => question.answer(b"0.7").expect("it is short"),
    ///             _ => {} // Its member is told that nobody answers it.
    ///         }
    ///     }
    /// }
    /// ```
    #[must_use]
    pub fn questions(&self) -> Questions<I, C, B> {
        self.shared().command(|state, now| {
            // Otherwise the node would be asked nothing.
            let _ = state.node.begin_meta(now);
            state.readers += 1;
        });
        Questions {
            ended: self.shared().questions.watch(),
            node: self.clone(),
        }
    }
}

/// The questions of other members, made by [`Handle::questions`].
///
/// All readers of a node share one queue, and each question goes to one of them, if its member still waits then. At most 4,096 questions wait, 32 of each
/// member. Others are asked again until there is room, or until their time is over.
pub struct Questions<I: Peer = NodeId, C: Codec<I> = PostcardCodec, B: Broadcasts<I> = NoBroadcasts>
{
    node: Handle<I, C, B>,
    ended: Watch<bool>,
}

impl<I: Peer, C: Codec<I>, B: Broadcasts<I>> Questions<I, C, B> {
    /// Waits for the next question. Returns `None` when the driver has ended. Dropping the future, as `select!` does, loses
    /// nothing.
    pub async fn next(&mut self) -> Option<Question<I, C, B>> {
        poll_fn(|cx| self.poll(cx)).await
    }

    fn poll(&self, cx: &mut Context<'_>) -> Poll<Option<Question<I, C, B>>> {
        // Registers first, so that a question that arrives meanwhile wakes us.
        let ended = self.ended.poll(cx, |ended| match ended {
            true => Poll::Ready(()),
            false => Poll::Pending,
        });
        let question = self.node.shared().lock().node.poll_question();
        match question {
            Some(question) => Poll::Ready(Some(Question::new(question, self.node.clone()))),
            None => ended.map(|()| None),
        }
    }
}

impl<I: Peer, C: Codec<I>, B: Broadcasts<I>> Drop for Questions<I, C, B> {
    fn drop(&mut self) {
        self.node.shared().command(|state, _| {
            state.readers -= 1;
            // Without another reader, those that wait are declined.
            state.collect();
        });
    }
}

impl<I: Peer, C: Codec<I>, B: Broadcasts<I>> Stream for Questions<I, C, B> {
    type Item = Question<I, C, B>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.poll(cx)
    }
}

impl<I: Peer, C: Codec<I>, B: Broadcasts<I>> fmt::Debug for Questions<I, C, B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Questions").finish_non_exhaustive()
    }
}

/// A question that a member asked with [`Handle::ask`]. If it is dropped without an answer, that member is told that nobody
/// answers questions of this name.
#[non_exhaustive]
pub struct Question<I: Peer = NodeId, C: Codec<I> = PostcardCodec, B: Broadcasts<I> = NoBroadcasts>
{
    /// Who asks.
    pub from: I,
    /// What it is about.
    pub name: String,
    /// What else the asking member says.
    pub payload: Vec<u8>,
    /// How long that member still waits for the answer.
    pub within: Duration,
    reply: Reply<I, C, B>,
}

impl<I: Peer, C: Codec<I>, B: Broadcasts<I>> Question<I, C, B> {
    fn new(mut question: foca_meta::UserQuestion<I>, node: Handle<I, C, B>) -> Self {
        Self {
            from: question.from.clone(),
            name: take(&mut question.name),
            payload: take(&mut question.payload),
            within: question.within,
            reply: Reply {
                node,
                question: Some(question),
            },
        }
    }

    /// Answers with at most 1,024 bytes. An answer that comes too late is ignored.
    ///
    /// # Errors
    ///
    /// [`AskError::TooLong`]. Then the asking member is told that this failed.
    pub fn answer(self, bytes: impl AsRef<[u8]>) -> Result<(), AskError> {
        let Self { mut reply, .. } = self;
        let answered = reply.send(0, bytes.as_ref());
        if let Err(why) = &answered {
            let _ = reply.send(1, why.to_string().as_bytes());
        }
        answered
    }

    /// Says that there is no answer, and why: the other member gets [`AskError::Failed`] with this code, or 1 for 0, and
    /// with the first 1,024 bytes of the text.
    pub fn fail(self, code: u8, text: impl AsRef<[u8]>) {
        let Self { mut reply, .. } = self;
        let text = text.as_ref();
        let text = &text[..text.len().min(ANSWER_BYTES_MAX)];
        let _ = reply.send(code.max(1), text);
    }
}

impl<I: Peer, C: Codec<I>, B: Broadcasts<I>> fmt::Debug for Question<I, C, B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Question")
            .field("from", &self.from)
            .field("name", &self.name)
            .field("payload", &self.payload)
            .finish_non_exhaustive()
    }
}

/// The way back to the asking member.
struct Reply<I: Peer, C: Codec<I>, B: Broadcasts<I>> {
    node: Handle<I, C, B>,
    /// Until it is answered.
    question: Option<foca_meta::UserQuestion<I>>,
}

impl<I: Peer, C: Codec<I>, B: Broadcasts<I>> Reply<I, C, B> {
    fn send(&mut self, code: u8, bytes: &[u8]) -> Result<(), AskError> {
        if let Some(question) = &self.question {
            let shared = self.node.shared();
            shared.command(|state, _| state.node.answer(question, code, bytes))?;
        }
        self.question = None;
        Ok(())
    }
}

impl<I: Peer, C: Codec<I>, B: Broadcasts<I>> Drop for Reply<I, C, B> {
    fn drop(&mut self) {
        if let Some(question) = self.question.take() {
            let shared = self.node.shared();
            shared.command(|state, _| state.node.decline(&question));
        }
    }
}
