//! The metadata, events and questions of a [`Node`].

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use foca_core::{Broadcasts, Codec, Config, ConfigError, Foca, Instant};
use foca_meta::{
    AskError, EventError, FALLBACK_DATAGRAM_BYTES, FlushError, Meta, MetaError, MetaStats,
    UserEvent, UserQuestion,
};
use serde::Serialize;

use crate::metadata::codec::Encoded;
use crate::metadata::tags::Own;
use crate::{Node, Peer};

/// Metadata, and the protocol that carries it.
type Parts<'a, I, C, B> = (&'a mut Meta<I>, &'a mut Foca<I, C, B>);

impl<I: Peer, C: Codec<I>, B: Broadcasts<I>> Node<I, C, B> {
    /// Sets this node's metadata: see [`Handle::set_meta`](crate::Handle::set_meta).
    ///
    /// # Errors
    ///
    /// See [`MetaError`]. Then nothing has changed.
    pub fn set_meta(
        &mut self,
        now: Instant,
        value: &(impl Serialize + ?Sized),
    ) -> Result<(), MetaError> {
        let value = Encoded::of(value).ok_or(MetaError::Encoding)?;
        self.set_encoded_meta(now, value)
    }

    pub(crate) fn set_encoded_meta(
        &mut self,
        now: Instant,
        value: Encoded,
    ) -> Result<(), MetaError> {
        let facts = value.bytes.clone();
        self.tell(now, |own| own.facts = facts)?;
        self.meta_types.send(value);
        Ok(())
    }

    /// Replaces the tags of this node: see [`Handle::set_tags`](crate::Handle::set_tags).
    ///
    /// # Errors
    ///
    /// See [`MetaError`]. Then nothing has changed.
    pub fn set_tags<K: Into<String>, V: Into<String>>(
        &mut self,
        now: Instant,
        tags: impl IntoIterator<Item = (K, V)>,
    ) -> Result<(), MetaError> {
        let tags = tags.into_iter().map(|(key, tag)| (key.into(), tag.into()));
        let tags = tags.collect();
        self.tell(now, |own| own.tags = tags)
    }

    /// Changes what this node tells about itself.
    pub(crate) fn tell(
        &mut self,
        now: Instant,
        change: impl FnOnce(&mut Own),
    ) -> Result<(), MetaError> {
        let mut own = self.own.clone();
        change(&mut own);
        let value = own.to_value()?;
        let (meta, foca) = self.begin_meta(now).ok_or(MetaError::NeedsNative)?;
        meta.set(now, &value, foca)?;
        self.own = own;
        Ok(())
    }

    /// Sends an event to all members: see [`Handle::send_event`](crate::Handle::send_event).
    ///
    /// # Errors
    ///
    /// See [`EventError`]. Then nothing is sent.
    pub fn send_event(
        &mut self,
        now: Instant,
        value: &(impl Serialize + ?Sized),
    ) -> Result<(), EventError> {
        let event = Encoded::of(value).ok_or(EventError::Encoding)?;
        self.send_encoded_event(now, event)
    }

    pub(crate) fn send_encoded_event(
        &mut self,
        now: Instant,
        event: Encoded,
    ) -> Result<(), EventError> {
        let (meta, foca) = self.begin_meta(now).ok_or(EventError::NeedsNative)?;
        meta.send_event(now, &event.bytes, foca)?;
        self.event_types.send(event);
        Ok(())
    }

