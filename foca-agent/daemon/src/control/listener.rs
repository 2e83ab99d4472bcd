//! The control socket's listener, which recreates the socket file if it is deleted.
//!
//! The file can disappear under a running agent: `XDG_RUNTIME_DIR` is removed at the last logout,
//! and cleanup jobs delete old files in `/tmp`.

use std::io;
use std::time::Duration;

use foca_agent_api::directory::Directory;
use foca_agent_os::faults::{RaisedFault, raise};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::Mutex;
use tokio::time::timeout;
use tracing::{info, warn};

use crate::control::socket::Socket;
use crate::unblock::unblock;

/// Time without a new connection after which the listener checks that its socket file still exists.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// A listener for the control socket. Open connections are unaffected when it recreates a deleted
/// socket file.
pub(crate) struct Listener(Mutex<State>);

struct State {
    socket: Socket,
    /// The directory to recreate, if the socket is in a default one.
    directory: Option<Directory>,
    listener: UnixListener,
    /// Set while the most recent attempt to recreate the socket file has failed. Only the first of
    /// consecutive failures is logged.
    fault: Option<RaisedFault>,
}

impl Listener {
    pub(crate) fn new(socket: Socket, directory: Option<Directory>) -> io::Result<Self> {
        Ok(Self(Mutex::new(State {
            listener: socket.listener()?,
            socket,
            directory,
            fault: None,
        })))
    }
}

impl foca_http::Listener for Listener {
    type Stream = UnixStream;

    async fn accept(&self) -> io::Result<UnixStream> {
        let mut state = self.0.lock().await;
        loop {
            if let Ok(accepted) = timeout(CHECK_INTERVAL, state.listener.accept()).await {
                return accepted.map(|(stream, _)| stream);
            }
            if state.socket.is_linked() {
                state.fault = None;
            } else {
                state.restore().await;
            }
        }
    }
}

impl State {
    async fn restore(&mut self) {
        let outcome = self.rebind().await;
        let path = self.socket.path().display();
        match &outcome {
            Ok(()) => info!("restored the control socket {path}, which had been removed"),
            Err(_) if self.fault.is_some() => {}
            Err(error) => warn!(
                "the control socket {path} was removed, and commands cannot reach this agent \
                 until it can be restored: {error}"
            ),
        }
        self.fault = outcome
            .err()
            .map(|error| raise("control_socket", error.to_string()));
    }

    async fn rebind(&mut self) -> io::Result<()> {
        let directory = self.directory.clone();
        let path = self.socket.path().to_owned();
        let bind = move || {
            if let Some(directory) = directory {
                directory.create()?;
            }
            Socket::bind(&path)
        };
        // A stalled disk must not block the thread that drives the node.
        let socket = unblock(bind).await??;
        self.listener = socket.listener()?;
        self.socket = socket;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use foca_agent_api::directory::Directory;
    use foca_http::Listener as _;
    use tokio::task::spawn_blocking;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn removed_socket_is_restored_once_that_is_possible() {
        let temporary = tempfile::tempdir().expect("a directory");
        let runtime_directory = temporary.path().join("run");
        let directory = runtime_directory.join("foca");
        let path = directory.join("agent.sock");
        fs::create_dir_all(&directory).expect("a directory");
        let socket = Socket::bind(&path).expect("a socket");
        let listener =
            Listener::new(socket, Some(Directory::trusted(directory))).expect("a listener");
        let accept = || timeout(3 * CHECK_INTERVAL, listener.accept());

        fs::remove_dir_all(&runtime_directory).expect("cleanup");
        assert!(accept().await.is_err());
        assert!(!runtime_directory.exists(), "the login manager owns it");

        fs::create_dir(&runtime_directory).expect("a directory");
        assert!(accept().await.is_err());
        let _client = UnixStream::connect(&path).await.expect("it is restored");
        assert!(matches!(accept().await, Ok(Ok(_))));

        drop(listener);
        assert!(!path.exists());
    }

    #[test]
    fn file_is_restored_off_the_thread_that_drives_the_node() {
        let temporary = tempfile::tempdir().expect("a directory");
        let path = temporary.path().join("agent.sock");
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .start_paused(true)
            .max_blocking_threads(1)
            .build();
        runtime.expect("a runtime").block_on(async {
            let listener = Listener::new(Socket::bind(&path).expect("a socket"), None);
            let listener = listener.expect("a listener");
            fs::remove_file(&path).expect("it exists");
            // Occupy the only blocking thread, as a stalled disk would.
            let (resume, stall) = std::sync::mpsc::channel::<()>();
            spawn_blocking(move || stall.recv());
            let check = async {
                tokio::time::advance(2 * CHECK_INTERVAL).await;
                tokio::task::yield_now().await;
                assert!(!path.exists());
                drop(resume);
                tokio::time::sleep(2 * CHECK_INTERVAL).await;
                assert!(path.exists());
            };
            tokio::select! {
                biased;
                accepted = listener.accept() => panic!("{accepted:?}"),
                () = check => {}
            }
        });
    }
}
