//! The [`Node`] methods for metadata, user events and queries.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use foca_core::{Broadcasts, Codec, Instant, Status};
use foca_meta::{
    EventError, FALLBACK_DATAGRAM_BYTES, Meta, MetaError, MetaStats, QueryError, UserEvent,
    UserQuery,
};
use serde::Serialize;

use crate::config::stall_threshold;
use crate::metadata::codec::{Encoded, ValueDecoder};
use crate::metadata::tags::{LocalMetadata, NAME};
use crate::node::Node;
use crate::node::extension::is_migrated;
use crate::node::leave::Stage;
use crate::node::rollback::RollbackDetector;
use crate::{Address as _, Addressable};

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
        self.extension.meta_decoder.send(value);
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

    /// Sets or removes tags. See [`Handle::update_tags`](crate::Handle::update_tags).
    pub(crate) fn update_tags(
        &mut self,
        now: Instant,
        changes: Vec<(String, Option<String>)>,
    ) -> Result<(), MetaError> {
        let removes_name = changes.contains(&(NAME.to_owned(), None));
        self.update_local_meta(now, |own| own.update_tags(changes))?;
        if removes_name {
            self.extension.warn_if_name_is_fixed(now);
        }
        Ok(())
    }

    /// Applies `change` to the local metadata and publishes the result.
    pub(crate) fn update_local_meta(
        &mut self,
        now: Instant,
        change: impl FnOnce(&mut LocalMetadata),
    ) -> Result<(), MetaError> {
        self.extension.update(now, &mut self.foca, change)
    }

    /// Publishes this node's election record, and repairs lost metadata every `repair_interval`
    /// from now on.
    pub(crate) fn set_election_record(
        &mut self,
        now: Instant,
        record: String,
        repair_interval: Duration,
    ) -> Result<(), MetaError> {
        self.update_local_meta(now, |own| own.election = Some(record))?;
        if let Some(meta) = &mut self.extension.meta {
            meta.limit_anti_entropy_interval(repair_interval);
        }
        Ok(())
    }

    /// Publishes the metadata that waits for the rate limit.
    pub(crate) fn publish_meta_now(&mut self, now: Instant) {
        if let Some(meta) = &mut self.extension.meta {
            meta.publish_now(now, &self.foca);
        }
    }

    /// Sends the latest change of this node's metadata to `peers`, ahead of gossip.
    pub(crate) fn push_meta(&mut self, peers: Vec<I>) {
        if let Some(meta) = &mut self.extension.meta {
            meta.push(peers, &self.foca);
        }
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
        let meta = self
            .extension
            .enable(now, &mut self.foca)
            .ok_or(EventError::NeedsNative)?;
        meta.send_event(now, &event.bytes, &self.foca)?;
        self.extension.event_decoder.send(event);
        Ok(())
    }

    /// Starts flushing user events and metadata before a leave. See [`Meta::start_flush`].
    pub(crate) fn start_flush(&mut self, deadline: Instant) {
        self.leaving.stage = Stage::Flushing;
        if let Some(meta) = &mut self.extension.meta {
            if self.joining.progress.expects_peers() {
                meta.expect_peers();
            }
            meta.start_flush(self.now, deadline, &mut self.foca);
        }
    }

    /// Starts sending the leave notice if a flush has just ended. Returns whether it did.
    pub(crate) fn leave_if_flushed(&mut self) -> bool {
        if !self.leaving.is_flushing() || self.meta().is_some_and(Meta::is_flushing) {
            return false;
        }
        self.finish_flush();
        self.leave(self.now);
        // Peers ignore a leave notice from a node that is permanently down.
        if self.status() == Status::Defunct {
            self.leaving.stage = Stage::Notified;
        }
        true
    }

    /// Ends the flush, if one is in progress.
    pub(crate) fn finish_flush(&mut self) {
        if self.leaving.is_flushing() {
            let meta = self.extension.meta.as_mut();
            self.leaving
                .on_flushed(meta.map_or(Ok(()), |meta| meta.finish_flush(&self.foca)));
        }
    }

    /// Delivers the user events that are held back for sorting.
    pub(crate) fn release_events(&mut self) {
        if let Some(meta) = &mut self.extension.meta {
            meta.release_events();
        }
    }

    /// Warns if the path to a peer was found to drop datagrams of the configured size.
    pub(crate) fn log_mtu_black_hole(&mut self) {
        if let Some(meta) = &mut self.extension.meta
            && let Some(peer) = meta.poll_mtu_black_hole()
        {
            let peer = peer.to_endpoint();
            let bytes_max = self.config().datagram_bytes_max;
            tracing::warn!(
                "the path to {peer} drops datagrams of {bytes_max} bytes, so metadata is sent in datagrams of \
                 {FALLBACK_DATAGRAM_BYTES}; large events, queries and member lists may still be lost: raise the MTU of that \
                 path, or lower `datagram_bytes_max` (the agent's --datagram-size) on all members"
            );
        }
    }

    /// Reports time that the machine spent suspended, for clocks that do not count it.
    pub fn handle_suspension(&mut self, suspended: Duration) {
        self.rollback.on_pause(suspended);
        if let Some(meta) = &mut self.extension.meta {
            meta.handle_suspension(suspended);
        }
    }

    /// Sets the clock whose jumps reveal that the process was restored from a snapshot.
    pub(crate) fn set_wall_clock(&mut self, wall_clock: fn() -> SystemTime) {
        self.rollback = RollbackDetector::new(self.now, Some(wall_clock));
    }

    pub(crate) fn unix_time(&self) -> Duration {
        self.simulated_start + self.rollback.unix_time(self.now)
    }

    /// Enables metadata, user events and queries, or defers that until the wire format supports
    /// them.
    pub(crate) fn enable_meta(&mut self, now: Instant) {
        self.extension.is_deferred |= self.extension.enable(now, &mut self.foca).is_none();
    }

    /// Starts a deferred extension once the migration is complete.
    pub(super) fn start_deferred_meta(&mut self, now: Instant) {
        if is_migrated(self.config()) && self.extension.is_deferred {
            // Publish a value, so that peers do not wait for one.
            self.extension.is_deferred = self.update_local_meta(now, |_| ()).is_err();
        }
    }

    pub(crate) fn meta(&self) -> Option<&Meta<I>> {
        self.extension.meta.as_deref()
    }

    pub(crate) const fn meta_decoder(&self) -> &Arc<ValueDecoder> {
        &self.extension.meta_decoder
    }

    pub(crate) const fn event_decoder(&self) -> &Arc<ValueDecoder> {
        &self.extension.event_decoder
    }

    /// Returns the encoded metadata, including tags, of this node or an active peer.
    pub fn meta_bytes(&self, addr: &I::Addr) -> Option<&Arc<[u8]>> {
        let placeholder = I::placeholder(addr);
        self.meta()?.get(placeholder.addr(), &self.foca)
    }

    /// Returns the address of the next member whose metadata has changed, which may be this node.
    #[must_use]
    pub fn poll_meta_change(&mut self) -> Option<I::Addr> {
        self.extension.meta.as_mut()?.poll_change()
    }

    /// Returns the next received user event.
    #[must_use]
    pub fn poll_user_event(&mut self) -> Option<UserEvent<I>> {
        self.extension.meta.as_mut()?.poll_user_event()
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
        self.advance(now);
        let stall = stall_threshold(self.config());
        let meta = self
            .extension
            .enable(now, &mut self.foca)
            .ok_or(QueryError::NeedsNative)?;
        if let Some(entropy) = self.rollback.check(now, stall) {
            meta.restart_query_numbers(now, entropy);
        }
        meta.query(now, member, query, timeout, &mut self.foca)
    }

    /// Cancels an outgoing query, discarding its response.
    pub fn cancel_query(&mut self, query_id: u32) {
        if let Some(meta) = &mut self.extension.meta {
            meta.cancel_query(query_id);
        }
    }

    /// Returns the ID and result of the next completed outgoing query.
    #[must_use]
    pub fn poll_response(&mut self) -> Option<(u32, Result<Vec<u8>, QueryError>)> {
        self.extension.meta.as_mut()?.poll_response()
    }

    /// Returns the next incoming query that has not timed out.
    #[must_use]
    pub fn poll_query(&mut self) -> Option<UserQuery<I>> {
        self.extension.meta.as_mut()?.poll_query(self.now)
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
        match &mut self.extension.meta {
            Some(meta) => meta.respond(query, code, bytes, &self.foca),
            None => Err(QueryError::Stopped),
        }
    }

    /// Tells the sender of a query that this node has no handler for it.
    pub fn decline(&mut self, query: &UserQuery<I>) {
        if let Some(meta) = &mut self.extension.meta {
            meta.decline(query);
        }
    }

    /// Returns the counters for metadata, user events and queries.
    #[must_use]
    pub fn meta_stats(&self) -> MetaStats {
        self.meta().map(Meta::stats).unwrap_or_default()
    }
}
