//! Nodes on the executor under test, and helpers that wait with a timeout.

use std::fmt;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;
use std::time::{Duration, Instant};

use foca_core::{Codec, Config, Event, Identity};

use crate::notify::Watched;
use crate::testing::broadcast_log::Heard;
use crate::testing::shell::Shell;
use crate::testing::testbed::Testbed;
use crate::{Addressable, Handle, NodeConfig, NodeId, PostcardCodec, start};

/// Timeout for each condition in a scenario.
pub const PATIENCE: Duration = Duration::from_secs(20);

/// Polling interval for conditions that have no notification.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A node running on the executor under test.
pub struct Running<I: Addressable = NodeId>
where
    PostcardCodec: Codec<I>,
{
    /// The handle of the node.
    pub handle: Handle<I, PostcardCodec, Heard>,
    run_state: Arc<Watched<RunState>>,
}

type Configured<I> = NodeConfig<I, PostcardCodec, Heard>;

#[derive(Debug)]
enum RunState {
    Running,
    Killed,
    Ended(io::Result<()>),
}

impl<I: Addressable> Running<I>
where
    PostcardCodec: Codec<I>,
{
    /// Returns the address of the node.
    #[must_use]
    pub fn addr(&self) -> I::Addr {
        self.handle.identity().addr().clone()
    }

    /// Drops the driver without leaving, to simulate a crash.
    pub fn kill(&self) {
        self.run_state
            .change(|run_state| *run_state = RunState::Killed);
    }

    /// Returns whether the driver has completed successfully.
    #[must_use]
    pub fn has_completed(&self) -> bool {
        self.run_state
            .with(|run_state| matches!(run_state, RunState::Ended(Ok(()))))
    }
}

/// Starts a node on loopback, in the named cluster.
///
/// # Panics
///
/// Panics if the node cannot be bound or started.
pub fn run(shell: &impl Shell, cluster: &str, seeds: &[SocketAddr]) -> Running {
    run_node(shell, cluster, seeds)
}

/// Like [`run`], for any address type.
pub(super) fn run_node<T: Testbed>(
    testbed: &T,
    cluster: &str,
    seeds: &[<T::Id as Identity>::Addr],
) -> Running<T::Id> {
    run_with(testbed, cluster, |config| {
        config.seeds(seeds.iter().cloned())
    })
}

/// Like [`run_node`], but lets the caller adjust the configuration.
pub(super) fn run_with<T: Testbed>(
    testbed: &T,
    cluster: &str,
    change: impl FnOnce(Configured<T::Id>) -> Configured<T::Id>,
) -> Running<T::Id> {
    let (io, id) = testbed.open();
    let config = NodeConfig::new(id, PostcardCodec)
        .config(Config::lan())
        .cluster(cluster)
        .broadcasts(Heard::default());
    let (handle, mut driver) = start(change(config), io).expect("a valid configuration");
    let run_state = Watched::new(RunState::Running);
    let watch = run_state.watch();
    let ended = Arc::clone(&run_state);
    testbed.spawn(async move {
        let end = poll_fn(|cx| {
            let killed = watch.poll_until(cx, |state| matches!(state, RunState::Killed));
            if killed.is_ready() {
                return Poll::Ready(None);
            }
            Pin::new(&mut driver).poll(cx).map(Some)
        });
        if let Some(outcome) = end.await {
            ended.change(|run_state| *run_state = RunState::Ended(outcome));
        }
    });
    Running { handle, run_state }
}

/// Waits until `check` returns `true`.
///
/// # Panics
///
/// Panics after the [`PATIENCE`] timeout.
///
/// # Cancel safety
///
/// This function is cancel safe.
pub async fn within(testbed: &impl Testbed, what: &str, mut check: impl FnMut() -> bool) {
    let start = Instant::now();
    while !check() {
        assert!(
            start.elapsed() < PATIENCE,
            "this did not happen within {PATIENCE:?}: {what}"
        );
        testbed.sleep(POLL_INTERVAL).await;
    }
}

/// Waits for the next event of a node. Returns `None` if its event stream has ended.
///
/// # Panics
///
/// Panics after the [`PATIENCE`] timeout.
///
/// # Cancel safety
///
/// This function is cancel safe: no event is lost if the future is dropped.
pub async fn next_event(shell: &impl Shell, member: &Running, what: &str) -> Option<Event<NodeId>> {
    with_timeout(shell, member.handle.events().next(), what).await
}

/// Awaits a future, and panics after the [`PATIENCE`] timeout.
pub(super) async fn with_timeout<T>(
    testbed: &impl Testbed,
    future: impl Future<Output = T>,
    what: &str,
) -> T {
    let mut future = pin!(future);
    let mut sleep = pin!(testbed.sleep(PATIENCE));
    poll_fn(|cx| {
        if let Poll::Ready(output) = future.as_mut().poll(cx) {
            return Poll::Ready(output);
        }
        assert!(
            sleep.as_mut().poll(cx).is_pending(),
            "nothing happened within {PATIENCE:?}, waiting for: {what}"
        );
        Poll::Pending
    })
    .await
}

impl<I: Addressable> fmt::Debug for Running<I>
where
    PostcardCodec: Codec<I>,
{
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Running")
            .field("handle", &self.handle)
            .finish_non_exhaustive()
    }
}
