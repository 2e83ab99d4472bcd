//! Request/response queries between members.

use std::fmt;
use std::future::poll_fn;
use std::mem::take;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use foca_codec::PostcardCodec;
use foca_core::{Broadcasts, Codec, NoBroadcasts};
use foca_meta::{QueryError, RESPONSE_BYTES_MAX};
use futures_core::Stream;

use crate::engine::{Phase, QueryResult};
use crate::notify::{Watch, Watched};
use crate::{Addressable, Handle, NodeId};

/// # Queries
impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Handle<I, C, B> {
    /// Sends a query to a member and waits for the response, for at most `timeout` (capped at ten
    /// minutes). The member receives it from [`queries`](Self::queries).
    ///
    /// The query is first retransmitted after 250 ms, so with a shorter `timeout`, one lost
    /// datagram fails it.
    ///
    /// The query is delivered at most once, even if datagrams are duplicated. Name and payload
    /// together are limited to 1,024 bytes, the name to 64, and the response to 1,024.
    ///
    /// Names that start with `_` are reserved for the agent. They bypass the limit of 32 queries
    /// per peer, and overtake those that wait for it.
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
    /// See [`QueryError`]. A query that cannot be sent fails without a delay, after one yield to
    /// the executor. So sleep between attempts, or a retry loop keeps a core busy.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe. Dropping the future ends the retransmissions and discards
    /// the response, but the member may still handle the query. Repeat only idempotent queries.
    pub async fn query(
        &self,
        member: &I,
        name: &str,
        payload: &[u8],
        timeout: Duration,
    ) -> Result<Vec<u8>, QueryError> {
        let sent = self.shared().command(|state, now| {
            if state.engine.phase() != Phase::Running {
                return Err(QueryError::Stopped);
            }
            let node = &mut state.engine.node;
            let query_id = node.query(now, member, (name, payload), timeout)?;
            let slot = Watched::new(None);
            state.pending_queries.insert(query_id, slot.clone());
            Ok((query_id, slot))
        });
        if sent.is_err() {
            // Otherwise a loop that retries would starve its own timeout, and the driver.
            yield_now().await;
        }
        let (query_id, slot) = sent?;

        let _question = CancelOnDrop {
            node: self,
            query_id,
        };
        let slot = slot.watch();
        let response =
            |slot: &mut Option<QueryResult>| slot.take().map_or(Poll::Pending, Poll::Ready);
        poll_fn(|cx| slot.poll(cx, response)).await
    }

    /// Returns a stream of the queries that members send to this node with [`query`](Self::query).
    /// While no such stream exists, incoming queries are declined.
    ///
    /// Peers can send queries as soon and as long as they list this node. So call this before you
    /// wait for [`ready`](Self::ready), and read the stream in a task that keeps running during
    /// [`leave_gracefully`](Self::leave_gracefully). The stream ends when the leave has.
    ///
    /// ```
    /// use foca_runtime::Queries;
    ///
    /// async fn serve_queries(mut queries: Queries, status: impl Fn() -> String) {
    ///     while let Some(query) = queries.next().await {
    ///         // Dropping a query declines it.
    ///         if query.name == "status"
    ///             && let Err(error) = query.respond(status())
    ///         {
    ///             // The sender gets the error too, and other queries can still succeed.
    ///             eprintln!("cannot respond: {error}");
    ///         }
    ///     }
    /// }
    /// ```
    #[must_use]
    pub fn queries(&self) -> Queries<I, C, B> {
        self.shared().command(|state, now| {
            // The node receives queries only once the extension is enabled.
            state.engine.node.enable_meta(now);
            state.engine.query_streams += 1;
        });
        Queries {
            ended: self.shared().queries.watch(),
            node: self.clone(),
        }
    }
}

/// Lets the executor run its other tasks once.
async fn yield_now() {
    let mut is_first_poll = true;
    poll_fn(|cx| {
        if take(&mut is_first_poll) {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        Poll::Ready(())
    })
    .await;
}

/// Cancels an outgoing query if its future is dropped before the response arrives.
struct CancelOnDrop<'a, I: Addressable, C: Codec<I>, B: Broadcasts<I>> {
    node: &'a Handle<I, C, B>,
    query_id: u32,
}

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Drop for CancelOnDrop<'_, I, C, B> {
    fn drop(&mut self) {
        let shared = self.node.shared();
        let pending = shared.lock().pending_queries.remove(&self.query_id);
        if pending.is_some() {
            // This wakes the driver, because a waiting query may take the cancelled one's place.
            shared.command(|state, _| state.engine.node.cancel_query(self.query_id));
        }
    }
}

