// SPDX-License-Identifier: CC0-1.0
//! Anti-entropy: a member compares digests with a peer, and fetches the records that it lacks.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use foca_runtime::{NodeId, QueryError};
use tokio::sync::watch;

use crate::protocol::{Protocol, RANGES_MAX, Request};
use crate::store::{END, Id};
use crate::wire::{encode, hash};

/// A range that differs is split until it has at most this many local records.
const KNOWN_MAX: usize = 64;

/// How far a member has caught up. Its tag tells peers.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(crate) enum Status {
    Syncing,
    Isolated,
    Synced,
}

impl Status {
    pub(crate) fn tag(self) -> &'static str {
        match self {
            Self::Syncing => "syncing",
            Self::Isolated => "isolated",
            Self::Synced => "synced",
        }
    }
}

/// Pulls from each peer that appears, and from a random one in each period, until the node stops.
pub(crate) async fn keep_pulling(protocol: &Protocol, status: &watch::Sender<Status>) {
    let (node, replica) = (&protocol.queries.node, &protocol.replica);
    if node.ready().await.is_err() {
        return;
    }
    let mut updates = node.watch();
    let mut period = protocol.queries.clock.sleep(replica.settings.period);
    // Whether the latest pull from each active peer succeeded.
    let mut results = BTreeMap::new();
    let (mut has_synced_source, mut has_failed) = (false, false);
    for turn in 0_u64.. {
        let salt = (node.identity(), turn);
        let random = |peer: &NodeId| hash(&encode(&(salt, peer)));
        let peers = protocol.peers();
        results.retain(|peer, _| peers.contains_key(peer));
        let due = peers.keys().filter(|peer| !results.contains_key(*peer));
        if let Some(peer) = due.copied().min_by_key(random) {
            let is_ok = pull(protocol, peer).await.is_ok();
            results.insert(peer, is_ok);
            has_synced_source |= is_ok && peers[&peer] == Status::Synced.tag();
            has_failed |= !is_ok;
            continue;
        }

        // A peer that is not synced may be as empty as we are, so it counts only with all others.
        let is_cut_off = peers.is_empty() && (has_failed || !node.unreachable_seeds().is_empty());
        let current = if has_synced_source || *status.borrow() == Status::Synced {
            Status::Synced
        } else if is_cut_off {
            Status::Isolated
        } else if results.values().all(|is_ok| *is_ok) {
            Status::Synced
        } else {
            Status::Syncing
        };
        // This also restores the tag after the application has replaced all tags.
        if let Err(error) = node.set_tag(&replica.name, current.tag())
            && node.readiness().is_ready()
        {
            replica.warn("cannot set the map's tag", error);
        }
        status.send_replace(current);

        tokio::select! {
            biased;
            () = &mut period => {
                period = protocol.queries.clock.sleep(replica.settings.period);
                // Subscribers learn of expired entries even if nothing else uses the store.
                drop(replica.store());
                if let Some(peer) = results.keys().copied().min_by_key(random) {
                    results.remove(&peer);
                }
            }
            update = updates.next() => if update.is_none() {
                return;
            }
        }
    }
}

/// Fetches the records that only `peer` has.
async fn pull(protocol: &Protocol, peer: NodeId) -> Result<(), QueryError> {
    let replica = &protocol.replica;
    let everything = (replica.store().horizon, 0)..END;
    let mut differing = compare(protocol, peer, vec![everything]).await?;
    while let Some(range) = differing.pop() {
        let known: BTreeSet<_> = {
            let store = replica.store();
            let ids = store.ids_in(&range).take(KNOWN_MAX + 1);
            ids.map(|(_, hash)| hash).collect()
        };
        if known.len() > KNOWN_MAX {
            let parts = replica.store().split(&range, RANGES_MAX);
            differing.extend(compare(protocol, peer, parts).await?);
        } else {
            let fetch = Request::Fetch(range.clone(), known);
            let next: Option<Id> = protocol.request(peer, fetch).await?;
            differing.extend(next.map(|next| next..range.end));
        }
    }
    Ok(())
}

/// Returns the ranges in which `peer` may have records that we lack.
async fn compare(
    protocol: &Protocol,
    peer: NodeId,
    ranges: Vec<Range<Id>>,
) -> Result<Vec<Range<Id>>, QueryError> {
    let with_digest = |range: &Range<Id>| (range.clone(), protocol.replica.store().digest(range));
    let request = Request::Compare(ranges.iter().map(with_digest).collect());
    let has_more: Vec<bool> = protocol.request(peer, request).await?;
    let pairs = ranges.into_iter().zip(has_more);
    Ok(pairs
        .filter_map(|(range, has_more)| has_more.then_some(range))
        .collect())
}
