//! The `sd_notify` protocol, for systemd units with `Type=notify`.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::env;
use std::future::pending;
use std::io::ErrorKind;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use foca_agent_api::member_names::{few, members, name_or_addr};
use foca_agent_os::mutex::lock;
use foca_runtime_tokio::{Handle, NodeId, State, View};
use tokio::join;
use tokio::time::{interval, sleep};

use crate::ready::Ready;

/// Minimum interval between `STATUS=` updates.
const STATUS_INTERVAL: Duration = Duration::from_secs(1);

/// Time between attempts to send while the service manager's queue is full.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// How long boot waits for a route to a seed: as long as for a response from one.
const ROUTE_TIMEOUT: Duration = Duration::from_secs(10);

/// The value of `NOTIFY_SOCKET` which says that stdin is a socket to a parent that relays messages.
const RELAYED: &str = "-";

/// Size of the buffer for a relayed message. systemd accepts no longer one.
const MESSAGE_BYTES_MAX: usize = 4_096;

/// Messages for the service manager, delivered in order.
struct Outbox {
    socket: socket::Manager,
    /// Messages not yet sent to systemd. For each variable, such as `STATUS`, only the newest
    /// message is kept.
    unsent: Mutex<VecDeque<String>>,
    blocked: tokio::sync::Notify,
}

impl Outbox {
    fn new(socket: socket::Manager) -> Self {
        Self {
            socket,
            unsent: Mutex::default(),
            blocked: tokio::sync::Notify::new(),
        }
    }

    /// Sends a message to systemd, or queues it if the socket is full. It replaces any queued
    /// message that sets the same variable.
    fn send(&self, message: &str) {
        let variable = message.split('=').next();
        lock(&self.unsent).retain(|older| older.split('=').next() != variable);
        lock(&self.unsent).push_back(message.to_owned());
        self.flush();
    }

    fn flush(&self) {
        let mut unsent = lock(&self.unsent);
        while let Some(message) = unsent.front() {
            match self.socket.send(message) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    return self.blocked.notify_one();
                }
                // Any other error means that the service manager does not listen.
                _ => unsent.pop_front(),
            };
        }
    }

    /// Keeps retrying the messages for which systemd's socket had no room. The socket can be full
    /// at boot, and systemd would kill the agent if `READY=1` were lost.
    async fn retry(&self) {
        loop {
            self.blocked.notified().await;
            sleep(RETRY_INTERVAL).await;
            self.flush();
        }
    }
}

/// A client of the service manager's notification socket. Without such a socket, its methods do
/// nothing.
#[derive(Clone)]
pub struct Notifier(Option<Arc<Outbox>>);

impl Notifier {
    /// Creates a client for the socket in `NOTIFY_SOCKET`.
    pub fn from_env() -> Self {
        let address = env::var_os("NOTIFY_SOCKET");
        let socket = address.and_then(|address| socket::Manager::new(&address));
        Self(socket.map(Outbox::new).map(Arc::new))
    }

    fn send(&self, state: &str) {
        if let Some(outbox) = &self.0 {
            outbox.send(state);
        }
    }

    /// Makes the agent that `child` starts notify through this process, because systemd accepts
    /// messages only from a unit's main process. The watchdog then covers both processes.
    #[cfg(unix)]
    pub fn relay(
        self,
        child: &mut std::process::Command,
        tasks: &mut foca_agent_os::tasks::Tasks,
    ) -> std::io::Result<()> {
        let Some(outbox) = self.0 else {
            return Ok(());
        };
        let (ours, theirs) = std::os::unix::net::UnixDatagram::pair()?;
        ours.set_nonblocking(true)?;
        let ours = tokio::net::UnixDatagram::from_std(ours)?;
        child.stdin(std::os::fd::OwnedFd::from(theirs));
        child.env("NOTIFY_SOCKET", RELAYED);
        if is_watched() {
            child.env_remove("WATCHDOG_PID");
        }

        tasks.spawn(async move {
            let forward = async {
                let mut buffer = [0; MESSAGE_BYTES_MAX];
                while let Ok(len) = ours.recv(&mut buffer).await {
                    outbox.send(&String::from_utf8_lossy(&buffer[..len]));
                }
            };
            join!(outbox.retry(), forward);
        });
        Ok(())
    }