/// A stream of incoming queries. Created by [`Handle::queries`].
///
/// All streams of a node share one queue, and each query goes to one of them unless it has timed
/// out. Senders take turns. Up to 4,096 queries can await a response, and 32 of each peer. Further
/// ones wait at their sender until their timeout.
pub struct Queries<
    I: Addressable = NodeId,
    C: Codec<I> = PostcardCodec,
    B: Broadcasts<I> = NoBroadcasts,
> {
    node: Handle<I, C, B>,
    ended: Watch<bool>,
}

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Queries<I, C, B> {
    /// Waits for the next query. Returns `None` once the driver has stopped.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe, and so is the [`Stream`]: no query is lost if the future is
    /// dropped. Dropping the last stream declines the queries that are still queued.
    pub async fn next(&mut self) -> Option<Query<I, C, B>> {
        poll_fn(|cx| self.poll(cx)).await
    }

    fn poll(&self, cx: &mut Context<'_>) -> Poll<Option<Query<I, C, B>>> {
        // Register the waker first, so that a query that arrives meanwhile is not missed.
        let ended = self.ended.poll_until(cx, |has_ended| *has_ended);
        let query = self.node.shared().lock().engine.node.poll_query();
        match query {
            Some(query) => Poll::Ready(Some(Query::new(query, self.node.clone()))),
            None => ended.map(|()| None),
        }
    }
}

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Drop for Queries<I, C, B> {
    fn drop(&mut self) {
        self.node.shared().command(|state, _| {
            state.engine.query_streams -= 1;
            // Declines the queued queries if this was the last stream.
            state.engine.update();
        });
    }
}

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Stream for Queries<I, C, B> {
    type Item = Query<I, C, B>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.poll(cx)
    }
}

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> fmt::Debug for Queries<I, C, B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Queries").finish_non_exhaustive()
    }
}

/// An incoming query, sent with [`Handle::query`]. Dropping it without a response tells the sender
/// that this node has no handler for it, or during a panic, that the handler failed with code 1.
#[non_exhaustive]
pub struct Query<
    I: Addressable = NodeId,
    C: Codec<I> = PostcardCodec,
    B: Broadcasts<I> = NoBroadcasts,
> {
    /// The sender.
    pub from: I,
    /// The query name, which selects the handler.
    pub name: String,
    /// The request payload.
    pub payload: Vec<u8>,
    /// The time remaining until the sender's timeout.
    pub within: Duration,
    reply: Reply<I, C, B>,
}

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Query<I, C, B> {
    fn new(mut query: foca_meta::UserQuery<I>, node: Handle<I, C, B>) -> Self {
        Self {
            from: query.from.clone(),
            name: take(&mut query.name),
            payload: take(&mut query.payload),
            within: query.within,
            reply: Reply {
                node,
                query: Some(query),
            },
        }
    }

    /// Sends a response of at most 1,024 bytes. The sender ignores it after its timeout.
    ///
    /// # Errors
    ///
    /// Fails with [`QueryError::TooLong`] if the response is too large, and reports that failure to
    /// the sender.
    pub fn respond(mut self, bytes: impl AsRef<[u8]>) -> Result<(), QueryError> {
        let completed = self.reply.send(0, bytes.as_ref());
        if let Err(error) = &completed {
            let _ = self.reply.send(1, error.to_string().as_bytes());
        }
        completed
    }

    /// Sends an error response. The sender gets [`QueryError::Failed`] with `code` (0 becomes 1)
    /// and the first 1,024 bytes of `text`.
    pub fn fail(mut self, code: u8, text: impl AsRef<[u8]>) {
        let text = text.as_ref();
        let text = &text[..text.len().min(RESPONSE_BYTES_MAX)];
        let _ = self.reply.send(code.max(1), text);
    }
}

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> fmt::Debug for Query<I, C, B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Query")
            .field("from", &self.from)
            .field("name", &self.name)
            .field("payload", &self.payload)
            .finish_non_exhaustive()
    }
}

/// Sends the response to a query, or declines the query when dropped.
struct Reply<I: Addressable, C: Codec<I>, B: Broadcasts<I>> {
    node: Handle<I, C, B>,
    /// The query to respond to. `None` once a response has been sent.
    query: Option<foca_meta::UserQuery<I>>,
}

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Reply<I, C, B> {
    fn send(&mut self, code: u8, bytes: &[u8]) -> Result<(), QueryError> {
        if let Some(query) = &self.query {
            let shared = self.node.shared();
            shared.command(|state, _| state.engine.node.respond(query, code, bytes))?;
        }
        self.query = None;
        Ok(())
    }
}

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Drop for Reply<I, C, B> {
    fn drop(&mut self) {
        // Declining would tell the sender that nothing has run.
        if std::thread::panicking() {
            let _ = self.send(1, b"handler panicked");
        }
        if let Some(query) = self.query.take() {
            let shared = self.node.shared();
            shared.command(|state, _| state.engine.node.decline(&query));
        }
    }
}
