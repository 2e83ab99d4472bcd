//! The future that runs a member.

pub(crate) mod election;
pub(crate) mod event_queue;
pub(crate) mod leave;
pub(crate) mod pending_queries;
pub(crate) mod poll;
pub(crate) mod shared;
pub(crate) mod start;
pub(crate) mod stats;
pub(crate) mod watchdog;

use std::fmt;
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use foca_codec::PostcardCodec;
use foca_core::{Broadcasts, Codec, NoBroadcasts};

use crate::driver::poll::{POLL_TIME_MAX, Rounds, Work};
use crate::driver::shared::{Phase, Shared};
use crate::join::resolver::Resolver;
use crate::{Io, NodeId, Peer};

/// Rounds after which the driver yields to other tasks of its executor. It yields after a single
/// round that reached [`RECEIVES_PER_ROUND_MAX`](crate::RECEIVES_PER_ROUND_MAX) or
/// [`SENDS_PER_ROUND_MAX`](crate::SENDS_PER_ROUND_MAX).
pub const ROUNDS_PER_POLL_MAX: usize = 8;

/// The future that runs a member, on any executor. [`start`](crate::start) makes one.
///
/// Each round has six steps:
///
/// 1. Read datagrams until there are none, at most [`RECEIVES_PER_ROUND_MAX`]. An answer that has
///    arrived must count before its time-out is judged. If reading takes longer than
///    [`POLL_TIME_MAX`], step 2 waits until the next poll has read the rest.
/// 2. Handle the deadline if the clock has passed it, else set the timer. The clock decides,
///    because an executor may fire its timer late.
/// 3. Begin to look up the names of seeds if it is time, and announce to the addresses found.
/// 4. Send until there is nothing to send or the socket is full, at most [`SENDS_PER_ROUND_MAX`]. A
///    datagram that the socket does not take is kept, and the protocol is told, so that the waiting
///    time counts against no member. Then read which datagrams were refused, at most as many.
/// 5. Publish the newest view, and events to a bounded queue.
/// 6. Wait to be woken, if nothing was done and no handle used the node.
///
/// # Completion
///
/// It completes with `Ok` after [`Handle::shut_down`](crate::Handle::shut_down) or
/// [`Handle::stop`](crate::Handle::stop), and with the error if the socket will never receive again
/// ([`SocketError::is_fatal`]). The stream of events ends with the driver, also when it is dropped.
///
/// # Errors on sending
///
/// They are counted and cost one datagram each, because destinations come from the network. An
/// unreachable member is treated like one that does not answer. An error of the local socket
/// ([`SocketError::is_our_own`]) causes no suspicion for ten probe periods. If such errors persist,
/// they count as packet loss until there has been none for 60 probe periods.
///
/// [`RECEIVES_PER_ROUND_MAX`]: crate::RECEIVES_PER_ROUND_MAX
/// [`SENDS_PER_ROUND_MAX`]: crate::SENDS_PER_ROUND_MAX
/// [`SocketError::is_fatal`]: crate::SocketError::is_fatal
/// [`SocketError::is_our_own`]: crate::SocketError::is_our_own
#[must_use = "a member runs while its driver is polled: spawn it"]
pub struct Driver<T, I: Peer = NodeId, C: Codec<I> = PostcardCodec, B: Broadcasts<I> = NoBroadcasts>
{
    shared: Arc<Shared<I, C, B>>,
    /// `None` after the end. The socket is closed by then, so the port can be bound again.
    rounds: Option<Rounds<T, I, C, B>>,
}

impl<T: Io, I: Peer, C: Codec<I>, B: Broadcasts<I>> Driver<T, I, C, B> {
    pub(crate) fn new(shared: Arc<Shared<I, C, B>>, io: T, resolver: Resolver) -> Self {
        Self {
            rounds: Some(Rounds::new(Arc::clone(&shared), io, resolver)),
            shared,
        }
    }

    /// Without effect. Tests that were written for released versions may call it.
    #[cfg(feature = "testing")]
    #[doc(hidden)]
    pub const fn with_timers_first(self) -> Self {
        self
    }
}

impl<T, I: Peer, C: Codec<I>, B: Broadcasts<I>> Driver<T, I, C, B> {
    /// Closes the socket before it reports the end.
    fn end(&mut self) {
        if self.rounds.take().is_some() {
            self.shared.watchdog.on_end();
            self.shared.end();
        }
    }
}

impl<T: Io + Unpin, I: Peer, C: Codec<I>, B: Broadcasts<I>> Future for Driver<T, I, C, B> {
    type Output = io::Result<()>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let driver = self.get_mut();
        let Some(rounds) = &mut driver.rounds else {
            return Poll::Ready(Ok(()));
        };
        driver.shared.watchdog.on_poll(rounds.io.now());
        rounds.notice_standstill();
        let time_is_up = rounds.io.now() + POLL_TIME_MAX;
        for _ in 0..ROUNDS_PER_POLL_MAX {
            if driver.shared.begin_round() != Phase::Running {
                driver.end();
                return Poll::Ready(Ok(()));
            }
            match rounds.round(cx, time_is_up) {
                Ok(Work::Nothing) if rounds.park(cx.waker()) => return Poll::Pending,
                Ok(Work::Nothing | Work::Done) if rounds.io.now() < time_is_up => {}
                Ok(_) => break,
                Err(error) => {
                    tracing::debug!(%error, "the socket failed");
                    driver.end();
                    return Poll::Ready(Err(error));
                }
            }
        }
        driver.shared.lock().stats.yields += 1;
        rounds.io.give_way(cx);
        Poll::Pending
    }
}

impl<T, I: Peer, C: Codec<I>, B: Broadcasts<I>> fmt::Debug for Driver<T, I, C, B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let unsent = self.rounds.as_ref().and_then(|rounds| rounds.unsent);
        f.debug_struct("Driver")
            .field("unsent", &unsent)
            .finish_non_exhaustive()
    }
}

impl<T, I: Peer, C: Codec<I>, B: Broadcasts<I>> Drop for Driver<T, I, C, B> {
    fn drop(&mut self) {
        self.end();
    }
}
