//! The public API of shards.

use std::fmt;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;

use foca_codec::PostcardCodec;
use foca_core::{Broadcasts, Codec, Instant, NoBroadcasts};
use siphasher::sip::SipHasher13;

use crate::coordination::election::claim::SHARDS_MAX;
use crate::coordination::shards::group::Group;
use crate::driver::shared::Shared;
use crate::notify::Watch;
use crate::text::sanitize;
use crate::{Addressable, Election, Handle, MemberView, NodeId};

/// # Shards
impl<I, C, B> Election<I, C, B>
where
    I: Addressable<Addr: Send + Sync> + Send + Sync + 'static,
    C: Codec<I>,
    B: Broadcasts<I>,
{
    /// Shares `count` shards evenly among the candidates that call this with the same `name`. A
    /// shard moves only after its holder has dropped its guard.
    ///
    /// A member that is cut off from its quorum has its shards revoked within 7 s with the default
    /// timing, before its peers take them. A paused process cannot stop in time, so a store must
    /// still fence or tolerate a repeat. `docs/SHARDS.md` in the repository lists the limits.
    ///
    /// No other election of the cluster may use `name`. While candidates differ in `count`, only
    /// those with the most common one hold shards, so a rolling deploy can change it.
    ///
    /// ```
    /// use foca_runtime::{Election, Shard};
    ///
    /// /// `spawn` starts a task that works until `shard.revoked()`, saves, and drops the guard.
    /// async fn run_feeds(workers: &Election, spawn: impl Fn(Shard)) {
    ///     let shards = workers.shards("feeds", 256);
    ///     while let Some(shard) = shards.next().await {
    ///         spawn(shard);
    ///     }
    /// }
    /// ```
    ///
    /// # Panics
    ///
    /// Panics if `count` is not from 1 to 1,024, or if this node still has a [`Shards`] of this
    /// name, or a guard from one with another count. Also panics if `name` is empty, or has
    /// surrounding spaces or invisible characters, since a mistyped name would run all work twice.
    #[must_use = "the node gets shards only while it holds the `Shards`"]
    pub fn shards(&self, name: &str, count: u32) -> Shards<I, C, B> {
        assert!(
            (1..=SHARDS_MAX).contains(&count),
            "the number of shards must be from 1 to {SHARDS_MAX}, not {count}"
        );
        assert!(
            !name.is_empty() && sanitize(name.trim()) == name,
            "the name of shards must be visible text without surrounding spaces, not {name:?}"
        );

        let key = hash(name.as_bytes()) as u32;
        let is_allowed = self.node.shared().command(|state, now| {
            state.run_shards = Some(Handle::run_shards);
            let groups = state.engine.shards_mut();
            groups.is_some_and(|it| it.declare(now, (key, name), count, &self.spec))
        });
        assert!(is_allowed, "this node already has shards named {name}");

        Shards {
            election: self.clone(),
            key,
            count,
        }
    }
}

/// A node's part in a group of shards. Created by [`Election::shards`].
///
/// Dropping it revokes all of the node's shards. So does a leave, which then waits for their
/// guards, for at most [`SHARD_RELEASE_TIMEOUT`](crate::limits::SHARD_RELEASE_TIMEOUT).
pub struct Shards<
    I: Addressable = NodeId,
    C: Codec<I> = PostcardCodec,
    B: Broadcasts<I> = NoBroadcasts,
> {
    election: Election<I, C, B>,
    key: u32,
    count: u32,
}

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Shards<I, C, B> {
    /// Waits for the guard of the next shard that this node must work on. Returns `None` once the
    /// node has stopped.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. If the future is dropped, the next call gets the shard.
    pub async fn next(&self) -> Option<Shard<I, C, B>> {
        let (node, key) = (&self.election.node, self.key);
        let has_ended = node.shared().jobs.watch();
        let number = poll_fn(|cx| {
            if has_ended.poll_until(cx, |ended| *ended).is_ready() {
                return Poll::Ready(None);
            }
            match node.take_shard(key) {
                Some(number) => Poll::Ready(Some(number)),
                None => Poll::Pending,
            }
        })
        .await?;

        Some(Shard {
            node: node.clone(),
            key,
            number,
            has_ended,
        })
    }

    /// Returns the member that holds a shard, as far as this node knows. Returns `None` between two
    /// holders, and while members with another count hold the shards.
    ///
    /// The shard may have moved by the time that a request arrives, so its receiver must check that
    /// it has the guard.
    #[must_use]
    pub fn holder(&self, number: u32) -> Option<MemberView<I>> {
        let state = self.election.node.shared().lock();
        let group = state.engine.shards()?.get(self.key)?;
        group.holder(number, state.engine.publisher()?.view())
    }

    /// Returns the shard of a key. It depends only on the key's bytes and the count, and is the
    /// same in all releases and in Python.
    ///
    /// Pass keys as text in both languages. A `Uuid` is hashed as 16 bytes, so it gets another
    /// shard than its `to_string()`, which matches Python's `str(uuid)`.
    #[must_use]
    pub fn of(&self, key: impl AsRef<[u8]>) -> u32 {
        shard_of(key.as_ref(), self.count)
    }
}

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Drop for Shards<I, C, B> {
    fn drop(&mut self) {
        let node = &self.election.node;
        node.change_group(self.key, |group, _| group.close());
    }
}

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> fmt::Debug for Shards<I, C, B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Shards")
            .field("count", &self.count)
            .finish_non_exhaustive()
    }
}

