//! In-memory connections, for deterministic tests of the [`Tcp`](foca_runtime::tcp::Tcp) transport.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use foca_runtime::tcp::{Network, Stream};

/// An in-memory TCP network. Written data arrives at once, but connection attempts complete only in
/// [`deliver`](Self::deliver).
#[derive(Clone, Debug, Default)]
pub struct Streams(Rc<RefCell<State>>);

#[derive(Debug, Default)]
struct State {
    hosts: BTreeMap<SocketAddr, Rc<RefCell<Host>>>,
    dials: Vec<(Rc<RefCell<Pipe>>, SocketAddr, SocketAddr)>,
}

/// The listener and injected faults of one address.
#[derive(Debug, Default)]
pub struct Host {
    /// How many of the next dials to this host are lost.
    pub dials_lost: usize,
    /// The error with which dials to this host fail when they are delivered.
    pub dial_error: Option<io::ErrorKind>,
    /// How many bytes a new connection to this host buffers. `None` is unlimited.
    pub window: Option<usize>,
    /// The number of open streams at which accepts and dials fail with `EMFILE`.
    pub files_max: Option<usize>,
    /// The number of open streams.
    pub files: usize,
    /// The number of reads on this host's streams.
    pub reads: usize,
    backlog: VecDeque<(Rc<RefCell<Pipe>>, SocketAddr)>,
    acceptor: Option<Waker>,
}

impl Host {
    fn check_files(&self) -> io::Result<()> {
        const EMFILE: i32 = if cfg!(unix) { 24 } else { 10_024 };
        if self.files_max.is_some_and(|max| self.files >= max) {
            Err(io::Error::from_raw_os_error(EMFILE))
        } else {
            Ok(())
        }
    }
}

/// A connection, which carries bytes from the dialler to the acceptor.
#[derive(Debug, Default)]
struct Pipe {
    is_connected: bool,
    is_closed: bool,
    dial_error: Option<io::ErrorKind>,
    bytes: VecDeque<u8>,
    /// What the acceptor wrote. `None` if the test expects it to write nothing.
    response: Option<Vec<u8>>,
    window: Option<usize>,
    dialler: Option<Waker>,
    acceptor: Option<Waker>,
}

impl Pipe {
    fn close(&mut self) {
        self.is_closed = true;
        wake(&mut self.dialler);
        wake(&mut self.acceptor);
    }
}

fn wake(waker: &mut Option<Waker>) {
    if let Some(waker) = waker.take() {
        waker.wake();
    }
}

fn wait<T>(waker: &mut Option<Waker>, cx: &Context<'_>) -> Poll<T> {
    *waker = Some(cx.waker().clone());
    Poll::Pending
}

impl Streams {
    /// Listens at `addr` until the result is dropped.
    #[must_use]
    pub fn listen(&self, addr: SocketAddr) -> MemoryNetwork {
        let host = Rc::default();
        self.0.borrow_mut().hosts.insert(addr, Rc::clone(&host));
        MemoryNetwork {
            streams: self.clone(),
            addr,
            host,
        }
    }

    /// Reads or changes the host at `addr`.
    ///
    /// # Panics
    ///
    /// Panics if nothing listens there.
    pub fn host<R>(&self, addr: SocketAddr, access: impl FnOnce(&mut Host) -> R) -> R {
        access(&mut self.0.borrow().hosts[&addr].borrow_mut())
    }

    /// Completes, refuses or loses the dials that were started since the last call.
    pub fn deliver(&self) {
        let state = &mut *self.0.borrow_mut();
        for (shared, from, to) in state.dials.drain(..) {
            let mut pipe = shared.borrow_mut();
            let Some(mut host) = state.hosts.get(&to).map(|host| host.borrow_mut()) else {
                pipe.close();
                continue;
            };
            if host.dial_error.is_some() {
                pipe.dial_error = host.dial_error;
                pipe.close();
                continue;
            }
            if host.dials_lost > 0 {
                host.dials_lost -= 1;
                continue;
            }
            pipe.is_connected = true;
            pipe.window = host.window;
            host.backlog.push_back((Rc::clone(&shared), from));
            wake(&mut pipe.dialler);
            wake(&mut host.acceptor);
        }
    }
}

/// A listener of [`Streams`].
#[derive(Debug)]
pub struct MemoryNetwork {
    streams: Streams,
    addr: SocketAddr,
    host: Rc<RefCell<Host>>,
}

