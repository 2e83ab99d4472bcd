//! The [`Node`] methods for metadata, user events and queries.

use std::sync::Arc;
use std::time::Duration;

use foca_core::{Broadcasts, Codec, Foca, Instant};
use foca_meta::{
    EventError, FALLBACK_DATAGRAM_BYTES, FlushError, Meta, MetaError, MetaStats, QueryError,
    UserEvent, UserQuery,
};
use serde::Serialize;

use crate::metadata::codec::Encoded;
use crate::metadata::tags::LocalMetadata;
use crate::node::Node;
use crate::node::with_extensions;
use crate::{Address as _, Addressable};

/// The metadata extension and the membership protocol that carries it, borrowed together.
type Parts<'a, I, C, B> = (&'a mut Meta<I>, &'a mut Foca<I, C, B>);

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Node<I, C, B> {
    /// Replaces the typed metadata of this node. See [`Handle::set_meta`](crate::Handle::set_meta).
    ///
    /// # Errors
    ///
    /// See [`MetaError`]. On error the metadata is unchanged.
    pub fn set_meta(
        &mut self,
        now: Instant,
        value: &(impl Serialize + ?Sized),
    ) -> Result<(), MetaError> {
        let value = Encoded::new(value).ok_or(MetaError::Encoding)?;
        self.set_encoded_meta(now, value)
    }

    pub(crate) fn set_encoded_meta(
        &mut self,
        now: Instant,
        value: Encoded,
    ) -> Result<(), MetaError> {
        let typed = value.bytes.clone();
        self.update_local_meta(now, |own| own.typed = typed)?;
        self.meta_decoder.send(value);
        Ok(())
    }

    /// Replaces the tags of this node. See [`Handle::set_tags`](crate::Handle::set_tags).
    ///
    /// # Errors
    ///
    /// See [`MetaError`]. On error the tags are unchanged.
    pub fn set_tags<K: Into<String>, V: Into<String>>(
        &mut self,
        now: Instant,
        tags: impl IntoIterator<Item = (K, V)>,
    ) -> Result<(), MetaError> {
        let tags = tags.into_iter().map(|(key, tag)| (key.into(), tag.into()));
        let tags = tags.collect();
        self.update_local_meta(now, |own| own.tags = tags)
    }

    /// Applies `change` to the local metadata and publishes the result.
    pub(crate) fn update_local_meta(
        &mut self,
        now: Instant,
        change: impl FnOnce(&mut LocalMetadata),
    ) -> Result<(), MetaError> {
        let mut own = self.own.clone();
        change(&mut own);
        let value = own.to_value()?;
        let (meta, foca) = self.enable_meta(now).ok_or(MetaError::NeedsNative)?;
        meta.set(now, &value, foca)?;
        if let Some(delay) = meta.poll_long_delay() {
            tracing::warn!(
                "peers will see this member's metadata change only after {delay:.0?}, because the cluster's changes \
                 exceed the rate limit: change tags and metadata less often, make them smaller, or raise \
                 `spread_bytes_per_second` on all members"
            );
        }
        self.own = own;
        Ok(())
    }

    /// Broadcasts a user event to all members. See
    /// [`Handle::send_event`](crate::Handle::send_event).
    ///
    /// # Errors
    ///
    /// See [`EventError`]. On error nothing is sent.
    pub fn send_event(
        &mut self,
        now: Instant,
        value: &(impl Serialize + ?Sized),
    ) -> Result<(), EventError> {
        let event = Encoded::new(value).ok_or(EventError::Encoding)?;
        self.send_encoded_event(now, event)
    }

    pub(crate) fn send_encoded_event(
        &mut self,
        now: Instant,
        event: Encoded,
    ) -> Result<(), EventError> {
        let (meta, foca) = self.enable_meta(now).ok_or(EventError::NeedsNative)?;
        meta.send_event(now, &event.bytes, foca)?;
        self.event_decoder.send(event);
        Ok(())
    }

    /// Starts flushing user events and metadata before a leave. See [`Meta::start_flush`].
    pub(crate) fn start_flush(&mut self, now: Instant, deadline: Instant) {
        if let Some(meta) = &mut self.meta {
            if self.joining.expects_peers() {
                meta.expect_peers();
            }
            meta.start_flush(now, deadline, &mut self.foca);
        }
    }

    pub(crate) fn is_flushing(&self) -> bool {
        self.meta.as_ref().is_some_and(|meta| meta.is_flushing())
    }

    pub(crate) fn finish_flush(&mut self) -> Result<(), FlushError> {
        match &mut self.meta {
            Some(meta) => meta.finish_flush(&self.foca),
            None => Ok(()),
        }
    }

    /// Warns if the path to a peer was found to drop large datagrams.
    pub(crate) fn log_mtu_black_hole(&mut self) {
        let Some(peer) = self
            .meta
            .as_mut()
            .and_then(|meta| meta.poll_mtu_black_hole())
        else {
            return;
        };
        let peer = peer.to_endpoint();
        let bytes_max = self.foca.config().datagram_bytes_max;
        tracing::warn!(
            "the path to {peer} drops datagrams of {bytes_max} bytes, so metadata is sent in datagrams of \
             {FALLBACK_DATAGRAM_BYTES}; large events, queries and member lists may still be lost: raise the MTU of that \
             path, or lower `datagram_bytes_max` (the agent's --datagram-size) on all members"
        );
    }

    /// Reports time that the machine spent suspended, for clocks that do not count it.
    pub fn handle_suspension(&mut self, suspended: Duration) {
        if let Some(meta) = &mut self.meta {
            meta.handle_suspension(suspended);
        }
    }

    /// Enables metadata, user events and queries. Returns `None` if the wire format does not
    /// support them.
    pub(crate) fn enable_meta(&mut self, now: Instant) -> Option<Parts<'_, I, C, B>> {
        if self.meta.is_none() {
            let config = with_extensions(self.foca.config()).ok()?;
            self.set_config(now, config).ok()?;
        }
        Some((self.meta.as_deref_mut()?, &mut self.foca))
    }

    pub(crate) fn new_meta(&self, now: Instant) -> Box<Meta<I>> {
        let (settings, seed) = &*self.meta_setup;
        Box::new(Meta::new(settings.clone(), *seed, now, &self.foca))
    }

    /// Returns the encoded metadata, including tags, of this node or an active peer.
    pub fn meta_bytes(&self, addr: &I::Addr) -> Option<&Arc<[u8]>> {
        let placeholder = I::placeholder(addr);
        self.meta.as_ref()?.get(placeholder.addr(), &self.foca)
    }

    /// Returns the address of the next member whose metadata has changed, which may be this node.
    #[must_use]
    pub fn poll_meta_change(&mut self) -> Option<I::Addr> {
        self.meta.as_mut()?.poll_change()
    }

    /// Returns the next received user event.
    #[must_use]
    pub fn poll_user_event(&mut self) -> Option<UserEvent<I>> {
        self.meta.as_mut()?.poll_user_event()
    }

    /// Sends a query to a member, and returns the ID under which
    /// [`poll_response`](Self::poll_response) reports the result. See
    /// [`Handle::query`](crate::Handle::query).
    ///
    /// # Errors
    ///
    /// See [`QueryError`]. On error nothing is sent.
    pub fn query(
        &mut self,
        now: Instant,
        member: &I,
        query: (&str, &[u8]),
        timeout: Duration,
    ) -> Result<u32, QueryError> {
        let (meta, foca) = self.enable_meta(now).ok_or(QueryError::NeedsNative)?;
        meta.query(now, member, query, timeout, foca)
    }

    /// Cancels an outgoing query, discarding its response.
    pub fn cancel_query(&mut self, query_id: u32) {
        if let Some(meta) = &mut self.meta {
            meta.cancel_query(query_id);
        }
    }

    /// Returns the ID and result of the next completed outgoing query.
    #[must_use]
    pub fn poll_response(&mut self) -> Option<(u32, Result<Vec<u8>, QueryError>)> {
        self.meta.as_mut()?.poll_response()
    }

    /// Returns whether an incoming query is queued.
    pub(crate) fn has_query(&self) -> bool {
        self.meta.as_ref().is_some_and(|meta| meta.has_query())
    }

    /// Returns the next incoming query that has not timed out.
    #[must_use]
    pub fn poll_query(&mut self) -> Option<UserQuery<I>> {
        self.meta.as_mut()?.poll_query(self.now)
    }

    /// Sends the response to a query. A non-zero `code` reports a failure, which the sender sees as
    /// [`QueryError::Failed`].
    ///
    /// # Errors
    ///
    /// Fails with [`QueryError::TooLong`] if the response is too large. The query then stays open.
    pub fn respond(
        &mut self,
        query: &UserQuery<I>,
        code: u8,
        bytes: &[u8],
    ) -> Result<(), QueryError> {
        match &mut self.meta {
            Some(meta) => meta.respond(query, code, bytes, &self.foca),
            None => Err(QueryError::Stopped),
        }
    }

    /// Tells the sender of a query that this node has no handler for it.
    pub fn decline(&mut self, query: &UserQuery<I>) {
        if let Some(meta) = &mut self.meta {
            meta.decline(query);
        }
    }

    /// Returns the counters for metadata, user events and queries.
    #[must_use]
    pub fn meta_stats(&self) -> MetaStats {
        self.meta
            .as_ref()
            .map(|meta| meta.stats())
            .unwrap_or_default()
    }
}
