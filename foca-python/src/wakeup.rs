//! Wakes event loops.

use std::io::{self, Read as _, Write as _};
use std::os::fd::{AsRawFd as _, RawFd};
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::task::{Wake, Waker};

/// A file descriptor that becomes readable when the waker is called.
///
/// The thread of a member calls the waker. That thread must not call Python: it could wait for the
/// interpreter, and other members would declare this one down meanwhile.
pub(crate) struct Bell {
    ear: UnixStream,
    waker: Waker,
}

struct Rope(UnixStream);

impl Wake for Rope {
    fn wake(self: Arc<Self>) {
        // A full pipe is readable already.
        let _ = (&self.0).write(&[1]);
    }
}

impl Bell {
    pub(crate) fn new() -> io::Result<Self> {
        let (ear, rope) = UnixStream::pair()?;
        ear.set_nonblocking(true)?;
        rope.set_nonblocking(true)?;
        Ok(Self {
            ear,
            waker: Waker::from(Arc::new(Rope(rope))),
        })
    }

    pub(crate) fn fileno(&self) -> RawFd {
        self.ear.as_raw_fd()
    }

    /// Makes the descriptor unreadable, and returns a waker that makes it readable again.
    pub(crate) fn silence(&self) -> Waker {
        let mut rung = [0; 64];
        while (&self.ear)
            .read(&mut rung)
            .is_ok_and(|read| read == rung.len())
        {}
        self.waker.clone()
    }
}
