// SPDX-License-Identifier: CC0-1.0
//! The application's handle to the map, and the map's task.

use std::sync::Arc;

use foca_runtime::Query;
use foca_runtime::error::MetaError;
use futures_util::{StreamExt, stream};
use tokio::sync::{broadcast, mpsc, watch};

use crate::error::Error;
use crate::large::LargeQueries;
use crate::outbox::Outbox;
use crate::protocol::{Protocol, SYNCING};
use crate::pull::{Status, keep_pulling};
use crate::replica::{Replica, Settings};
use crate::store::{Id, Record};
use crate::wire::{decode, encode, hash};

/// Maximum number of queries that wait for the map's task, and that it handles at a time.
const QUERIES_MAX: usize = 4_096;

/// A cloneable handle to this member's replica of a map.
#[derive(Clone)]
pub struct Map {
    protocol: Arc<Protocol>,
    inbox: mpsc::Sender<Query>,
    status: watch::Receiver<Status>,
}

impl Map {
    /// Creates an empty replica and sets the tag `map.NAME`. `name` can have up to 60 bytes.
    ///
    /// Spawn the returned task, which ends when the node stops.
    pub fn start(
        queries: &Arc<LargeQueries>,
        name: &str,
        settings: Settings,
    ) -> Result<(Self, impl Future<Output = ()> + Send + use<>), MetaError> {
        let replica = Replica::new(format!("map.{name}"), settings, Arc::clone(&queries.clock));
        queries.node.set_tag(&replica.name, SYNCING)?;

        let (inbox, mut parts) = mpsc::channel(QUERIES_MAX);
        let (start_push, mut peers) = mpsc::unbounded_channel();
        let (set_status, status) = watch::channel(None);
        let outbox = Outbox::new(start_push);
        let map = Self {
            protocol: Arc::new(Protocol::new(replica, outbox, Arc::clone(queries))),
            inbox,
            status,
        };

        let running = Running(map.clone());
        let task = async move {
            let Running(Self { protocol, .. }) = &running;
            let responses = stream::poll_fn(|cx| parts.poll_recv(cx))
                .for_each_concurrent(QUERIES_MAX, |part| protocol.respond(part));
            let pushes = stream::poll_fn(|cx| peers.poll_recv(cx))
                .for_each_concurrent(None, |peer| protocol.push(peer));
            tokio::select! {
                biased;
                () = keep_pulling(protocol, &set_status) => {}
                () = protocol.replica.keep_expiring() => {}
                () = pushes => {}
                () = responses => {}
            }
        };
        Ok((map, task))
    }

    /// Takes a query if it is for this map, and returns it otherwise. Pass every query of the node
    /// through this, until the node has left.
    pub fn handle(&self, query: Query) -> Option<Query> {
        if query.name != self.protocol.replica.name {
            return Some(query);
        }
        if let Err(error) = self.inbox.try_send(query) {
            let text = "the map's task is not running, or is overloaded";
            error.into_inner().fail(1, text);
        }
        None
    }

    /// Returns the value of a key.
    pub fn get(&self, key: &str) -> Option<Vec<u8>> {
        let horizon = self.protocol.replica.horizon();
        let store = self.protocol.replica.store();
        let record = store.get(key).filter(|record| record.time >= horizon)?;
        record.value.clone()
    }

    /// Returns the keys that start with `prefix`, in order. This locks the map, so list many keys
    /// on a blocking thread, and one listing at a time.
    pub fn keys(&self, prefix: &str) -> Vec<String> {
        let horizon = self.protocol.replica.horizon();
        let store = self.protocol.replica.store();
        (store.ids.range(prefix.to_owned()..))
            .take_while(|(key, _)| key.starts_with(prefix))
            .filter(|(_, id)| id.time >= horizon && store.records[id].value.is_some())
            .map(|(key, _)| key.clone())
            .collect()
    }

    /// Sets the value of a key, and starts to send it to all peers.
    pub fn insert(&self, key: &str, value: impl Into<Vec<u8>>) -> Result<(), Error> {
        self.write(key, Some(value.into()))
    }

