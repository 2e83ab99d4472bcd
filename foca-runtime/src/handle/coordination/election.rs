//! The public API of leader election.

use std::fmt;
use std::future::poll_fn;
use std::sync::{Arc, Mutex};
use std::task::Poll;

use foca_codec::PostcardCodec;
use foca_core::{Broadcasts, Codec, NoBroadcasts};

use crate::coordination::election::Context;
use crate::coordination::election::electorate::Electorate;
use crate::coordination::election::quorum::Quorum;
use crate::coordination::election::spec::{ElectionSpec, Filter};
use crate::coordination::election::state::ElectionState;
use crate::notify::Watch;
use crate::view::publisher::Latest;
use crate::{Addressable, Ended, Handle, MemberView, NodeId, Ring, View};

/// A leader's fencing token and identity. Pass them with every write to an external store, so that
/// the store can reject writes from an outdated leader.
#[derive(Clone, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub struct Leadership {
    /// The fencing token. It exceeds every token that this node knew of when its term started, and
    /// has the same magnitude as the node's generation (by default a Unix time in milliseconds).
    pub token: u64,
    /// Identifies the leader's process, as `ADDRESS#GENERATION`.
    pub holder: String,
}

/// An election that still needs its quorum. Created by [`Handle::election`].
#[must_use = "the node joins the election only when `quorum` or `majority` is called"]
pub struct ElectionBuilder<
    I: Addressable = NodeId,
    C: Codec<I> = PostcardCodec,
    B: Broadcasts<I> = NoBroadcasts,
> {
    node: Handle<I, C, B>,
    is_candidate: Box<Filter<I>>,
}

impl<I, C, B> ElectionBuilder<I, C, B>
where
    I: Addressable<Addr: Send + Sync> + Send + Sync + 'static,
    C: Codec<I>,
    B: Broadcasts<I>,
{
    /// Joins the election. It has a leader only while at least this many candidates are reachable,
    /// including the leader itself.
    ///
    /// Pass more than half of the candidates. The minority side of a partition then has no leader
    /// once it has detected the partition, and a leader that keeps its quorum is not interrupted.
    /// With 1, each side has a leader. If the number of candidates varies, use
    /// [`majority`](Self::majority). `docs/ELECTIONS.md` in the repository gives the times.
    #[must_use = "the node is a candidate only while it holds the `Election`"]
    pub fn quorum(self, candidates: usize) -> Election<I, C, B> {
        self.join(Quorum::Fixed(candidates))
    }

    /// Joins the election. Its leader must reach more than half of the candidates, however many
    /// there are. Of one or two candidates, either can lead alone.
    ///
    /// Use this for a service that scales, and give all members a seed name that lists all of
    /// them. A candidate that has failed counts for a while, because it may only be cut off. So
    /// leave gracefully when you scale in. For a fixed fleet, a [number](Self::quorum) is safer:
    /// `docs/ELECTIONS.md` in the repository lists the partitions that give a majority two leaders.
    #[must_use = "the node is a candidate only while it holds the `Election`"]
    pub fn majority(self) -> Election<I, C, B> {
        let election = self.join(Quorum::Majority);
        election.node.shared().command(|state, now| {
            state.run_scheduler = Some(Handle::run_scheduler);
            state.engine.coordination.scheduler.wake(now);
        });
        election
    }

    fn join(self, quorum: Quorum) -> Election<I, C, B> {
        let Self { node, is_candidate } = self;
        let spec = Arc::new(ElectionSpec::new(is_candidate, quorum));
        node.elect(|election, _| _ = election.campaigns.get_or_start(&spec));
        Election {
            latest: node.shared().start_view().watch(),
            node,
            spec,
            seen: (None, None),
            ring: Arc::default(),
            seen_ring: None,
        }
    }
}

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> fmt::Debug for ElectionBuilder<I, C, B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ElectionBuilder")
            .field("node", &self.node)
            .finish_non_exhaustive()
    }
}

