// SPDX-License-Identifier: CC0-1.0
//! The fast path: a member sends each of its writes to every peer.

use std::collections::{BTreeMap, BTreeSet};

use foca_runtime::NodeId;
use tokio::sync::{mpsc, watch};

use crate::protocol::Protocol;
use crate::store::{END, Id};

pub(crate) struct Outbox {
    /// The writes that each peer still needs. A peer is listed for as long as its push runs.
    unsent: watch::Sender<BTreeMap<NodeId, BTreeSet<Id>>>,
    /// Tells the map's task to call [`Self::push`] for a peer.
    start_push: mpsc::UnboundedSender<NodeId>,
}

impl Outbox {
    pub(crate) fn new(start_push: mpsc::UnboundedSender<NodeId>) -> Self {
        let unsent = watch::Sender::new(BTreeMap::new());
        Self { unsent, start_push }
    }

    /// Queues a write for a peer, in place of the one that it replaced.
    pub(crate) fn add(&self, peer: NodeId, id: Id, replaced: Id) {
        self.unsent.send_modify(|unsent| {
            let ids = unsent.entry(peer).or_insert_with(|| {
                let _ = self.start_push.send(peer);
                BTreeSet::new()
            });
            ids.remove(&replaced);
            ids.insert(id);
        });
    }

    /// Sends a peer its queued writes. After a failure, it has to pull the rest.
    pub(crate) async fn push(&self, protocol: &Protocol, peer: NodeId) {
        let mut is_done = false;
        while !is_done {
            let mut batch = Vec::new();
            self.unsent.send_modify(|unsent| {
                let ids = unsent.entry(peer).or_default();
                let next;
                (batch, next) = protocol.batch(&protocol.replica.store(), ids.iter().copied());
                *ids = ids.split_off(&next.unwrap_or(END));
            });
            let has_failed = protocol.send(peer, &batch).await.is_err();
            self.unsent.send_modify(|unsent| {
                is_done = has_failed || unsent[&peer].is_empty();
                if is_done {
                    unsent.remove(&peer);
                }
            });
        }
    }

    /// Waits until no push is running.
    pub(crate) async fn flush(&self) {
        let _ = self.unsent.subscribe().wait_for(BTreeMap::is_empty).await;
    }
}