    /// Removes a key, and starts to send the removal to all peers.
    pub fn remove(&self, key: &str) -> Result<(), Error> {
        self.write(key, None)
    }

    fn write(&self, key: &str, value: Option<Vec<u8>>) -> Result<(), Error> {
        if self.inbox.is_closed() {
            return Err(Error::Stopped);
        }
        let (id, replaced) = self.protocol.replica.write(key, value)?;
        for peer in self.protocol.peers().into_keys() {
            self.protocol.outbox.add(peer, id, replaced);
        }
        Ok(())
    }

    /// Subscribes to the keys that any member writes or removes, or that expire. A receiver that
    /// falls behind by 4,096 gets `Lagged`, and should read the whole map again. It gets `Closed`
    /// once the node has stopped, or the map's task was dropped.
    pub fn changes(&self) -> broadcast::Receiver<String> {
        match &self.protocol.replica.store().changes {
            Some(changes) => changes.subscribe(),
            None => broadcast::Sender::new(1).subscribe(),
        }
    }

    /// Waits until this member has the entries of its peers. While peers are active but fail its
    /// requests, it keeps waiting and logs why.
    ///
    /// Fails with [`Error::Isolated`] if the node has seeds but finds no peer with this map. The map
    /// works regardless, and catches up when a peer appears.
    pub async fn synced(&self) -> Result<(), Error> {
        let mut status = self.status.clone();
        let result = status.wait_for(Option::is_some).await;
        result.ok().and_then(|it| *it).ok_or(Error::Stopped)?
    }

    /// Waits until every peer has the local writes, or has failed to take them. Call this with a
    /// timeout, after the last write and before leaving.
    ///
    /// Fails with [`Error::Undelivered`] if no peer has taken one of them, also if there is no peer.
    pub async fn flush(&self) -> Result<(), Error> {
        let Protocol {
            replica, outbox, ..
        } = &*self.protocol;
        let deliver = async {
            outbox.flush().await;

            // A peer may have appeared since, or have taken a write whose response was lost.
            let undelivered = replica.store().undelivered.clone();
            for peer in self.protocol.peers().into_keys() {
                for id in &undelivered {
                    outbox.add(peer, *id, *id);
                }
            }
            outbox.flush().await;
        };
        tokio::select! {
            () = deliver => {}
            () = self.inbox.closed() => {}
        }

        if replica.store().undelivered.is_empty() {
            Ok(())
        } else {
            Err(Error::Undelivered)
        }
    }

    /// Encodes all entries and removals. A large map takes long, so call this on a blocking thread.
    pub fn snapshot(&self) -> Vec<u8> {
        // Encoding under the lock would block the map's other users.
        let records: Vec<_> = {
            let start = Id::first_at(self.protocol.replica.horizon());
            let store = self.protocol.replica.store();
            let unexpired = store.records.range(start..);
            unexpired.map(|(_, record)| Arc::clone(record)).collect()
        };

        let mut snapshot = encode(&records.iter().map(Arc::as_ref).collect::<Vec<_>>());
        snapshot.extend(hash(&snapshot).to_le_bytes());
        snapshot
    }

    /// Merges a snapshot of any age. A damaged one changes nothing. Call this on a blocking thread,
    /// before spawning the map's task, so that peers do not sync with a partial replica.
    pub fn restore(&self, snapshot: &[u8]) -> Result<(), Error> {
        let (records, checksum): (Vec<Record>, _) = decode(snapshot)?;
        let content = &snapshot[..snapshot.len() - checksum.len()];
        if checksum != hash(content).to_le_bytes() {
            return Err(Error::Damaged);
        }

        // Values also expire while the process is not running.
        let replica = &self.protocol.replica;
        let horizon = replica.horizon();
        replica.warn_of_expiry(records.iter().filter(|record| record.time < horizon));
        replica.merge(records, "the snapshot")
    }
}

/// Closes [`Map::changes`] when the map's task ends or is dropped.
struct Running(Map);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.protocol.replica.store().changes = None;
    }
}
