//! Creation, permissions and removal of a Unix socket file.

use std::fs::{self, DirBuilder, Permissions};
use std::hash::{BuildHasher as _, Hasher as _, RandomState};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{
    DirBuilderExt as _, FileTypeExt as _, MetadataExt as _, PermissionsExt as _,
};
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};
use std::time::Duration;

use foca_agent_api::connect::{PATH_BYTES_MAX, check_length, connect};

/// File mode of the control socket, which grants access to the owner and the group.
const MODE: u32 = 0o660;

/// Temporary file name of the socket in the private directory where it is created and given its
/// permissions.
const STAGING_NAME: &str = "s";

/// Timeout of the connection attempt that detects a stale socket. The attempt blocks only if the
/// listener's backlog is full.
const PROBE_TIMEOUT: Duration = Duration::from_millis(1);

/// A listening socket, whose file is removed on drop.
pub(crate) struct Socket {
    listener: UnixListener,
    path: PathBuf,
    /// Device and inode of our socket file, which distinguish it from a later file at the same
    /// path.
    file_id: (u64, u64),
}

impl Socket {
    /// Binds a socket at `path`, replacing a stale one.
    ///
    /// The socket is created in a private directory and renamed into place, so that it is never
    /// reachable with looser permissions.
    pub(crate) fn bind(path: &Path) -> io::Result<Self> {
        if is_socket(path)? {
            check_stale(path)?;
        }
        let directory = StagingDir::beside(path)?;
        let staged = directory.0.join(STAGING_NAME);
        let listener = UnixListener::bind(&staged)?;
        listener.set_nonblocking(true)?;
        fs::set_permissions(&staged, Permissions::from_mode(MODE))?;
        fs::rename(&staged, path)?;
        Ok(Self {
            listener,
            path: path.to_owned(),
            file_id: file_id(path)?,
        })
    }

    /// Checks that [`bind`](Self::bind) would succeed once no process listens at `path`.
    pub(crate) fn check(path: &Path) -> io::Result<()> {
        is_socket(path)?;
        StagingDir::beside(path).map(drop)
    }

