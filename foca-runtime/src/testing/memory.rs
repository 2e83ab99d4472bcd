//! An in-memory [`Transport`] for any address type, and an identity that is addressed by key.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};
use std::{fmt, io};

use foca_core::{Identity, Instant};
use serde::{Deserialize, Serialize};

use crate::Address;
use crate::io::transport::Transport;
use crate::notify::lock;

/// Maximum number of datagrams that wait for one receiver. Senders count the excess in
/// `sends_dropped`.
pub const INBOX_MAX: usize = 64;

/// A 32-byte address, such as a public key. It is displayed in hex.
#[derive(Clone, Copy, Debug, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
pub struct Key(pub [u8; 32]);

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl Address for Key {
    type Endpoint = Self;

    fn to_endpoint(&self) -> Self {
        *self
    }
}

/// An identity whose address is a [`Key`].
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct KeyedId {
    key: Key,
    generation: u64,
}

impl KeyedId {
    /// Creates an identity.
    #[must_use]
    pub const fn new(key: Key, generation: u64) -> Self {
        Self { key, generation }
    }
}

impl Identity for KeyedId {
    type Addr = Key;

    fn addr(&self) -> &Key {
        &self.key
    }

    fn generation(&self) -> u64 {
        self.generation
    }

    fn placeholder(key: &Key) -> Self {
        Self::new(*key, 0)
    }
}

#[derive(Debug)]
struct Inbox<A> {
    datagrams: VecDeque<(Vec<u8>, A)>,
    reader: Option<Waker>,
}

/// A network without loss or delay. Clones share it.
#[derive(Clone, Debug)]
pub struct Network<A>(Arc<Mutex<BTreeMap<A, Inbox<A>>>>);

impl<A> Default for Network<A> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<A: Clone + Ord> Network<A> {
    /// Creates a transport that receives at `addr` until it is dropped.
    ///
    /// # Errors
    ///
    /// Fails with `AddrInUse` if the address is taken.
    pub fn bind(&self, addr: A) -> io::Result<MemoryTransport<A>> {
        let mut inboxes = lock(&self.0);
        if inboxes.contains_key(&addr) {
            return Err(io::ErrorKind::AddrInUse.into());
        }
        let inbox = Inbox {
            datagrams: VecDeque::new(),
            reader: None,
        };
        inboxes.insert(addr.clone(), inbox);
        Ok(MemoryTransport {
            network: self.clone(),
            addr,
            refused: VecDeque::new(),
        })
    }

    /// Delivers a datagram.
    ///
    /// # Errors
    ///
    /// Fails with `ConnectionRefused` if `to` is not bound, and `WouldBlock` if its inbox is full.
    pub fn send(&self, datagram: &[u8], from: A, to: &A) -> io::Result<()> {
        let mut inboxes = lock(&self.0);
        let inbox = inboxes
            .get_mut(to)
            .ok_or(io::ErrorKind::ConnectionRefused)?;
        if inbox.datagrams.len() == INBOX_MAX {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        inbox.datagrams.push_back((datagram.to_vec(), from));
        let reader = inbox.reader.take();
        drop(inboxes);
        if let Some(reader) = reader {
            reader.wake();
        }
        Ok(())
    }
}

/// One address on a [`Network`]. It reports sources as authenticated, and traffic as encrypted.
#[derive(Debug)]
pub struct MemoryTransport<A: Ord> {
    network: Network<A>,
    addr: A,
    refused: VecDeque<(Vec<u8>, A)>,
}

impl<A: Ord> MemoryTransport<A> {
    /// Returns the bound address.
    pub const fn addr(&self) -> &A {
        &self.addr
    }
}

impl<A: Clone + Ord> Transport for MemoryTransport<A> {
    type Addr = A;

    fn poll_recv(
        &mut self,
        cx: &mut Context<'_>,
        _: Instant,
        buf: &mut [u8],
    ) -> Poll<io::Result<(usize, A)>> {
        let mut inboxes = lock(&self.network.0);
        let inbox = inboxes
            .get_mut(&self.addr)
            .ok_or(io::ErrorKind::NotConnected)?;
        inbox.reader = Some(cx.waker().clone());
        pop_into(&mut inbox.datagrams, buf).map(Ok)
    }

    fn poll_send(
        &mut self,
        _: &mut Context<'_>,
        _: Instant,
        datagram: &[u8],
        to: A,
    ) -> Poll<io::Result<()>> {
        match self.network.send(datagram, self.addr.clone(), &to) {
            Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => {
                self.refused.push_back((datagram.to_vec(), to));
                Poll::Ready(Ok(()))
            }
            result => Poll::Ready(result),
        }
    }

    /// Returns the next datagram whose destination was not bound. It registers no waker, because
    /// the driver calls this after sending.
    fn poll_refused(
        &mut self,
        _: &mut Context<'_>,
        _: Instant,
        quoted: &mut [u8],
    ) -> Poll<(usize, A)> {
        pop_into(&mut self.refused, quoted)
    }

    fn is_authenticated(&self) -> bool {
        true
    }

    fn is_encrypted(&self) -> bool {
        true
    }
}

impl<A: Ord> Drop for MemoryTransport<A> {
    fn drop(&mut self) {
        // The inbox holds a waker, which is foreign code, so it is dropped outside the lock.
        let inbox = lock(&self.network.0).remove(&self.addr);
        drop(inbox);
    }
}

fn pop_into<A>(queue: &mut VecDeque<(Vec<u8>, A)>, buf: &mut [u8]) -> Poll<(usize, A)> {
    let Some((datagram, addr)) = queue.pop_front() else {
        return Poll::Pending;
    };
    let len = datagram.len().min(buf.len());
    buf[..len].copy_from_slice(&datagram[..len]);
    Poll::Ready((len, addr))
}
