//! The executor interface of the conformance suite, and helpers that wait with a timeout.

use std::fmt;
use std::future::{Future, poll_fn};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;
use std::time::{Duration, Instant};

use foca_core::{Config, Event};

use crate::io::socket::Io;
use crate::notify::Watched;
use crate::testing::broadcast_log::Heard;
use crate::{Handle, NodeConfig, NodeId, PostcardCodec, start};

/// Timeout for each condition in a scenario.
pub const PATIENCE: Duration = Duration::from_secs(20);

/// Polling interval for conditions that have no notification.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

const ANY_PORT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

/// An executor and transport under test.
pub trait Shell {
    /// The executor's socket and timer type.
    type Io: Io + Unpin + Send + 'static;

    /// Binds a socket. Called within [`block_on`](Self::block_on).
    ///
    /// # Errors
    ///
    /// Returns the system error.
    fn bind(&self, addr: SocketAddr) -> io::Result<Self::Io>;

    /// Returns the local address of a socket.
    ///
    /// # Errors
    ///
    /// Returns the system error.
    fn local_addr(&self, io: &Self::Io) -> io::Result<SocketAddr>;

    /// Delivers arbitrary bytes to the node at `to` as one datagram, which may be empty. The default
    /// uses UDP, so override it for any other transport.
    ///
    /// # Errors
    ///
    /// Returns the system error.
    fn inject(&self, datagram: &[u8], to: SocketAddr) -> io::Result<()> {
        UdpSocket::bind(ANY_PORT)?.send_to(datagram, to).map(|_| ())
    }

    /// Spawns a future the way that users of the executor would. Called within
    /// [`block_on`](Self::block_on).
    fn spawn(&self, future: impl Future<Output = ()> + Send + 'static);

    /// Sleeps for `duration`.
    fn sleep(&self, duration: Duration) -> impl Future<Output = ()>;

    /// Runs a future to completion on the current thread.
    fn block_on<T>(&self, future: impl Future<Output = T>) -> T;
}

/// A node running on the executor under test.
pub struct Running {
    /// The handle of the node.
    pub handle: Handle<NodeId, PostcardCodec, Heard>,
    run_state: Arc<Watched<RunState>>,
}

type Configured = NodeConfig<NodeId, PostcardCodec, Heard>;

#[derive(Debug)]
enum RunState {
    Running,
    Killed,
    Ended(io::Result<()>),
}

impl Running {
    /// Returns the address of the node.
    #[must_use]
    pub fn addr(&self) -> SocketAddr {
        self.handle.identity().socket_addr()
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
    run_with(shell, cluster, |config| config.seeds(seeds.iter().copied()))
}

/// Binds a free port on loopback.
pub(super) fn bind_any<S: Shell>(shell: &S) -> (S::Io, SocketAddr) {
    let io = shell.bind(ANY_PORT).expect("a free port on loopback");
    let addr = shell
        .local_addr(&io)
        .expect("the address of a bound socket");
    (io, addr)
}

/// Like [`run`], but lets the caller adjust the configuration.
pub(super) fn run_with(
    shell: &impl Shell,
    cluster: &str,
    change: impl FnOnce(Configured) -> Configured,
) -> Running {
    let (io, addr) = bind_any(shell);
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

/// Waits until `check` returns `true`.
///
/// # Panics
///
/// Panics after the [`PATIENCE`] timeout.
pub async fn within(shell: &impl Shell, what: &str, mut check: impl FnMut() -> bool) {
    let start = Instant::now();
    while !check() {
        assert!(
            start.elapsed() < PATIENCE,
            "this did not happen within {PATIENCE:?}: {what}"
        );
        shell.sleep(POLL_INTERVAL).await;
    }
}

/// Waits for the next event of a node. Returns `None` if its event stream has ended.
///
/// # Panics
///
/// Panics after the [`PATIENCE`] timeout.
pub async fn next_event(shell: &impl Shell, member: &Running, what: &str) -> Option<Event<NodeId>> {
    with_timeout(shell, member.handle.next_event(), what).await
}

/// Awaits a future, and panics after the [`PATIENCE`] timeout.
pub(super) async fn with_timeout<T>(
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

impl fmt::Debug for Running {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Running")
            .field("handle", &self.handle)
            .finish_non_exhaustive()
    }
}