/// A leader election among a subset of the members. Created by [`Handle::election`].
///
/// **The node is a candidate only while it holds this handle or a clone.** Dropping the last one
/// withdraws it within a probe period, so that the next candidate leads. A node that still holds
/// another election only goes to the back of the line, or keeps its place if it is a candidate there.
///
/// Make each member a candidate in one election, and let that leader run all the jobs. Disjoint
/// elections, such as one per zone, and observing others are supported too. Spread work with its
/// [`shards`](Self::shards), and use a lock in the store for strict exclusion.
///
/// The longest-running candidate leads, once it has been first in line for the handover delay: two
/// seconds, or 0.35 with `Config::fast`. A member that becomes a candidate, steps down, or returns
/// after being declared down goes to the back of the line.
///
/// This is not consensus. During a partition or after a stall, two members can both believe that
/// they lead, so the store must fence writes with the [`Leadership`] token.
///
/// ```
/// use foca_runtime::{Ended, Handle, Leadership};
///
/// /// `write` returns the stored token if the store rejects the write. It must not block, or it
/// /// could stall the driver.
/// async fn run_once(
///     node: Handle,
///     write: impl AsyncFn(&Leadership) -> Result<(), u64>,
/// ) -> Result<(), Ended> {
///     let mut election = node
///         .election(|member| member.tag("role") == "worker")
///         .quorum(2); // More than half of the workers.
///     while let Err(stored_token) = write(&election.elected().await?).await {
///         election.rejected(stored_token);
///     }
///     Ok(())
/// }
/// ```
pub struct Election<
    I: Addressable = NodeId,
    C: Codec<I> = PostcardCodec,
    B: Broadcasts<I> = NoBroadcasts,
> {
    pub(super) node: Handle<I, C, B>,
    pub(super) spec: Arc<ElectionSpec<I>>,
    latest: Watch<Latest<I>>,
    /// The leader, and this node's fencing token if it leads, as most recently reported by
    /// [`changed`](Self::changed).
    seen: (Option<I>, Option<Leadership>),
    /// Clones share it, because a server may clone its state for each request.
    pub(super) ring: Arc<Mutex<CachedRing<I>>>,
    /// The most recent result of [`next_ring`](Self::next_ring).
    pub(super) seen_ring: Option<Ring<I>>,
}

/// The most recent result of [`Election::ring`], with its [`Latest::serial`].
type CachedRing<I> = Option<(u64, Ring<I>)>;

/// The current leader, and the fencing token if the leader is this node.
pub(super) type Outcome<I> = (Option<MemberView<I>>, Option<Leadership>);

