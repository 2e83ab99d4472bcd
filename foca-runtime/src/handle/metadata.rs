//! The metadata of members, and events between them, for the application.

use std::sync::Arc;

use foca_core::{Broadcasts, Codec};
use foca_meta::{EventError, MetaError, MetaStats};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::driver::shared::Phase;
use crate::metadata::codec::Encoded;
use crate::{Handle, Peer, UserEvents};

/// Metadata of members, and events between them.
impl<I: Peer, C: Codec<I>, B: Broadcasts<I>> Handle<I, C, B> {
    /// Sets what other members learn about this one, such as its zone, version or load: see
    /// [`NodeConfig::meta`](crate::NodeConfig::meta). Call it as often as you like. Members learn
    /// the latest value, and may skip earlier ones.
    ///
    /// # Errors
    ///
    /// See [`MetaError`]. Then nothing has changed.
    pub fn set_meta(&self, value: &(impl Serialize + ?Sized)) -> Result<(), MetaError> {
        // The value may lock something of the application: not under the lock of the node.
        let value = Encoded::of(value).ok_or(MetaError::Encoding)?;
        self.shared().command(|state, now| match state.phase {
            Phase::Running => state.node.set_encoded_meta(now, value),
            Phase::Stopping | Phase::Ended => Err(MetaError::Stopped),
        })
    }

    /// Replaces the tags of this node: see [`NodeConfig::tags`](crate::NodeConfig::tags). Its name and
    /// its own type stay.
    ///
    /// # Errors
    ///
    /// See [`MetaError`]. Then nothing has changed.
    pub fn set_tags<K: Into<String>, V: Into<String>>(
        &self,
        tags: impl IntoIterator<Item = (K, V)>,
    ) -> Result<(), MetaError> {
        // The iterator is the application's: it does not run under the lock.
        let tags = tags.into_iter().map(|(key, tag)| (key.into(), tag.into()));
        let tags = tags.collect();
        self.shared().command(|state, now| match state.phase {
            Phase::Running => state.node.tell(now, |own| own.tags = tags),
            Phase::Stopping | Phase::Ended => Err(MetaError::Stopped),
        })
    }

    /// Sends an event to all members that are present, this one included. Each of them receives it
    /// once.
    ///
    /// Members that join later do not receive it. State that they need belongs in the
    /// [metadata](Self::set_meta). A [graceful leave](Self::leave_gracefully) delivers accepted events
    /// first.
    ///
    /// # Errors
    ///
    /// See [`EventError`]. Then nothing is sent.
    pub fn send_event(&self, event: &(impl Serialize + ?Sized)) -> Result<(), EventError> {
        let event = Encoded::of(event).ok_or(EventError::Encoding)?;
        self.shared().command(|state, now| match state.phase {
            Phase::Running => state.node.send_encoded_event(now, event),
            Phase::Stopping | Phase::Ended => Err(EventError::Stopped),
        })
    }

    /// Returns a new listener to the events of all members, from now on. All events of a cluster
    /// have one type, such as an `enum`.
    ///
    /// These are not the events of the membership, for which there is [`events`](Self::events). On
    /// `Wire::Foca2` there are none.
    #[must_use]
    pub fn user_events<E: DeserializeOwned>(&self) -> UserEvents<I, E> {
        // Without metadata and events of its own, the node would receive none.
        let types = self.shared().command(|state, now| {
            let _ = state.node.begin_meta(now);
            Arc::clone(&state.node.event_types)
        });
        UserEvents::new(self.shared().user_events.watch(), types)
    }

    /// The counters of metadata and events.
    #[must_use]
    pub fn meta_stats(&self) -> MetaStats {
        self.shared().lock().node.meta_stats()
    }
}