// Python's `of` must outlast the `Shards`, because cleanups call it.
#[doc(hidden)]
#[must_use]
pub fn shard_of(key: &[u8], count: u32) -> u32 {
    (hash(key) % u64::from(count)) as u32
}

fn hash(bytes: &[u8]) -> u64 {
    SipHasher13::new().hash(bytes)
}

/// The guard of a shard. Created by [`Shards::next`].
///
/// Keep it until all work on the shard has ended. Dropping it after [`revoked`](Self::revoked)
/// releases the shard to its next holder. Dropping it earlier, as a panic does, counts as a
/// failure: `next` then yields the shard again, after a backoff of 1 to 30 s.
#[must_use = "dropping the guard tells the cluster that the work has ended"]
pub struct Shard<
    I: Addressable = NodeId,
    C: Codec<I> = PostcardCodec,
    B: Broadcasts<I> = NoBroadcasts,
> {
    node: Handle<I, C, B>,
    key: u32,
    number: u32,
    has_ended: Watch<bool>,
}

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Shard<I, C, B> {
    /// Returns the shard's number, from 0 to one less than the count.
    #[must_use]
    pub const fn number(&self) -> u32 {
        self.number
    }

    /// Returns whether the work on this shard must end. Check it before each write.
    ///
    /// It reads the clock, so it is `true` as soon as the process resumes from a pause that has
    /// outlasted its lease. A pause can still fall between the check and the write.
    #[must_use]
    pub fn is_revoked(&self) -> bool {
        if self.has_ended.with(|ended| *ended) {
            return true;
        }
        let shared = self.node.shared();
        let (state, now) = shared.lock_at(shared.now());

        // The clock skips a system suspend, which the driver may not have noticed yet.
        let now = now + shared.suspended().saturating_sub(state.engine.suspended);
        let group = state.engine.shards().and_then(|it| it.get(self.key));
        group.is_none_or(|group| group.is_revoked(now, self.number))
    }

    /// Waits until the work on this shard must end, returning immediately if it already must.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn revoked(&mut self) {
        poll_fn(|cx| {
            let ended = self.has_ended.poll_until(cx, |ended| *ended);
            if self.is_revoked() {
                Poll::Ready(())
            } else {
                ended
            }
        })
        .await;
    }
}

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Drop for Shard<I, C, B> {
    fn drop(&mut self) {
        self.node
            .change_group(self.key, |group, now| group.release(now, self.number));
    }
}

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> fmt::Debug for Shard<I, C, B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Shard")
            .field("number", &self.number)
            .finish_non_exhaustive()
    }
}

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Handle<I, C, B> {
    fn take_shard(&self, key: u32) -> Option<u32> {
        let (mut state, now) = self.shared().lock_at(self.shared().now());
        state.engine.shards_mut()?.get_mut(key)?.take(now)
    }

    /// Changes a group, and has the driver decide again.
    fn change_group(&self, key: u32, change: impl FnOnce(&mut Group<I>, Instant)) {
        self.shared().command(|state, now| {
            let groups = state.engine.shards_mut()?;
            groups.wake(now);
            groups.get_mut(key).map(|group| change(group, now))
        });
    }
}

impl<I, C, B> Handle<I, C, B>
where
    I: Addressable<Addr: Send + Sync> + Send + Sync + 'static,
    C: Codec<I>,
    B: Broadcasts<I>,
{
    /// Makes the next decision about shards. The driver calls this without the node lock, because
    /// it runs the filters of the elections.
    fn run_shards(shared: &Arc<Shared<I, C, B>>) {
        let node = Self::new(Arc::clone(shared));
        let elections = shared.command(|state, _| Some(state.engine.shards_mut()?.begin()));

        let view = node.view();
        let mut groups = Vec::new();
        for (key, spec) in elections.into_iter().flatten() {
            let electorate = spec.upgrade().and_then(|it| node.electorate(&it, &view));
            groups.push((key, electorate));
        }

        if shared.command(|state, _| state.engine.decide_shards(groups)) {
            shared.jobs.change(|_| ());
        }
    }
}