    /// Sends systemd the readiness notification, membership status updates and watchdog pings,
    /// until the future is dropped.
    pub(crate) async fn run(self, ready: Ready) {
        if let Some(outbox) = &self.0 {
            join!(
                outbox.retry(),
                self.report_ready(ready.clone()),
                self.report_status(&ready.handle),
                self.ping_watchdog()
            );
        }
    }

    /// Takes the place of `run` while the agent waits for a route to a seed. Like an
    /// isolated agent, it then reports readiness, so that it does not hold up the boot.
    pub async fn report_no_route(self) -> Infallible {
        sleep(STATUS_INTERVAL).await;
        self.send("STATUS=waiting for a route to a seed, to detect the address to advertise");
        let give_up = async {
            sleep(ROUTE_TIMEOUT).await;
            self.send("READY=1");
        };
        if let Some(outbox) = &self.0 {
            join!(outbox.retry(), give_up, self.ping_watchdog());
        }
        pending().await
    }

    async fn report_ready(&self, mut ready: Ready) {
        if ready.handle.ready().await.is_ok() {
            ready.wait_for_files().await;
            let view = ready.handle.view();
            self.send(&format!("READY=1\nSTATUS={}", status(&view)));
        }
    }

    async fn report_status(&self, handle: &Handle) {
        let mut updates = handle.watch();
        while let Some(update) = updates.next().await {
            let readiness = handle.readiness();
            let text = if readiness.is_ready() {
                status(&update.view)
            } else {
                readiness.to_string()
            };
            self.send(&format!("STATUS={text}"));
            sleep(STATUS_INTERVAL).await;
        }
    }

    async fn ping_watchdog(&self) {
        let Some(period) = number("WATCHDOG_USEC").filter(|it| is_watched() && *it >= 3) else {
            return;
        };
        let mut ticks = interval(Duration::from_micros(period / 3));
        loop {
            ticks.tick().await;
            self.send("WATCHDOG=1");
        }
    }

    /// Reports that a reload has started. [`reloaded`](Self::reloaded) reports its end.
    pub(crate) fn reloading(&self, handle: &Handle) {
        if self.0.is_some() && handle.readiness().is_ready() {
            let now = socket::monotonic().as_micros();
            self.send(&format!("RELOADING=1\nMONOTONIC_USEC={now}"));
        }
    }

    pub(crate) fn reloaded(&self, handle: &Handle) {
        if self.0.is_some() && handle.readiness().is_ready() {
            self.send("READY=1");
        }
    }

    pub(crate) fn stopping(&self) {
        self.send("STOPPING=1");
    }
}

/// Returns whether the watchdog, if there is one, expects its pings from this process.
fn is_watched() -> bool {
    number("WATCHDOG_PID").is_none_or(|pid| pid == u64::from(std::process::id()))
}

fn number(variable: &str) -> Option<u64> {
    env::var(variable).ok()?.parse().ok()
}

/// Formats a status line such as `4 members, 1 down: db3`.
fn status(view: &View<NodeId>) -> String {
    let members = members(view.len());
    let down: Vec<_> = view
        .roster()
        .filter(|member| member.state == State::Down)
        .collect();
    let names = down.iter().map(|member| name_or_addr(member));
    match down.len() {
        0 => members,
        number => format!("{members}, {number} down: {}", few(names, ", ")),
    }
}

#[cfg(target_os = "linux")]
mod socket {
    use std::ffi::OsStr;
    use std::os::fd::AsFd as _;
    use std::os::linux::net::SocketAddrExt as _;
    use std::os::unix::ffi::OsStrExt as _;
    use std::os::unix::net::{SocketAddr, UnixDatagram};
    use std::time::Duration;

