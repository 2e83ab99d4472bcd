// SPDX-License-Identifier: CC0-1.0
//! The transport. It sends on connections that it dialled, and reads from those that it accepted.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use foca_runtime_tokio::io::{Instant, Transport};
use quinn::{ClientConfig, Connection, Endpoint, TokioRuntime};
use tokio::sync::mpsc::{self, Receiver, Sender};
use tokio::time::timeout;

use crate::tls::SERVER_NAME;
use crate::{Certificate, Credentials, Directory, PublicKey, Result};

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

/// A [`Transport`] over QUIC datagrams.
pub struct Quic {
    /// The endpoint, whose `stats` count accepted and refused connections.
    pub endpoint: Endpoint,
    outboxes: BTreeMap<PublicKey, Sender<Vec<u8>>>,
    inbox: Receiver<(Vec<u8>, PublicKey)>,
    linger_until: Option<Instant>,
}

impl Quic {
    /// Listens on `socket`, and admits only `peers`. Call it inside a tokio runtime.
    pub fn new(socket: UdpSocket, own: &Credentials, peers: Directory) -> Result<Self> {
        let server = Some(own.server_config(&peers)?);
        let runtime = Arc::new(TokioRuntime);
        let endpoint = Endpoint::new(own.endpoint_config(), server, socket, runtime)?;
        let mut outboxes = BTreeMap::new();
        for (peer, addr) in &peers {
            let (outbox, queue) = mpsc::channel(QUEUED_MAX);
            let config = own.client_config(peer)?;
            tokio::spawn(send(endpoint.clone(), config, *addr, queue));
            outboxes.insert(PublicKey::from_certificate(peer)?, outbox);
        }
        let (received, inbox) = mpsc::channel(QUEUED_MAX);
        tokio::spawn(accept(endpoint.clone(), Arc::new(peers), received));
        Ok(Self {
            endpoint,
            outboxes,
            inbox,
            linger_until: None,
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
        let (datagram, from) = ready!(self.inbox.poll_recv(cx)).ok_or(ErrorKind::BrokenPipe)?;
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
        let outbox = self.outboxes.get(&to).ok_or(ErrorKind::HostUnreachable)?;
        let queued = outbox.try_send(datagram.to_vec());
        queued.or(Err(ErrorKind::WouldBlock))?;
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
}

impl Drop for Quic {
    fn drop(&mut self) {
        self.endpoint.close(0u8.into(), b"");
    }
}

/// Sends the datagrams for one peer, and dials it whenever there is no open connection.
async fn send(endpoint: Endpoint, tls: ClientConfig, to: SocketAddr, mut queue: Receiver<Vec<u8>>) {
    let dial = async || {
        let connecting = endpoint.connect_with(tls.clone(), to, SERVER_NAME).ok()?;
        timeout(DIAL_TIMEOUT, connecting).await.ok()?.ok()
    };
    let mut connection: Option<Connection> = None;
    while let Some(datagram) = queue.recv().await {
        connection = match connection {
            Some(open) if open.close_reason().is_none() => Some(open),
            _ => dial().await,
        };
        match &connection {
            // A failure is packet loss, which the protocol tolerates.
            Some(open) => _ = open.send_datagram(datagram.into()),
            // Whatever waited for the failed dial is stale.
            None => while queue.try_recv().is_ok() {},
        }
    }
}

/// Accepts connections, and forwards each datagram with the key that its handshake proved.
async fn accept(endpoint: Endpoint, peers: Arc<Directory>, inbox: Sender<(Vec<u8>, PublicKey)>) {
    while let Some(incoming) = endpoint.accept().await {
        if endpoint.open_connections() >= CONNECTIONS_MAX {
            incoming.refuse();
            continue;
        }
        let handshake = incoming.into_future();
        let peers = Arc::clone(&peers);
        let inbox = inbox.clone();
        tokio::spawn(async move {
            let connection = handshake.await.ok()?;
            let chain: Box<Vec<Certificate>> = connection.peer_identity()?.downcast().ok()?;
            // TLS also admits certificates that a trusted member has signed for other keys.
            let (peer, _) = peers.iter().find(|(peer, _)| chain.first() == Some(peer))?;
            let from = PublicKey::from_certificate(peer).ok()?;
            while let Ok(datagram) = connection.read_datagram().await {
                inbox.send((datagram.into(), from)).await.ok()?;
            }
            Some(())
        });
    }
}
