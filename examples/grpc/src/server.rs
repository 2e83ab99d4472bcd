// SPDX-License-Identifier: CC0-1.0
//! A server, and the handover of buckets.
//!
//! The ring names a bucket's *owner*, but views differ during a move. So only the bucket's
//! *primary* serves it, and an owner becomes the primary only after all other servers have stopped.

use std::collections::HashMap;
use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::time::Duration;

use foca_runtime_tokio::{Handle, MemberView, View};
use tokio::sync::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep};
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use crate::cluster::{BUCKETS, bucket_of, endpoint, grpc_addr, is_serving, owner, ring, servers};
use crate::proto::kv_client::KvClient;
use crate::proto::kv_server::Kv;
use crate::proto::{Bucket, Command, FetchRequest, ReleaseRequest, Reply};

const REPORT_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Default)]
struct Slot {
    /// Outlives a handover until the new primary confirms it, because the response may be lost.
    copy: Bucket,
    is_primary: bool,
    /// The servers that were asked for their copies before this one became the primary.
    asked: Vec<String>,
}

impl Slot {
    /// Returns whether this server is the primary for a member that knows of `servers`. A bucket
    /// that was started empty may have data on a server that was unknown then.
    fn is_primary_among(&self, servers: &[String]) -> bool {
        let was_asked = |server| self.asked.contains(server);
        self.is_primary && (self.copy.version > 0 || servers.iter().all(was_asked))
    }
}

/// The buckets of one server.
pub struct Server {
    node: Handle,
    slots: Vec<Mutex<Slot>>,
    channels: Mutex<HashMap<SocketAddr, Channel>>,
}

impl Server {
    /// Creates a server without any bucket.
    pub fn new(node: Handle) -> Self {
        Self {
            node,
            slots: (0..BUCKETS).map(|_| Mutex::default()).collect(),
            channels: Mutex::default(),
        }
    }

    /// Moves buckets to their owners. Returns once this server is drained and has none left.
    pub async fn rebalance(&self) -> crate::Result<()> {
        loop {
            let view = self.node.view();
            let before = (servers(&view), ring(&view));
            let has_changed = |view: &View| (servers(view), ring(view)) != before;
            // Starting over also cancels requests to a server that has failed.
            tokio::select! {
                () = self.follow_ring(&view) => return Ok(()),
                changed = self.node.wait_until(has_changed) => changed?,
            };
            self.channels.lock().await.clear();
        }
    }

    async fn follow_ring(&self, view: &View) {
        let mut last_report = Instant::now();
        loop {
            let mut error = None;
            for bucket in 0..BUCKETS {
                error = self.move_bucket(view, bucket).await.err().or(error);
            }
            match error {
                None if !view.me().is_some_and(is_serving) => return,
                Some(error) if last_report.elapsed() > REPORT_INTERVAL => {
                    // `eprintln!` would panic if the log pipe is closed.
                    let _ = writeln!(io::stderr(), "cannot move a bucket: {}", error.message());
                    last_report = Instant::now();
                }
                _ => sleep(Duration::from_millis(100)).await,
            }
        }
    }

    async fn move_bucket(&self, view: &View, bucket: u32) -> Result<(), Status> {
        match owner(view, bucket) {
            Some(owner) if owner.is_me => self.acquire(view, bucket).await,
            Some(owner) => self.hand_over(&owner, bucket).await,
            // All servers are drained, so the data ends with them.
            None if !view.iter().any(is_serving) => Ok(()),
            // With `retain_departed`, a failed server keeps its place in the ring.
            None if self.slot(bucket).await?.copy.version == 0 => Ok(()),
            None => Err(Status::unavailable("its owner has departed")),
        }
    }

