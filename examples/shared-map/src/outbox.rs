// SPDX-License-Identifier: CC0-1.0
//! The local writes that each peer still needs.

use std::collections::{BTreeMap, BTreeSet};

use foca_runtime::NodeId;
use tokio::sync::{mpsc, watch};

use crate::store::Id;

pub(crate) struct Outbox {
    /// A peer is listed for as long as its push runs.
    unsent: watch::Sender<BTreeMap<NodeId, BTreeSet<Id>>>,
    /// Tells the map's task to start a push.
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

    /// Changes a peer's queue, if it has one.
    pub(crate) fn update(&self, peer: NodeId, change: impl FnOnce(&mut BTreeSet<Id>)) {
        self.unsent.send_modify(|unsent| {
            if let Some(ids) = unsent.get_mut(&peer) {
                change(ids);
            }
        });
    }

    /// Ends a peer's push if its queue is empty, and returns whether it was.
    pub(crate) fn finish(&self, peer: NodeId) -> bool {
        self.unsent
            .send_if_modified(|unsent| unsent[&peer].is_empty() && unsent.remove(&peer).is_some())
    }

    /// Waits until no push is running.
    pub(crate) async fn flush(&self) {
        let _ = self.unsent.subscribe().wait_for(BTreeMap::is_empty).await;
    }
}
