//! What the suite needs of an executor, and waiting with a time-out.

use std::future::{Future, poll_fn};
use std::io;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;
use std::time::{Duration, Instant};

use foca_core::{Config, Event};

use crate::notify::Watched;
use crate::testing::broadcast_log::Heard;
use crate::{Handle, Io, NodeConfig, NodeId, PostcardCodec, start};

/// Time-out of each condition in a scenario.
pub const PATIENCE: Duration = Duration::from_secs(20);

/// Time between two checks of a condition without notification.
const LOOK_INTERVAL: Duration = Duration::from_millis(20);

/// An executor under test.
pub trait Shell {
    /// Its sockets and timers.
    type Io: Io + Unpin + Send + 'static;

    /// Binds a socket. Called within [`block_on`](Self::block_on).
    ///
    /// # Errors
    ///
    /// Those of the system.
    fn bind(&self, addr: SocketAddr) -> io::Result<Self::Io>;

    /// Where a socket is bound.
    ///
    /// # Errors
    ///
    /// Those of the system.
    fn local_addr(&self, io: &Self::Io) -> io::Result<SocketAddr>;

    /// Runs a future beside the caller, in the way recommended to users. Called within
    /// [`block_on`](Self::block_on).
    fn spawn(&self, future: impl Future<Output = ()> + Send + 'static);

    /// Sleeps.
    fn sleep(&self, duration: Duration) -> impl Future<Output = ()>;

    /// Runs a future to its end on this thread.
    fn block_on<T>(&self, future: impl Future<Output = T>) -> T;
}

/// A member that runs on a shell.
pub struct Running {
    /// The handle of the member.
    pub handle: Handle<NodeId, PostcardCodec, Heard>,
    run_state: Arc<Watched<RunState>>,
}

type Configured = NodeConfig<NodeId, PostcardCodec, Heard>;

/// The state of a driver.
#[derive(Debug)]
enum RunState {
    Running,
    Killed,
    Ended(io::Result<()>),
}

impl Running {
    /// The address at which it receives.
    #[must_use]
    pub fn addr(&self) -> SocketAddr {
        self.handle.identity().socket_addr()
    }

    /// Drops its driver without a goodbye, as when the process dies.
    pub fn kill(&self) {
        self.run_state
            .change(|run_state| *run_state = RunState::Killed);
    }

    /// Whether its driver has completed without an error.
    #[must_use]
    pub fn has_completed(&self) -> bool {
        self.run_state
            .with(|run_state| matches!(run_state, RunState::Ended(Ok(()))))
    }
}

/// Starts a member on loopback, in a cluster of the given name.
///
/// # Panics
///
/// If it cannot be bound or started.
pub fn run(shell: &impl Shell, cluster: &str, seeds: &[SocketAddr]) -> Running {
    run_with(shell, cluster, |config| config.seeds(seeds.iter().copied()))
}

/// Starts a member on loopback, in a cluster of the given name, with further configuration.
pub(super) fn run_with(
    shell: &impl Shell,
    cluster: &str,
    change: impl FnOnce(Configured) -> Configured,
) -> Running {
    let io = shell
        .bind(SocketAddr::from(([127, 0, 0, 1], 0)))
        .expect("a free port on loopback");
    let addr = shell
        .local_addr(&io)
        .expect("the address of a bound socket");
    let config = NodeConfig::new(NodeId::starting_now(addr), PostcardCodec)
        .config(Config::lan())
        .cluster(cluster)
        .broadcasts(Heard::default());
    let (handle, mut driver) = start(change(config), io).expect("a valid configuration");
    let run_state = Watched::new(RunState::Running);
    let watch = run_state.watch();
    let ended = Arc::clone(&run_state);
    shell.spawn(async move {
        let end = poll_fn(|cx| {
            let killed = watch.poll(cx, |run_state| match run_state {
                RunState::Killed => Poll::Ready(()),
                RunState::Running | RunState::Ended(_) => Poll::Pending,
            });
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

/// Waits until `check` holds.
///
/// # Panics
///
/// If that takes longer than [`PATIENCE`].
pub async fn within(shell: &impl Shell, what: &str, mut check: impl FnMut() -> bool) {
    let start = Instant::now();
    while !check() {
        assert!(
            start.elapsed() < PATIENCE,
            "this did not happen within {PATIENCE:?}: {what}"
        );
        shell.sleep(LOOK_INTERVAL).await;
    }
}

/// The next event of a member, or the end of its events.
///
/// # Panics
///
/// If that takes longer than [`PATIENCE`].
pub async fn next_event(shell: &impl Shell, member: &Running, what: &str) -> Option<Event<NodeId>> {
    in_time(shell, member.handle.next_event(), what).await
}

/// The output of a future that is ready within [`PATIENCE`].
pub(super) async fn in_time<T>(
    shell: &impl Shell,
    future: impl Future<Output = T>,
    what: &str,
) -> T {
    let mut future = pin!(future);
    let mut sleep = pin!(shell.sleep(PATIENCE));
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