    /// Fetches a bucket from its previous primary, or starts it empty if no server has a copy.
    async fn acquire(&self, view: &View, bucket: u32) -> Result<(), Status> {
        // Requests for the bucket wait for this lock.
        let mut slot = self.slot(bucket).await?;
        let servers = servers(view);
        if slot.is_primary_among(&servers) {
            return Ok(());
        }

        slot.is_primary = false;
        let owner = self.node.identity().to_string();
        let request = FetchRequest {
            bucket,
            servers,
            owner,
        };

        // Views can skip steps, so an earlier ring would not reliably name the previous primary.
        let peers: Vec<_> = view
            .iter()
            .filter(|m| !m.is_me)
            .filter_map(grpc_addr)
            .collect();
        for addr in peers {
            let copy = self.peer(addr).await.fetch(request.clone()).await?;
            if copy.get_ref().version > slot.copy.version {
                slot.copy = copy.into_inner();
            }
        }

        slot.is_primary = true;
        slot.asked = request.servers;
        Ok(())
    }

    /// Deletes this server's copy of a bucket, or fails if the owner has yet to fetch it.
    async fn hand_over(&self, owner: &MemberView, bucket: u32) -> Result<(), Status> {
        let slot = self.slot(bucket).await?;
        let version = slot.copy.version;
        if let Some(addr) = grpc_addr(owner)
            && (slot.is_primary || version > 0)
        {
            // The owner's fetch needs the lock.
            drop(slot);
            let request = ReleaseRequest { bucket, version };
            self.peer(addr).await.release(request).await?;
            *self.slot(bucket).await? = Slot::default();
        }
        Ok(())
    }

    async fn slot(&self, bucket: u32) -> Result<MutexGuard<'_, Slot>, Status> {
        match self.slots.get(bucket as usize) {
            Some(slot) => Ok(slot.lock().await),
            None => Err(Status::invalid_argument("no such bucket")),
        }
    }

    async fn peer(&self, addr: SocketAddr) -> KvClient<Channel> {
        let mut channels = self.channels.lock().await;
        let connect = || endpoint(addr).connect_lazy();
        let channel = channels.entry(addr).or_insert_with(connect);
        // A bucket travels in one message.
        KvClient::new(channel.clone()).max_decoding_message_size(usize::MAX)
    }
}

#[tonic::async_trait]
impl Kv for Server {
    async fn execute(&self, request: Request<Command>) -> Result<Response<Reply>, Status> {
        let mut command = request.into_inner();
        let bucket = bucket_of(&command.key);
        let mut slot = self.slot(bucket).await?;
        let view = self.node.view();
        if slot.is_primary_among(&command.servers) && slot.is_primary_among(&servers(&view)) {
            if let Some(value) = command.value {
                slot.copy.entries.insert(command.key.clone(), value);
                slot.copy.version += 1;
            }
            let value = slot.copy.entries.get(&command.key).cloned();
            let primary = self.node.identity().to_string();
            return Ok(Response::new(Reply { value, primary }));
        }
        drop(slot);

        // A second hop could form a loop while views differ.
        let next = owner(&view, bucket).filter(|m| !m.is_me && !command.is_forwarded);
        let Some(addr) = next.as_ref().and_then(grpc_addr) else {
            return Err(Status::unavailable("the bucket is moving"));
        };
        command.is_forwarded = true;
        self.peer(addr).await.execute(command).await
    }

    async fn fetch(&self, request: Request<FetchRequest>) -> Result<Response<Bucket>, Status> {
        let request = request.into_inner();
        // Otherwise the sender may not be the owner, or may not know the primary.
        let view = self.node.view();
        let owner = owner(&view, request.bucket).map(|owner| owner.id.to_string());
        if request.servers != servers(&view) || owner != Some(request.owner) {
            return Err(Status::unavailable("the views differ"));
        }
        let mut slot = self.slot(request.bucket).await?;
        slot.is_primary = false;
        Ok(Response::new(slot.copy.clone()))
    }

    async fn release(&self, request: Request<ReleaseRequest>) -> Result<Response<()>, Status> {
        let request = request.into_inner();
        let mut slot = self.slot(request.bucket).await?;
        // After a partition, the sender's copy may have more writes. Then fetch it.
        slot.is_primary &= slot.copy.version >= request.version;
        if slot.is_primary {
            Ok(Response::new(()))
        } else {
            Err(Status::unavailable("the owner has not fetched the bucket"))
        }
    }
}
