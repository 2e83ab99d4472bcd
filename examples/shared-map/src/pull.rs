// SPDX-License-Identifier: CC0-1.0
//! Anti-entropy: a member compares digests with a peer, and fetches the records that it lacks.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use foca_runtime::{Handle, NodeId, QueryError, SeedStatus};
use tokio::sync::watch;

use crate::error::Error;
use crate::protocol::{Protocol, RANGES_MAX, Request, SYNCED, SYNCING};
use crate::store::{END, Id};
use crate::wire::{encode, hash};

/// A range that differs is split until it has at most this many local records.
const KNOWN_MAX: usize = 64;

/// The result of [`Map::synced`](crate::Map::synced), once it has one.
pub(crate) type Status = Option<Result<(), Error>>;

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
    let mut is_synced = false;
    for turn in 0_u64.. {
        let salt = (node.identity(), turn);
        let random = |peer: &NodeId| hash(&encode(&(salt, peer)));
        let peers = protocol.peers();
        results.retain(|peer, _| peers.contains_key(peer));
        let due = peers.keys().filter(|peer| !results.contains_key(*peer));
        if let Some(peer) = due.copied().min_by_key(random) {
            let is_ok = pull(protocol, peer).await.is_ok();
            results.insert(peer, is_ok);
            is_synced |= is_ok && peers[&peer] == SYNCED;
            continue;
        }

        // A peer that is not synced may be as empty as we are, so it counts only with all others.
        let is_isolated = peers.is_empty() && expects_peers(node);
        is_synced |= !is_isolated && results.values().all(|is_ok| *is_ok);
        // This also restores the tag after the application has replaced all tags.
        let _ = node.set_tag(&replica.name, if is_synced { SYNCED } else { SYNCING });
        if is_synced {
            status.send_replace(Some(Ok(())));
        } else if is_isolated {
            status.send_replace(Some(Err(Error::Isolated)));
        }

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

/// Returns whether the node has saved members, or seeds other than itself.
fn expects_peers(node: &Handle) -> bool {
    let mut seeds = node.seeds().into_iter();
    seeds.any(|(_, status)| status != SeedStatus::Local) || !node.unreachable_seeds().is_empty()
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
            let rest_end: Option<Id> = protocol.request(peer, fetch).await?;
            differing.extend(rest_end.map(|end| range.start..end));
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
    let differing = ranges.into_iter().zip(has_more).filter(|(_, more)| *more);
    Ok(differing.map(|(range, _)| range).collect())
}
