//! Outgoing queries that tasks are waiting on.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use foca_core::{Broadcasts, Codec};
use foca_meta::AskError;

use crate::driver::shared::{Locked, Phase};
use crate::notify::Watched;
use crate::{Handle, Peer};

pub(crate) type Answer = Result<Vec<u8>, AskError>;

/// A one-shot slot through which a task receives the response to its query.
pub(crate) type Letterbox = Arc<Watched<Option<Answer>>>;

/// The tasks waiting for responses, by query ID, and the responses not yet delivered.
#[derive(Default)]
pub(crate) struct Asking {
    waiting: BTreeMap<u32, Letterbox>,
    answered: Vec<(Letterbox, Answer)>,
}

impl Asking {
    /// Queues the result of a query for its waiting task, if any.
    pub(crate) fn end(&mut self, number: u32, answer: Answer) {
        let waiting = self.waiting.remove(&number);
        self.answered.extend(waiting.map(|task| (task, answer)));
    }

    /// Fails all pending queries, because the driver has stopped.
    pub(crate) fn end_all(&mut self) {
        for task in std::mem::take(&mut self.waiting).into_values() {
            self.answered.push((task, Err(AskError::Stopped)));
        }
    }

    /// Takes the completed responses, so that they can be delivered outside the node lock.
    pub(crate) fn take(&mut self) -> Answered {
        Answered(std::mem::take(&mut self.answered))
    }
}

#[must_use]
pub(crate) struct Answered(Vec<(Letterbox, Answer)>);

impl Answered {
    pub(crate) fn deliver(self) {
        for (task, answer) in self.0 {
            task.change(|it| *it = Some(answer));
        }
    }
}

/// Request/response queries between members.
impl<I: Peer, C: Codec<I>, B: Broadcasts<I>> Handle<I, C, B> {
    /// Sends a query to a member and waits for the response, for at most `timeout` (capped at ten
    /// minutes). The member receives it from [`queries`](Self::queries).
    ///
    /// The query is delivered at most once, even if datagrams are duplicated. Name and payload
    /// together are limited to 1,024 bytes, the name to 64, and the response to 1,024.
    ///
    /// ```
    /// use std::time::Duration;
    ///
    /// use foca_runtime::Handle;
    ///
    /// async fn print_loads(node: Handle) {
    ///     for member in node.view().iter() {
    ///         match node.query(&member.id, "load", b"", Duration::from_secs(3)).await {
    ///             Ok(load) => println!("{}: {}", member.id, String::from_utf8_lossy(&load)),
    ///             Err(error) => println!("{}: {error}", member.id),
    ///         }
    ///     }
    /// }
    /// ```
    ///
    /// # Errors
    ///
    /// See [`QueryError`].
    pub async fn ask(
        &self,
        member: &I,
        name: &str,
        payload: &[u8],
        within: Duration,
    ) -> Result<Vec<u8>, AskError> {
        let (number, letterbox) = self.shared().command(|state, now| match state.phase {
            Phase::Running => {
                let number = state.node.ask(now, member, (name, payload), within)?;
                let letterbox = Watched::new(None);
                let waiting = &mut state.asking.waiting;
                waiting.insert(number, Arc::clone(&letterbox));
                Ok((number, letterbox))
            }
            Phase::Stopping | Phase::Ended => Err(AskError::Stopped),
        })?;
        let _question = ForgetOnDrop { node: self, number };
        let letterbox = letterbox.watch();
        let answer = |it: &mut Option<Answer>| it.take().map_or(Poll::Pending, Poll::Ready);
        poll_fn(|cx| letterbox.poll(cx, answer)).await
    }
}

/// Cancels an outgoing query if its future is dropped before the response arrives.
struct ForgetOnDrop<'a, I: Peer, C: Codec<I>, B: Broadcasts<I>> {
    node: &'a Handle<I, C, B>,
    number: u32,
}

impl<I: Peer, C: Codec<I>, B: Broadcasts<I>> Drop for ForgetOnDrop<'_, I, C, B> {
    fn drop(&mut self) {
        let Locked { node, asking, .. } = &mut *self.node.shared().lock();
        if asking.waiting.remove(&self.number).is_some() {
            node.forget_question(self.number);
        }
    }
}
