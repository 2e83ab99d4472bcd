//! Application-defined broadcasts that are gossiped along with membership updates.

/// Application hook that decides which custom broadcasts are gossiped, and to which members.
///
/// Methods are called synchronously and must not block or do I/O.
pub trait Broadcasts<I> {
    /// Invalidation key. A new broadcast replaces all queued broadcasts whose key is less than or
    /// equal to its own.
    ///
    /// Broadcasts with incomparable keys do not affect each other.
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