    /// Returns a tokio listener for this socket, registered with the current runtime.
    pub(crate) fn listener(&self) -> io::Result<tokio::net::UnixListener> {
        tokio::net::UnixListener::from_std(self.listener.try_clone()?)
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns whether the path still refers to this socket.
    pub(crate) fn is_linked(&self) -> bool {
        file_id(&self.path).is_ok_and(|id| id == self.file_id)
    }
}

fn file_id(path: &Path) -> io::Result<(u64, u64)> {
    fs::symlink_metadata(path).map(|metadata| (metadata.dev(), metadata.ino()))
}

impl Drop for Socket {
    fn drop(&mut self) {
        if self.is_linked() {
            let _ = fs::remove_file(&self.path);
        }
    }
}

/// Returns whether a socket exists at `path`. Fails if the path is too long, or if a file other
/// than a socket exists there.
fn is_socket(path: &Path) -> io::Result<bool> {
    check_length(path)?;
    match fs::symlink_metadata(path) {
        Ok(found) if found.file_type().is_socket() => Ok(true),
        Ok(_) => Err(io::Error::other("the file exists and is not a socket")),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}

/// Fails if a process is listening on the socket.
fn check_stale(path: &Path) -> io::Result<()> {
    match connect(path, PROBE_TIMEOUT) {
        Err(error) if error.kind() == ErrorKind::ConnectionRefused => Ok(()),
        Err(error) if error.kind() != ErrorKind::WouldBlock => Err(error),
        _ => Err(io::Error::other("another process is listening on it")),
    }
}

/// A temporary directory that only this user can access, removed on drop.
struct StagingDir(PathBuf);

impl StagingDir {
    fn beside(path: &Path) -> io::Result<Self> {
        let random = RandomState::new().build_hasher().finish() as u32;
        // Keep the name short, because a socket path has at most 107 bytes.
        let directory = path.with_file_name(format!(".foca-{random:08x}"));
        let excess = directory
            .join(STAGING_NAME)
            .as_os_str()
            .len()
            .saturating_sub(PATH_BYTES_MAX);
        if excess > 0 {
            let unit = if excess == 1 { "byte" } else { "bytes" };
            return Err(io::Error::other(format!(
                "the path of its directory is {excess} {unit} too long for a Unix socket; \
                 choose a shorter one"
            )));
        }
        DirBuilder::new().mode(0o700).create(&directory)?;
        Ok(Self(directory))
    }
}

impl Drop for StagingDir {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

#[cfg(test)]
mod tests {
    use std::os::fd::AsRawFd as _;

    use nix::sys::socket::{self, AddressFamily, SockFlag, SockType, UnixAddr};

    use super::*;

    #[test]
    fn only_stale_sockets_are_replaced() {
        let directory = tempfile::tempdir().expect("a directory");
        let directory = directory.path();
        let path = directory.join("agent.sock");
        // It never listens, because a child of another test would keep it open until its exec.
        let (family, flags) = (AddressFamily::Unix, SockFlag::empty());
        let stale = socket::socket(family, SockType::Stream, flags, None).expect("a socket");
        let addr = UnixAddr::new(&path).expect("a short path");
        socket::bind(stale.as_raw_fd(), &addr).expect("a free path");
        drop(stale);
        let socket = Socket::bind(&path).expect("the socket is stale");
        let mode = fs::metadata(&path)
            .expect("the socket exists")
            .permissions()
            .mode();
        assert_eq!(mode & 0o777, MODE);
        assert_eq!(fs::read_dir(directory).expect("a directory").count(), 1);
        let in_use = Socket::bind(&path)
            .map(|_| ())
            .expect_err("the socket is in use");
        assert_eq!(in_use.to_string(), "another process is listening on it");
        drop(socket);
        fs::write(&path, "text").expect("the socket was removed");
        assert!(Socket::bind(&path).is_err());
        assert_eq!(fs::read_to_string(&path).expect("still there"), "text");
    }

    #[test]
    fn unreachable_paths_are_rejected() {
        let directory = tempfile::tempdir().expect("a directory");
        let directory = directory.path();
        let with_length =
            |bytes: usize| directory.join("s".repeat(bytes - directory.as_os_str().len() - 1));
        let longest = Socket::bind(&with_length(PATH_BYTES_MAX)).expect("it fits");
        connect(longest.path(), PROBE_TIMEOUT).expect("it is reachable");
        Socket::check(longest.path()).expect("a running agent is no error");
        for (path, problem) in [
            (with_length(PATH_BYTES_MAX + 1), "choose a shorter one"),
            (with_length(PATH_BYTES_MAX - 2).join("s"), "its directory"),
            (directory.join("missing/s"), "No such file"),
            (directory.to_owned(), "not a socket"),
        ] {
            for outcome in [Socket::check(&path), Socket::bind(&path).map(drop)] {
                let error = outcome.expect_err(problem).to_string();
                assert!(error.contains(problem), "{error}");
            }
        }
    }

    #[test]
    fn successor_keeps_its_file() {
        let temporary = tempfile::tempdir().expect("a directory");
        let path = temporary.path().join("agent.sock");
        let first = Socket::bind(&path).expect("a socket");
        fs::remove_file(&path).expect("cleanup");
        let second = Socket::bind(&path).expect("a socket");
        assert!(!first.is_linked());
        drop(first);
        assert!(second.is_linked());
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn full_backlog_does_not_block() {
        let temporary = tempfile::tempdir().expect("a directory");
        let path = temporary.path().join("agent.sock");
        let stopped = Socket::bind(&path).expect("a socket");
        let backlog = socket::Backlog::new(0).expect("in range");
        socket::listen(&stopped.listener, backlog).expect("a smaller backlog");
        let error = (0..10).find_map(|_| connect(&path, PROBE_TIMEOUT).err());
        assert_eq!(error.map(|error| error.kind()), Some(ErrorKind::WouldBlock));
        let error = check_stale(&path).expect_err("it is only stopped");
        assert_eq!(error.to_string(), "another process is listening on it");
    }
}
