//! Connecting to a control socket.

use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use nix::sys::socket::{self, AddressFamily, SockFlag, SockType, UnixAddr};

/// Maximum length of a Unix socket path: the size of `sun_path` minus the terminating NUL.
pub const PATH_BYTES_MAX: usize = if cfg!(target_os = "linux") { 107 } else { 103 };

/// Connects to a Unix socket. `timeout` also becomes the write timeout of the stream.
///
/// If the listening process is stopped and its backlog is full, this returns
/// [`io::ErrorKind::WouldBlock`], whereas [`UnixStream::connect`] would block forever.
pub fn connect(path: &Path, timeout: Duration) -> io::Result<UnixStream> {
    check_length(path)?;
    let fd = socket::socket(
        AddressFamily::Unix,
        SockType::Stream,
        SockFlag::empty(),
        None,
    )?;
    let stream = UnixStream::from(fd);
    stream.set_write_timeout(Some(timeout))?;
    socket::connect(stream.as_raw_fd(), &UnixAddr::new(path)?)?;
    Ok(stream)
}

/// Fails if `path` is too long for a Unix socket.
pub fn check_length(path: &Path) -> io::Result<()> {
    match path.as_os_str().len() {
        ..=PATH_BYTES_MAX => Ok(()),
        length => Err(io::Error::other(format!(
            "the path has {length} bytes, but a Unix socket allows {PATH_BYTES_MAX}; \
             choose a shorter one"
        ))),
    }
}
