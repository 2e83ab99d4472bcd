// SPDX-License-Identifier: CC0-1.0
//! Large queries without the map.

use std::sync::Arc;

use foca_runtime::QueryError;
use futures_util::future::join_all;
use shared_map::PAYLOAD_BYTES_MAX;

use crate::cluster::{Cluster, link, secs};
use crate::host::summary;

#[test]
fn concurrent_payloads_of_any_size_arrive_intact_despite_loss() {
    let mut cluster = Cluster::new(1, link(2, 0)).with_members(3);
    let sizes = [0, 1, 831, 832, 833, 1_664, 50_000, PAYLOAD_BYTES_MAX];
    let payloads = sizes.map(|size| (0..size).map(|_| cluster.rng.u8(..)).collect::<Vec<_>>());
    let expected: Vec<_> = payloads.iter().map(|bytes| Ok(summary(bytes))).collect();
    let to = cluster.at(1, |host| host.node.identity());
    let large = cluster.at(0, |host| Arc::clone(&host.large));
    let responses = cluster.block_on(0, async move {
        let query = |payload| large.query(&to, "large", payload, secs(10));
        join_all(payloads.iter().map(Vec::as_slice).map(query)).await
    });
    assert_eq!(responses, expected);
}

#[test]
fn oversized_payload_is_refused() {
    let mut cluster = Cluster::lan().with_members(3);
    let to = cluster.at(1, |host| host.node.identity());
    let large = cluster.at(0, |host| Arc::clone(&host.large));
    let response = cluster.block_on(0, async move {
        let payload = vec![0; PAYLOAD_BYTES_MAX + 1];
        large.query(&to, "large", &payload, secs(10)).await
    });
    assert_eq!(response, Err(QueryError::TooLong));
}