    /// Starts to flush events and metadata before a leave: see [`Meta::start_flush`].
    pub(crate) fn start_flush(&mut self, now: Instant, deadline: Instant) {
        if let Some(meta) = &mut self.meta {
            if self.joining.has_others() {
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
        let peer: SocketAddr = peer.into();
        let bytes_max = self.foca.config().datagram_bytes_max;
        tracing::warn!(
            "the path to {peer} drops datagrams of {bytes_max} bytes, so metadata is sent in datagrams of \
             {FALLBACK_DATAGRAM_BYTES}; large events, queries and member lists may still be lost: raise the MTU of that \
             path, or lower `datagram_bytes_max` on all members"
        );
    }

    /// Takes note that the machine was suspended for this time, if `now` leaves it out.
    pub fn handle_suspension(&mut self, suspended: Duration) {
        if let Some(meta) = &mut self.meta {
            meta.handle_suspension(suspended);
        }
    }

    /// Takes part in metadata and events from now on. `None` where the wire has no room for them.
    pub(crate) fn begin_meta(&mut self, now: Instant) -> Option<Parts<'_, I, C, B>> {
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

    /// The metadata of an active member, or of this node, as it was encoded, with its tags.
    pub fn meta_bytes(&self, addr: &I::Addr) -> Option<&Arc<[u8]>> {
        let placeholder = I::placeholder(addr);
        self.meta.as_ref()?.get(placeholder.addr(), &self.foca)
    }

    /// The address of a member whose metadata is another one now, or of this node.
    #[must_use]
    pub fn poll_meta_change(&mut self) -> Option<I::Addr> {
        self.meta.as_mut()?.poll_change()
    }

    /// The next event that a member sent with `send_event`.
    #[must_use]
    pub fn poll_user_event(&mut self) -> Option<UserEvent<I>> {
        self.meta.as_mut()?.poll_user_event()
    }

    /// Asks a member: see [`Handle::ask`](crate::Handle::ask). [`poll_answer`](Self::poll_answer) returns the answer with
    /// the same number.
    ///
    /// # Errors
    ///
    /// See [`AskError`]. Then nothing is sent.
    pub fn ask(
        &mut self,
        now: Instant,
        member: &I,
        question: (&str, &[u8]),
        within: Duration,
    ) -> Result<u32, AskError> {
        let (meta, foca) = self.begin_meta(now).ok_or(AskError::NeedsNative)?;
        meta.ask(now, member, question, within, foca)
    }

    /// Nobody waits for this answer any more.
    pub fn forget_question(&mut self, number: u32) {
        if let Some(meta) = &mut self.meta {
            meta.forget_question(number);
        }
    }

    /// The number of a question that has ended, and the answer.
    #[must_use]
    pub fn poll_answer(&mut self) -> Option<(u32, Result<Vec<u8>, AskError>)> {
        self.meta.as_mut()?.poll_answer()
    }

    /// Whether [`poll_question`](Self::poll_question) has one.
    pub(crate) fn has_question(&self) -> bool {
        self.meta.as_ref().is_some_and(|meta| meta.has_question())
    }

    /// The next question of a member that still waits for the answer.
    #[must_use]
    pub fn poll_question(&mut self) -> Option<UserQuestion<I>> {
        self.meta.as_mut()?.poll_question(self.now)
    }

    /// Answers a question, once. A `code` other than 0 says that this failed: see [`AskError::Failed`].
    ///
    /// # Errors
    ///
    /// [`AskError::TooLong`]. Then nothing has changed.
    pub fn answer(
        &mut self,
        question: &UserQuestion<I>,
        code: u8,
        bytes: &[u8],
    ) -> Result<(), AskError> {
        match &mut self.meta {
            Some(meta) => meta.answer(question, code, bytes, &self.foca),
            None => Err(AskError::Stopped),
        }
    }

    /// Says that nobody here answers questions of this name.
    pub fn decline(&mut self, question: &UserQuestion<I>) {
        if let Some(meta) = &mut self.meta {
            meta.decline(question);
        }
    }

    /// The counters of metadata and events.
    #[must_use]
    pub fn meta_stats(&self) -> MetaStats {
        self.meta
            .as_ref()
            .map(|meta| meta.stats())
            .unwrap_or_default()
    }
}

/// The same configuration with extensions, which metadata and events are.
pub(crate) fn with_extensions(config: &Config) -> Result<Config, ConfigError> {
    config.with(|settings| settings.extensions = true)
}
