// SPDX-License-Identifier: CC0-1.0
//! The transport. It sends on connections that it dialled, and reads from those that it accepted.

use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use foca_runtime_tokio::io::{Instant, Transport, WriteMetrics};
use foca_runtime_tokio::metrics::MetricKind;
use quinn::{ClientConfig, Connection, Endpoint, TokioRuntime};
use tokio::sync::mpsc::{self, Receiver, Sender};

use crate::PublicKey;
use crate::tls::{PrivateKey, peer_key};

/// What fits into QUIC's minimum packet size of 1,200 bytes, after its header and tag.
const DATAGRAM_BYTES_MAX: usize = 1_150;
/// Datagrams queued for each peer, and for the node. The node counts overflow in `sends_dropped`.
const QUEUED_MAX: usize = 32;
/// Incoming connections are refused while this many are open.
const CONNECTIONS_MAX: usize = 1_024;
const DIAL_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a graceful leave waits after the last send. quinn does not report when a datagram has
/// been written, and closing a connection discards those that have not.
const LINGER: Duration = Duration::from_millis(500);

/// The trusted keys, each with the address at which to dial it.
pub type Directory = BTreeMap<PublicKey, SocketAddr>;

/// A [`Transport`] over QUIC datagrams.
pub struct Quic {
    endpoint: Endpoint,
    outboxes: BTreeMap<PublicKey, Sender<Vec<u8>>>,
    inbox: Receiver<(Vec<u8>, PublicKey)>,
    linger_until: Option<Instant>,
    rejected: Arc<AtomicU64>,
}

impl Quic {
    /// Listens on `socket`, and admits only `peers`. Call it inside a tokio runtime.
    pub fn new(socket: UdpSocket, key: PrivateKey, peers: Directory) -> io::Result<Self> {
        let server = key.server_config(peers.keys().copied().collect())?;
        let runtime = Arc::new(TokioRuntime);
        let endpoint = Endpoint::new(key.endpoint_config(), Some(server), socket, runtime)?;
        let mut outboxes = BTreeMap::new();
        for (peer, addr) in peers {
            let (outbox, queue) = mpsc::channel(QUEUED_MAX);
            let config = key.client_config(peer)?;
            tokio::spawn(send(endpoint.clone(), config, addr, queue));
            outboxes.insert(peer, outbox);
        }
        let (received, inbox) = mpsc::channel(QUEUED_MAX);
        let rejected = Arc::default();
        tokio::spawn(accept(endpoint.clone(), received, Arc::clone(&rejected)));
        Ok(Self {
            endpoint,
            outboxes,
            inbox,
            linger_until: None,
            rejected,
        })
    }
}

impl Transport for Quic {
    type Addr = PublicKey;

    fn poll_recv(
        &mut self,
        cx: &mut Context<'_>,
        _: Instant,
        buf: &mut [u8],
    ) -> Poll<io::Result<(usize, PublicKey)>> {
        let (datagram, from) = ready!(self.inbox.poll_recv(cx)).ok_or(io::ErrorKind::BrokenPipe)?;
        buf[..datagram.len()].copy_from_slice(&datagram);
        Poll::Ready(Ok((datagram.len(), from)))
    }

    fn poll_send(
        &mut self,
        _: &mut Context<'_>,
        now: Instant,
        datagram: &[u8],
        to: PublicKey,
    ) -> Poll<io::Result<()>> {
        let outbox = self
            .outboxes
            .get(&to)
            .ok_or(io::ErrorKind::HostUnreachable)?;
        outbox
            .try_send(datagram.to_vec())
            .or(Err(io::ErrorKind::WouldBlock))?;
        self.linger_until = Some(now + LINGER);
        Poll::Ready(Ok(()))
    }

    fn deadline(&self) -> Option<Instant> {
        self.linger_until
    }

    fn handle_deadline(&mut self, _: &mut Context<'_>, _: Instant) {
        self.linger_until = None;
    }

    fn is_flushed(&self) -> bool {
        self.linger_until.is_none()
    }

    fn datagram_bytes_max(&self) -> Option<usize> {
        Some(DATAGRAM_BYTES_MAX)
    }

    fn is_authenticated(&self) -> bool {
        true
    }

    fn is_encrypted(&self) -> bool {
        true
    }

    fn metrics(&self) -> Option<WriteMetrics> {
        let rejected = Arc::clone(&self.rejected);
        Some(Arc::new(move |writer| {
            let name = "foca_transport_connections_rejected_total";
            writer.describe(
                name,
                MetricKind::Counter,
                "Refused connections and failed handshakes.",
            );
            writer.sample(name, &[], rejected.load(Relaxed));
        }))
    }
}

impl Drop for Quic {
    fn drop(&mut self) {
        self.endpoint.close(0u8.into(), b"");
    }
}

/// Sends the datagrams for one peer, and dials it whenever there is no open connection.
async fn send(
    endpoint: Endpoint,
    config: ClientConfig,
    addr: SocketAddr,
    mut queue: Receiver<Vec<u8>>,
) {
    let dial = async || {
        let connecting = endpoint.connect_with(config.clone(), addr, "foca").ok()?;
        tokio::time::timeout(DIAL_TIMEOUT, connecting)
            .await
            .ok()?
            .ok()
    };
    let mut connection: Option<Connection> = None;
    while let Some(datagram) = queue.recv().await {
        if connection
            .as_ref()
            .is_none_or(|open| open.close_reason().is_some())
        {
            connection = dial().await;
        }
        match &connection {
            // A failure is packet loss, which the protocol tolerates.
            Some(open) => _ = open.send_datagram(datagram.into()),
            // Whatever waited for the failed dial is stale.
            None => while queue.try_recv().is_ok() {},
        }
    }
}

/// Accepts connections, and forwards each datagram with the key that its handshake proved.
async fn accept(endpoint: Endpoint, inbox: Sender<(Vec<u8>, PublicKey)>, rejected: Arc<AtomicU64>) {
    while let Some(incoming) = endpoint.accept().await {
        if endpoint.open_connections() >= CONNECTIONS_MAX {
            rejected.fetch_add(1, Relaxed);
            incoming.refuse();
            continue;
        }
        let handshake = incoming.into_future();
        let inbox = inbox.clone();
        let rejected = Arc::clone(&rejected);
        tokio::spawn(async move {
            let Ok(connection) = handshake.await else {
                rejected.fetch_add(1, Relaxed);
                return None;
            };
            let from = peer_key(&connection)?;
            while let Ok(datagram) = connection.read_datagram().await {
                inbox.send((datagram.into(), from)).await.ok()?;
            }
            Some(())
        });
    }
}