impl<I, C, B> Election<I, C, B>
where
    I: Addressable<Addr: Send + Sync> + Send + Sync + 'static,
    C: Codec<I>,
    B: Broadcasts<I>,
{
    /// Returns the current leader as seen by this node. Returns `None` during a handover, while
    /// fewer candidates than the [quorum](ElectionBuilder::quorum) are reachable, or while this node is not
    /// [ready](Handle::ready).
    #[must_use]
    pub fn leader(&self) -> Option<MemberView<I>> {
        self.refresh().0
    }

    /// Returns this node's fencing token and identity if it is the leader. Call it before every
    /// write to the store that the token protects.
    #[must_use]
    pub fn leadership(&self) -> Option<Leadership> {
        self.refresh().1
    }

    /// Returns the number of candidates that a leader needs now. With a
    /// [`majority`](ElectionBuilder::majority), it follows the candidates that this node counts.
    #[must_use]
    pub fn quorum(&self) -> usize {
        match self.spec.quorum {
            Quorum::Fixed(quorum) => quorum,
            Quorum::Majority => {
                self.refresh();
                let needed = self.node.elect(|election, _| election.needed(&self.spec));
                needed.unwrap_or(1)
            }
        }
    }

    /// Describes for operators whom this node waits for, and what would end the wait. Returns `None`
    /// unless this node or the first candidate in line lacks a
    /// [`majority`](ElectionBuilder::majority), or this node needs one and has not met its seeds.
    #[must_use]
    pub fn waiting_for(&self) -> Option<String> {
        self.refresh();
        self.node
            .elect(|election, context| election.describe_wait(context, &self.spec))?
    }

    /// Waits until the [`leader`](Self::leader) or [`leadership`](Self::leadership) has changed
    /// since this method last returned. Both start as `None`.
    ///
    /// # Errors
    ///
    /// Fails once the driver has stopped and the loss of the leader has been reported.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. If the future is dropped, the next call reports the change.
    pub async fn changed(&mut self) -> Result<(), Ended> {
        let seen = self.wait_for(|| {
            let (leader, leadership) = self.refresh();
            let current = (leader.map(|leader| leader.id), leadership);
            (current != self.seen).then_some(current)
        });
        self.seen = seen.await?;
        Ok(())
    }

    /// Waits until this node is the leader, returning immediately if it already is.
    ///
    /// # Errors
    ///
    /// Fails if the driver stops first.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. The node stays a candidate if the future is dropped.
    pub async fn elected(&mut self) -> Result<Leadership, Ended> {
        self.wait_for(|| self.leadership()).await
    }

    /// Reports that the external store rejected a write because it has seen the fencing token
    /// `stored_token`.
    ///
    /// This node pauses its leadership of this election for the handover delay, to learn whether
    /// another member has taken over. If none has, it leads again with a greater token. A
    /// `stored_token` below the current token is stale and is ignored.
    pub fn rejected(&self, stored_token: u64) {
        self.node
            .elect(|election, context| election.on_rejected(context.now, &self.spec, stored_token));
    }

    /// Moves this node to the back of the line of succession in all its elections, so that the next
    /// candidate leads. This does not wait for running [jobs](Self::every).
    pub fn step_down(&self) {
        // Determines whether the next candidate can read our rank.
        self.refresh();
        self.node.elect(ElectionState::step_down);
    }

    /// Reads the election. That is no mere query: see [`Handle::refresh_election`].
    pub(super) fn refresh(&self) -> Outcome<I> {
        self.node.refresh_election(&self.spec)
    }

    pub(super) async fn wait_for<T>(&self, check: impl Fn() -> Option<T>) -> Result<T, Ended> {
        poll_fn(|cx| {
            // Register the waker first, so that a change during the check is not missed.
            let ended = self.latest.poll_until(cx, |latest| latest.is_last);
            match check() {
                Some(output) => Poll::Ready(Ok(output)),
                None => ended.map(|()| Err(Ended)),
            }
        })
        .await
    }
}

/// The clone reports [changes](Election::changed) and [rings](Election::next_ring) independently.
impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Clone for Election<I, C, B> {
    fn clone(&self) -> Self {
        Self {
            node: self.node.clone(),
            spec: Arc::clone(&self.spec),
            latest: self.latest.clone(),
            seen: self.seen.clone(),
            ring: Arc::clone(&self.ring),
            seen_ring: self.seen_ring.clone(),
        }
    }
}

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> fmt::Debug for Election<I, C, B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Election")
            .field("node", &self.node)
            .field("quorum", &self.spec.quorum)
            .finish_non_exhaustive()
    }
}