impl MemoryNetwork {
    /// Returns the source address of dialled connections. As in TCP, it is not the listener's.
    #[must_use]
    pub const fn source(&self) -> SocketAddr {
        SocketAddr::new(self.addr.ip(), !self.addr.port())
    }

    fn stream(&self, pipe: Rc<RefCell<Pipe>>, is_dialler: bool) -> MemoryStream {
        self.host.borrow_mut().files += 1;
        MemoryStream {
            pipe,
            host: Rc::clone(&self.host),
            is_dialler,
        }
    }
}

impl Network for MemoryNetwork {
    type Stream = MemoryStream;

    fn local_addr(&self) -> SocketAddr {
        self.addr
    }

    fn poll_accept(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<(MemoryStream, SocketAddr)>> {
        let mut host = self.host.borrow_mut();
        // Like Linux, this fails even if no connection is waiting.
        host.check_files()?;
        let Some((pipe, from)) = host.backlog.pop_front() else {
            return wait(&mut host.acceptor, cx);
        };
        drop(host);
        Poll::Ready(Ok((self.stream(pipe, false), from)))
    }

    fn dial(&mut self, to: SocketAddr) -> io::Result<MemoryStream> {
        self.host.borrow().check_files()?;
        let pipe = Rc::default();
        let dial = (Rc::clone(&pipe), self.source(), to);
        self.streams.0.borrow_mut().dials.push(dial);
        Ok(self.stream(pipe, true))
    }
}

impl Drop for MemoryNetwork {
    fn drop(&mut self) {
        self.streams.0.borrow_mut().hosts.remove(&self.addr);
        for (pipe, _) in self.host.borrow_mut().backlog.drain(..) {
            pipe.borrow_mut().close();
        }
    }
}

/// One end of a connection of [`Streams`].
#[derive(Debug)]
pub struct MemoryStream {
    pipe: Rc<RefCell<Pipe>>,
    host: Rc<RefCell<Host>>,
    is_dialler: bool,
}

impl MemoryStream {
    /// Returns whether the other end has closed or refused the connection.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        self.pipe.borrow().is_closed
    }

    /// Returns what the acceptor has written since the last call. Before the first call, such a
    /// write panics.
    #[must_use]
    pub fn take_response(&self) -> Vec<u8> {
        let response = self.pipe.borrow_mut().response.replace(Vec::new());
        response.unwrap_or_default()
    }

    /// Delivers bytes without waking the reader, as if its executor had not noticed them yet.
    pub fn write_unnoticed(&self, bytes: &[u8]) {
        self.pipe.borrow_mut().bytes.extend(bytes);
    }
}

impl Stream for MemoryStream {
    fn poll_connect(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut pipe = self.pipe.borrow_mut();
        match (pipe.is_connected, pipe.is_closed) {
            (true, _) => Poll::Ready(Ok(())),
            (false, true) => {
                let kind = pipe.dial_error.unwrap_or(io::ErrorKind::ConnectionRefused);
                Poll::Ready(Err(kind.into()))
            }
            (false, false) => wait(&mut pipe.dialler, cx),
        }
    }

    fn poll_read(&mut self, cx: &mut Context<'_>, buf: &mut [u8]) -> Poll<io::Result<usize>> {
        self.host.borrow_mut().reads += 1;
        let mut pipe = self.pipe.borrow_mut();
        if !self.is_dialler && !pipe.bytes.is_empty() {
            wake(&mut pipe.dialler);
            return Poll::Ready(io::Read::read(&mut pipe.bytes, buf));
        }
        match (pipe.is_closed, self.is_dialler) {
            (true, _) => Poll::Ready(Ok(0)),
            (false, true) => wait(&mut pipe.dialler, cx),
            (false, false) => wait(&mut pipe.acceptor, cx),
        }
    }

    fn poll_write(&mut self, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let mut pipe = self.pipe.borrow_mut();
        if !self.is_dialler {
            let response = pipe.response.as_mut();
            let response = response.expect("a write to an accepted connection");
            return Poll::Ready(io::Write::write(response, buf));
        }
        if pipe.is_closed {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        let room = pipe.window.unwrap_or(usize::MAX) - pipe.bytes.len();
        if room == 0 {
            return wait(&mut pipe.dialler, cx);
        }
        let len = buf.len().min(room);
        pipe.bytes.extend(&buf[..len]);
        wake(&mut pipe.acceptor);
        Poll::Ready(Ok(len))
    }
}

impl Drop for MemoryStream {
    fn drop(&mut self) {
        self.host.borrow_mut().files -= 1;
        self.pipe.borrow_mut().close();
    }
}