    use nix::time::{ClockId, clock_gettime};

    pub(crate) struct Manager {
        socket: UnixDatagram,
        /// `None` if the socket is connected.
        addr: Option<SocketAddr>,
    }

    impl Manager {
        /// Creates a socket that sends to `address`, which is a path, `@` followed by an abstract
        /// socket name, or [`RELAYED`](super::RELAYED).
        pub(crate) fn new(address: &OsStr) -> Option<Self> {
            let (socket, addr) = if address == super::RELAYED {
                let stdin = std::io::stdin().as_fd().try_clone_to_owned().ok()?;
                (UnixDatagram::from(stdin), None)
            } else {
                let addr = match address.as_bytes() {
                    [b'@', name @ ..] => SocketAddr::from_abstract_name(name),
                    _ => SocketAddr::from_pathname(address),
                };
                (UnixDatagram::unbound().ok()?, Some(addr.ok()?))
            };
            // A full queue must not block the thread that drives the node.
            socket.set_nonblocking(true).ok()?;
            Some(Self { socket, addr })
        }

        pub(crate) fn send(&self, state: &str) -> std::io::Result<usize> {
            match &self.addr {
                Some(addr) => self.socket.send_to_addr(state.as_bytes(), addr),
                None => self.socket.send(state.as_bytes()),
            }
        }
    }

    /// Reads `CLOCK_MONOTONIC`, the clock of `MONOTONIC_USEC`.
    pub(crate) fn monotonic() -> Duration {
        clock_gettime(ClockId::CLOCK_MONOTONIC).map_or(Duration::ZERO, Duration::from)
    }
}

/// No-op implementation for platforms without systemd.
#[cfg(not(target_os = "linux"))]
mod socket {
    use std::ffi::OsStr;
    use std::time::Duration;

    pub(crate) enum Manager {}

    impl Manager {
        pub(crate) const fn new(_: &OsStr) -> Option<Self> {
            None
        }

        pub(crate) const fn send(&self, _: &str) -> std::io::Result<usize> {
            match *self {}
        }
    }

    pub(crate) const fn monotonic() -> Duration {
        Duration::ZERO
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_counts_the_members() {
        let ids = [1, 2].map(|port| NodeId::new(([127, 0, 0, 1], port).into(), 1));
        assert_eq!(status(&View::from_iter(ids)), "2 members");
        assert_eq!(status(&View::from_iter([ids[0]])), "1 member");
    }

    #[cfg(target_os = "linux")]
    #[tokio::test(start_paused = true)]
    async fn messages_wait_for_a_full_queue() {
        let temporary = tempfile::tempdir().expect("a directory");
        let path = temporary.path().join("notify");
        let systemd = std::os::unix::net::UnixDatagram::bind(&path).expect("a socket");
        systemd.set_nonblocking(true).expect("a mode");
        let receive_all = || {
            let mut buffer = [0; 64];
            let messages = std::iter::from_fn(|| {
                let length = systemd.recv(&mut buffer).ok()?;
                Some(String::from_utf8_lossy(&buffer[..length]).into_owned())
            });
            messages.collect::<Vec<_>>()
        };
        let outbox = Outbox::new(socket::Manager::new(path.as_os_str()).expect("a socket"));
        assert!((0..100_000).any(|_| outbox.socket.send("FILLER=1").is_err()));

        for message in ["STATUS=joining", "READY=1", "STATUS=2 members"] {
            outbox.send(message);
        }
        let drain_later = async {
            sleep(10 * RETRY_INTERVAL).await;
            assert!(receive_all().iter().all(|message| message == "FILLER=1"));
            sleep(2 * RETRY_INTERVAL).await;
        };
        tokio::select! {
            () = outbox.retry() => panic!("the retry loop returned"),
            () = drain_later => {}
        }
        assert_eq!(receive_all(), ["READY=1", "STATUS=2 members"]);
    }
}
