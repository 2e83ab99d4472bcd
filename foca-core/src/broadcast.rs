//! Application-defined broadcasts that are gossiped along with membership updates.

use core::cmp::Ordering;

/// Application hook that decides which custom broadcasts are gossiped, and to which members.
///
/// Methods are called synchronously and must not block or do I/O.
///
/// ```
/// use std::collections::BTreeMap;
///
/// use foca_core::{Broadcasts, TopicVersion, Verdict};
///
/// /// The latest version of each topic.
/// struct Latest(BTreeMap<u8, u8>);
///
/// impl<I> Broadcasts<I> for Latest {
///     type Key = TopicVersion<u8, u8>;
///
///     fn receive(&mut self, item: &[u8], _: Option<&I>) -> Verdict<Self::Key> {
///         let &[topic, version, ..] = item else {
///             return Verdict::Malformed;
///         };
///         if self.0.get(&topic).is_some_and(|known| *known >= version) {
///             return Verdict::Known;
///         }
///         self.0.insert(topic, version);
///         Verdict::Spread(TopicVersion { topic, version })
///     }
/// }
/// ```
pub trait Broadcasts<I> {
    /// Invalidation key, usually a [`TopicVersion`].
    ///
    /// A new broadcast replaces all queued broadcasts whose key is less than or equal to its own.
    /// It is not sent if a queued one has a greater key (counted in `broadcasts_suppressed`).
    ///
    /// **Do not derive `PartialOrd`, or use a tuple, number or string,** unless there is only one
    /// topic. Those order all keys, so unrelated broadcasts would suppress each other.
    #[doc(alias = "invalidation")]
    type Key: PartialOrd;

    /// Handles a custom broadcast and decides whether to gossip it.
    ///
    /// `from` is the sending peer, or `None` if the application passed the broadcast to
    /// [`Foca::broadcast`](crate::Foca::broadcast).
    fn receive(&mut self, item: &[u8], from: Option<&I>) -> Verdict<Self::Key>;

    /// Returns whether custom broadcasts should be sent to `peer`. Defaults to `true`.
    fn wants(&self, peer: &I) -> bool {
        let _ = peer;
        true
    }
}

/// A [`Broadcasts::Key`] with which a broadcast replaces only earlier versions of its own topic.
///
/// For broadcasts that never replace each other, use a unique ID as the topic and `()` as the
/// version.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
#[doc(alias = "Invalidates")]
pub struct TopicVersion<T, V> {
    /// The subject of the broadcast. Keys of different topics are incomparable.
    pub topic: T,
    /// Orders the broadcasts of one topic.
    pub version: V,
}

impl<T: PartialEq, V: PartialOrd> PartialOrd for TopicVersion<T, V> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        if self.topic == other.topic {
            self.version.partial_cmp(&other.version)
        } else {
            None
        }
    }
}

/// The application's decision on a custom broadcast.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Verdict<K> {
    /// The broadcast is new and is gossiped under this invalidation key.
    Spread(K),
    /// The broadcast is a duplicate or out of date, and is dropped.
    Known,
    /// The broadcast is invalid. It is dropped and counted in `broadcasts_malformed`.
    Malformed,
}

/// A [`Broadcasts`] policy that treats every custom broadcast as malformed.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub struct NoBroadcasts;

impl<I> Broadcasts<I> for NoBroadcasts {
    type Key = ();

    fn receive(&mut self, _: &[u8], _: Option<&I>) -> Verdict<()> {
        Verdict::Malformed
    }

    fn wants(&self, _: &I) -> bool {
        false
    }
}

/// The result of [`Foca::broadcast`](crate::Foca::broadcast).
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Accepted {
    /// The broadcast was queued for gossip.
    Spread,
    /// The broadcast is a duplicate, or superseded by a queued one with a greater key. Nothing is
    /// sent.
    Known,
}