/// # Leader election
impl<I, C, B> Handle<I, C, B>
where
    I: Addressable<Addr: Send + Sync> + Send + Sync + 'static,
    C: Codec<I>,
    B: Broadcasts<I>,
{
    /// Defines the election among the members for which `candidates` returns `true`. Call
    /// [`quorum`](ElectionBuilder::quorum) or [`majority`](ElectionBuilder::majority) to join it.
    ///
    /// All members must use the same filter. A node that it rejects only observes. One that stays a
    /// candidate in two elections logs a warning, because they share its rank and token. With jobs,
    /// shards or a majority, the driver calls the filter too, so it must not block.
    pub fn election(
        &self,
        candidates: impl Fn(&MemberView<I>) -> bool + Send + Sync + 'static,
    ) -> ElectionBuilder<I, C, B> {
        ElectionBuilder {
            node: self.clone(),
            is_candidate: Box::new(candidates),
        }
    }

    /// Runs `command` on the election state. Returns `None` if this node is no longer a member.
    pub(super) fn elect<R>(
        &self,
        command: impl FnOnce(&mut ElectionState<I>, &Context<'_, I>) -> R,
    ) -> Option<R> {
        self.shared().start_view();
        self.shared()
            .command(|state, _| state.engine.elect(command))
    }

    /// Runs the filter, acts on its result, and returns the leader. This updates the voters, and can
    /// claim a token or move this node to the back of the line.
    pub(super) fn refresh_election(&self, spec: &Arc<ElectionSpec<I>>) -> Outcome<I> {
        let outcome = self.read_election(spec);
        spec.log_leader(outcome.0.as_ref());
        outcome
    }

    /// Returns the members that can give this node a quorum, or `None` while it may not act in the
    /// election.
    pub(super) fn electorate(
        &self,
        spec: &Arc<ElectionSpec<I>>,
        view: &View<I>,
    ) -> Option<Electorate<I>> {
        // Brings the voters of a majority up to date, and warns if there are too few candidates.
        self.refresh_election(spec);

        let mut matching = Vec::new();
        if spec.quorum != Quorum::Majority {
            let members = view
                .iter()
                .filter(|it| !it.is_pending() && (spec.is_candidate)(it));
            matching.extend(members.map(|it| &it.id));
        }
        self.elect(|election, context| election.electorate(context, spec, &matching))?
    }

    fn read_election(&self, spec: &Arc<ElectionSpec<I>>) -> Outcome<I> {
        let shared = self.shared();
        shared.start_view();
        let standings = shared.command(|state, _| state.engine.standings(spec, shared.suspended()));
        let Some(tally) = standings.map(|standings| standings.tally(&*spec.is_candidate)) else {
            return (None, None);
        };
        let leader = tally.leader.clone();
        let token = self.elect(|election, context| election.conclude(context, spec, tally));
        let leadership = leader.as_ref().zip(token.flatten()).map(|(leader, token)| {
            let holder = format!("{}#{}", leader.id.endpoint(), leader.id.generation());
            Leadership { token, holder }
        });
        (
            leader.filter(|leader| !leader.is_me || leadership.is_some()),
            leadership,
        )
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;
    use std::time::Duration;

    use foca_core::Member;

    use foca_core::Instant;

    use super::*;
    use crate::coordination::election::handover::RECENT_CHANGES_MAX;
    use crate::driver::shared::Shared;
    use crate::engine::Engine;
    use crate::node::Node;
    use crate::{NodeConfig, NodeId, PostcardCodec};

    const HANDOVER_DELAY: Duration = Duration::from_secs(2);

    #[test]
    fn too_many_changes_are_counted_and_delay_leading_if_they_are_ahead() {
        assert_eq!(
            leading_after_too_many_changes([11, 12]),
            [Some(10), Some(10)]
        );
        assert_eq!(leading_after_too_many_changes([2, 11]), [None, Some(10)]);
    }

    /// Lets many peers restart, and returns this node's token before and after a handover delay.
    fn leading_after_too_many_changes(generations: [u64; 2]) -> [Option<u64>; 2] {
        let id = |n: usize, generation| {
            NodeId::new(SocketAddr::from(([10, 0, 0, 1], n as u16)), generation)
        };
        let config = NodeConfig::new(id(1, 10), PostcardCodec);
        let node = Node::new(config, Instant::ZERO).expect("a valid configuration");
        let node = Handle::new(Shared::new(
            Engine::new(node, Default::default()),
            8,
            None,
            None,
        ));
        let election = node.election(|_| true).quorum(1);
        let leading_at = |time| {
            let (mut state, now) = node.shared().lock_at(Instant::ZERO + time);
            state.engine.node.handle_timeout(now);
            drop(state);
            election.leadership().map(|term| term.token)
        };
        assert_eq!(
            [Duration::ZERO, HANDOVER_DELAY].map(leading_at),
            [None, Some(10)]
        );
        for generation in generations {
            let others = (2..RECENT_CHANGES_MAX + 3).map(|n| Member::alive(id(n, generation)));
            node.shared()
                .command(|state, now| state.engine.node.merge(now, others));
            assert_eq!(node.view().len(), RECENT_CHANGES_MAX + 2);
        }
        assert_eq!(
            node.driver_stats().changes_forgotten,
            RECENT_CHANGES_MAX as u64 + 1
        );
        [HANDOVER_DELAY, 2 * HANDOVER_DELAY].map(leading_at)
    }
}
