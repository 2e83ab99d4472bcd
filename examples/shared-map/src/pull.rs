// SPDX-License-Identifier: CC0-1.0
//! Anti-entropy: a member compares digests with a peer, and fetches the records that it lacks.

use std::collections::BTreeMap;
use std::ops::Range;
use std::pin::pin;
use std::time::Duration;

use foca_runtime::error::ReadyError;
use foca_runtime::{Handle, NodeId, QueryError, SeedStatus};
use futures_util::{StreamExt, TryStreamExt, stream};
use tokio::sync::watch;

use crate::error::Error;
use crate::messages::{Compared, Fetched, RANGES_MAX, Request};
use crate::protocol::{Protocol, SYNCED, SYNCING};
use crate::store::Id;
use crate::wire::{encode, hash};

/// Maximum rounds of comparisons in a pull. Under steady writes, the newest range always differs.
/// Four rounds narrow a million records down to 16.
const ROUNDS_MAX: usize = 4;

/// How long a new member waits for all its peers, in case the first is synced but empty. After
/// that, one synced peer is enough: a join can take a minute, and each pull under load seconds.
const ALL_PEERS_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum number of concurrent comparisons.
const COMPARISONS_MAX: usize = 16;

/// Maximum number of hashes in a `Fetch`.
const KNOWN_MAX: usize = 8_192;

/// The result of [`Map::synced`](crate::Map::synced), once it has one.
pub(crate) type Status = Option<Result<(), Error>>;

/// Pulls from each peer that appears, and from a random one in each period, until the node stops.
pub(crate) async fn keep_pulling(protocol: &Protocol, status: &watch::Sender<Status>) {
    let (node, replica) = (&protocol.queries.node, &protocol.replica);
    let clock = &protocol.queries.clock;
    let report = |is_synced| {
        // This also restores the tag after the application has replaced all tags.
        let _ = node.set_tag(&replica.name, if is_synced { SYNCED } else { SYNCING });
        if is_synced {
            status.send_replace(Some(Ok(())));
        }
    };

    let deadline = clock.now() + ALL_PEERS_TIMEOUT;
    let mut ready = pin!(wait_until_ready(node, status));
    let mut is_ready = tokio::select! {
        biased;
        result = &mut ready => match result {
            Ok(()) => true,
            Err(_) => return,
        },
        () = clock.sleep(ALL_PEERS_TIMEOUT) => false,
    };

    let mut updates = node.watch();
    let mut period = clock.sleep(replica.settings.period);
    // Whether the latest pull from each active peer succeeded.
    let mut results = BTreeMap::new();
    let mut is_synced = false;
    for turn in 0_u64.. {
        // A peer without a result is new, or its turn has come.
        let salt = (node.identity(), turn);
        let random = |peer: &NodeId| hash(&encode(&(salt, peer)));
        let peers = protocol.peers();
        results.retain(|peer, _| peers.contains_key(peer));
        let due = peers.keys().filter(|peer| !results.contains_key(*peer));
        if let Some(peer) = due.copied().min_by_key(random) {
            let is_ok = pull(protocol, peer).await.is_ok();
            results.insert(peer, is_ok);
            is_synced |= is_ok && peers[&peer] == SYNCED;
            if is_synced && clock.now() >= deadline {
                report(is_synced);
            }
            continue;
        }

        // A peer that is not synced may be as empty as we are, so it counts only with all others.
        let is_isolated = peers.is_empty() && expects_peers(node);
        is_synced |= is_ready && !is_isolated && results.values().all(|is_ok| *is_ok);
        report(is_synced);
        if is_ready && is_isolated && !is_synced {
            status.send_replace(Some(Err(Error::Isolated)));
        }

        tokio::select! {
            biased;
            result = &mut ready, if !is_ready => match result {
                Ok(()) => is_ready = true,
                Err(_) => return,
            },
            () = &mut period => {
                period = clock.sleep(replica.settings.period);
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

/// Waits until the node is ready, and reports meanwhile if it is isolated.
async fn wait_until_ready(node: &Handle, status: &watch::Sender<Status>) -> Result<(), ReadyError> {
    loop {
        match node.ready().await {
            Err(ReadyError::Isolated { .. }) => {
                status.send_modify(|status| _ = status.get_or_insert(Err(Error::Isolated)));
            }
            result => return result.map(drop),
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
    let everything = Id::first_at(protocol.replica.horizon())..Id::MAX;
    let mut ranges = vec![everything];

    // Narrow the differences down. A range that is too small to split is compared again, because
    // it may have differed only by a write that was in flight.
    for _ in 0..ROUNDS_MAX {
        let comparisons = stream::iter(ranges.clone())
            .chunks(RANGES_MAX)
            .map(|chunk| compare(protocol, peer, chunk));
        let differing = comparisons.buffered(COMPARISONS_MAX).try_concat().await?;
        let split = |range| protocol.replica.store().split(range, RANGES_MAX);
        let parts: Vec<_> = differing.iter().flat_map(split).collect();
        if parts == ranges {
            break;
        }
        ranges = parts;
    }

    // A peer serves one fetch at a time, so listing the hashes in a small gap between two ranges
    // is faster than fetching each.
    let is_small = |gap: Range<Id>| {
        let store = protocol.replica.store();
        store.ids_in(&gap).nth(known_max(protocol) / 8).is_none()
    };
    while let Some(mut range) = ranges.pop() {
        while let Some(previous) = ranges.pop_if(|previous| is_small(previous.end..range.start)) {
            range.start = previous.start;
        }
        fetch(protocol, peer, range).await?;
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
    let Compared { has_more } = protocol.request(peer, request).await?;
    let differing = ranges.into_iter().zip(has_more).filter(|(_, more)| *more);
    Ok(differing.map(|(range, _)| range).collect())
}

/// Fetches what we lack of a range. It moves backwards in time, so new writes cannot prolong it.
async fn fetch(protocol: &Protocol, peer: NodeId, mut rest: Range<Id>) -> Result<(), QueryError> {
    while !rest.is_empty() {
        let (range, known) = {
            let store = protocol.replica.store();
            let oldest_known = store.ids_in(&rest).nth_back(known_max(protocol) - 1);
            let range = oldest_known.unwrap_or(rest.start)..rest.end;
            let known = store.ids_in(&range).map(|id| id.hash).collect();
            (range, known)
        };
        let start = range.start;
        let request = Request::Fetch { range, known };
        let Fetched { rest_end } = protocol.request(peer, request).await?;
        rest.end = rest_end.unwrap_or(start);
    }
    Ok(())
}

/// Returns how many hashes a `Fetch` may list. On a slow link, many would outweigh its small batch.
fn known_max(protocol: &Protocol) -> usize {
    (protocol.queries.bytes_per_second as usize / 64).clamp(1, KNOWN_MAX)
}
