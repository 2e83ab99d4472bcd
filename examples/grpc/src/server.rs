// SPDX-License-Identifier: CC0-1.0
//! A server, and the handover of shards.
//!
//! The ring names a shard's *owner*, but views differ during a move. So only the shard's *holder*
//! serves it, and an owner becomes the holder only after all other servers have stopped.

use std::collections::HashMap;
use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::time::Duration;

use foca_runtime_tokio::{Handle, MemberView, View};
use tokio::sync::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep};
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use crate::cluster::{SHARDS, endpoint, grpc_addr, is_serving, owner, ring, servers, shard_of};
use crate::proto::kv_client::KvClient;
use crate::proto::kv_server::Kv;
use crate::proto::{Command, FetchRequest, ReleaseRequest, Reply, Shard};

const REPORT_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Default)]
struct Slot {
    /// Outlives a handover until the new holder confirms it, because the response may be lost.
    copy: Shard,
    is_held: bool,
    /// The servers that were asked for their copies before this one became the holder.
    asked: Vec<String>,
}

impl Slot {
    /// Returns whether this server is the holder for a member that knows of `servers`. A shard that
    /// was started empty may have data on a server that was unknown then.
    fn is_held_among(&self, servers: &[String]) -> bool {
        let was_asked = |server| self.asked.contains(server);
        self.is_held && (self.copy.version > 0 || servers.iter().all(was_asked))
    }
}

/// The shards of one server.
pub struct Server {
    node: Handle,
    slots: Vec<Mutex<Slot>>,
    channels: Mutex<HashMap<SocketAddr, Channel>>,
}

impl Server {
    /// Creates a server that holds no shard.
    pub fn new(node: Handle) -> Self {
        Self {
            node,
            slots: (0..SHARDS).map(|_| Mutex::default()).collect(),
            channels: Mutex::default(),
        }
    }

    /// Moves shards to their owners. Returns once this server is drained and has none left.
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
            for shard in 0..SHARDS {
                error = self.move_shard(view, shard).await.err().or(error);
            }
            match error {
                None if !view.me().is_some_and(is_serving) => return,
                Some(error) if last_report.elapsed() > REPORT_INTERVAL => {
                    // `eprintln!` would panic if the log pipe is closed.
                    let _ = writeln!(io::stderr(), "cannot move a shard: {}", error.message());
                    last_report = Instant::now();
                }
                _ => sleep(Duration::from_millis(100)).await,
            }
        }
    }

    async fn move_shard(&self, view: &View, shard: u32) -> Result<(), Status> {
        match owner(view, shard) {
            Some(owner) if owner.is_me => self.acquire(view, shard).await,
            Some(owner) => self.hand_over(&owner, shard).await,
            // All servers are drained, so the data ends with them.
            None if !view.iter().any(is_serving) => Ok(()),
            // With `retain_departed`, a failed server keeps its place in the ring.
            None if self.slot(shard).await?.copy.version == 0 => Ok(()),
            None => Err(Status::unavailable("its owner has departed")),
        }
    }

    /// Fetches a shard from its previous holder, or starts it empty if no server has a copy.
    async fn acquire(&self, view: &View, shard: u32) -> Result<(), Status> {
        // Requests for the shard wait for this lock.
        let mut slot = self.slot(shard).await?;
        let servers = servers(view);
        if slot.is_held_among(&servers) {
            return Ok(());
        }

        slot.is_held = false;
        let owner = self.node.identity().to_string();
        let request = FetchRequest {
            shard,
            servers,
            owner,
        };

        // Views can skip steps, so an earlier ring would not reliably name the previous holder.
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

        slot.is_held = true;
        slot.asked = request.servers;
        Ok(())
    }

    /// Deletes this server's copy of a shard, or fails if the owner has yet to fetch it.
    async fn hand_over(&self, owner: &MemberView, shard: u32) -> Result<(), Status> {
        let slot = self.slot(shard).await?;
        let version = slot.copy.version;
        if let Some(addr) = grpc_addr(owner)
            && (slot.is_held || version > 0)
        {
            // The owner's fetch needs the lock.
            drop(slot);
            let request = ReleaseRequest { shard, version };
            self.peer(addr).await.release(request).await?;
            *self.slot(shard).await? = Slot::default();
        }
        Ok(())
    }

    async fn slot(&self, shard: u32) -> Result<MutexGuard<'_, Slot>, Status> {
        match self.slots.get(shard as usize) {
            Some(slot) => Ok(slot.lock().await),
            None => Err(Status::invalid_argument("no such shard")),
        }
    }

    async fn peer(&self, addr: SocketAddr) -> KvClient<Channel> {
        let mut channels = self.channels.lock().await;
        let connect = || endpoint(addr).connect_lazy();
        let channel = channels.entry(addr).or_insert_with(connect);
        // A shard travels in one message.
        KvClient::new(channel.clone()).max_decoding_message_size(usize::MAX)
    }
}

#[tonic::async_trait]
impl Kv for Server {
    async fn execute(&self, request: Request<Command>) -> Result<Response<Reply>, Status> {
        let mut command = request.into_inner();
        let shard = shard_of(&command.key);
        let mut slot = self.slot(shard).await?;
        let view = self.node.view();
        if slot.is_held_among(&command.servers) && slot.is_held_among(&servers(&view)) {
            if let Some(value) = command.value {
                slot.copy.entries.insert(command.key.clone(), value);
                slot.copy.version += 1;
            }
            let value = slot.copy.entries.get(&command.key).cloned();
            let holder = self.node.identity().to_string();
            return Ok(Response::new(Reply { value, holder }));
        }
        drop(slot);

        // A second hop could form a loop while views differ.
        let next = owner(&view, shard).filter(|m| !m.is_me && !command.is_forwarded);
        let Some(addr) = next.as_ref().and_then(grpc_addr) else {
            return Err(Status::unavailable("the shard is moving"));
        };
        command.is_forwarded = true;
        self.peer(addr).await.execute(command).await
    }

    async fn fetch(&self, request: Request<FetchRequest>) -> Result<Response<Shard>, Status> {
        let request = request.into_inner();
        // Otherwise the sender may not be the owner, or may not know the holder.
        let view = self.node.view();
        let owner = owner(&view, request.shard).map(|owner| owner.id.to_string());
        if request.servers != servers(&view) || owner != Some(request.owner) {
            return Err(Status::unavailable("the views differ"));
        }
        let mut slot = self.slot(request.shard).await?;
        slot.is_held = false;
        Ok(Response::new(slot.copy.clone()))
    }

    async fn release(&self, request: Request<ReleaseRequest>) -> Result<Response<()>, Status> {
        let request = request.into_inner();
        let mut slot = self.slot(request.shard).await?;
        // After a partition, the sender's copy may have more writes. Then fetch it.
        slot.is_held &= slot.copy.version >= request.version;
        if slot.is_held {
            Ok(Response::new(()))
        } else {
            Err(Status::unavailable("the owner has not fetched the shard"))
        }
    }
}
