// SPDX-License-Identifier: CC0-1.0
//! Bytes from peers cause no panic, and take bounded memory.

use std::ops::Range;

use fastrand::Rng;
use foca_runtime::QueryError;
use futures_util::future::join_all;
use serde::Serialize;

use crate::cluster::{Cluster, secs};

fn encode(value: impl Serialize) -> Vec<u8> {
    postcard::to_allocvec(&(1_u8, value)).expect("it encodes")
}

fn part(number: u32, index: u64, is_last: bool, data: &[u8]) -> Vec<u8> {
    [&encode((number, index, is_last)), data].concat()
}

/// Sends raw queries from member 0 to member 1.
fn send(cluster: &mut Cluster, name: &'static str, payloads: Vec<Vec<u8>>) -> Vec<String> {
    let to = cluster.at(1, |host| host.node.identity());
    let node = cluster.at(0, |host| host.node.clone());
    let responses = cluster.block_on(0, async move {
        let query = |payload| node.query(&to, name, payload, secs(60));
        join_all(payloads.iter().map(Vec::as_slice).map(query)).await
    });
    let text = |response| match response {
        Ok(_) => "ok".to_owned(),
        Err(QueryError::Failed { text, .. }) => String::from_utf8_lossy(&text).into_owned(),
        Err(error) => panic!("no response: {error}"),
    };
    responses.into_iter().map(text).collect()
}

fn number(rng: &mut Rng) -> u64 {
    [
        0,
        1,
        u64::MAX - 1,
        u64::MAX,
        rng.u64(..),
        rng.u64(..1 << 41),
    ][rng.usize(..6)]
}

fn range(rng: &mut Rng) -> Range<(u64, u64)> {
    (number(rng), number(rng))..(number(rng), number(rng))
}

/// Returns noise, or a request or a response with extreme numbers.
fn message(rng: &mut Rng) -> Vec<u8> {
    match rng.u8(..8) {
        0 => encode((0_u8, vec![(number(rng), "key", Some("value"))])),
        1 => encode((1_u8, vec![(range(rng), number(rng)); rng.usize(..18)])),
        2 => encode((2_u8, range(rng), vec![number(rng)])),
        // Lengths that promise more than follows.
        3 => encode((rng.u8(..3), number(rng), number(rng), number(rng))),
        4 | 5 => encode((number(rng), vec![true; rng.usize(..20)])),
        6 => encode((number(rng), Some(range(rng).start))),
        _ => (0..rng.usize(..800)).map(|_| rng.u8(..)).collect(),
    }
}

fn mutated(rng: &mut Rng, mut bytes: Vec<u8>) -> Vec<u8> {
    while !bytes.is_empty() && rng.u8(..4) == 0 {
        let index = rng.usize(..bytes.len());
        match rng.u8(..4) {
            0 => bytes.truncate(index),
            _ => bytes[index] = rng.u8(..),
        }
    }
    bytes
}

#[test]
fn random_requests_get_a_response_and_the_map_keeps_working() {
    let mut cluster = Cluster::lan().with_members(3);
    cluster.write(0, 100);
    let rng = &mut Rng::with_seed(1);
    let parts = (0..3_000).map(|_| {
        let index = if rng.u8(..4) == 0 { number(rng) } else { 0 };
        let part = part(rng.u32(1 << 20..), index, rng.u8(..8) > 0, &message(rng));
        mutated(rng, part)
    });
    let responses = send(&mut cluster, "map.test", parts.collect());
    for expected in ["ok", "damaged", "unknown version", "out of bounds"] {
        assert!(
            responses.iter().any(|text| text.contains(expected)),
            "{expected}"
        );
    }
    cluster.write(1, 100);
    cluster.until(secs(10), Cluster::is_complete);
}

#[test]
fn random_responses_do_not_stop_the_map() {
    let mut cluster = Cluster::lan();
    cluster.settings.period = secs(1) / 50;
    let mut cluster = cluster.with_members(2);
    cluster.write(1, 200);
    let mut queries = cluster.at(0, |host| host.node.queries());
    cluster.block_on(0, async move {
        let rng = &mut Rng::with_seed(1);
        for _ in 0..500 {
            let query = queries.next().await.expect("the node runs");
            let response = message(rng);
            let _ = query.respond(mutated(rng, response));
        }
    });
    cluster.write(0, 10);
    cluster.until(secs(10), Cluster::is_complete);
}

#[test]
fn too_many_incomplete_queries_evict_the_oldest() {
    let mut cluster = Cluster::lan().with_members(3);
    send(&mut cluster, "large", vec![part(0, 0, false, b"a")]);
    let others = (1..=1_024).map(|number| part(number, 0, false, b"a"));
    send(&mut cluster, "large", others.collect());
    let last_parts = vec![part(0, 1, true, b"b"), part(1, 1, true, b"b")];
    let responses = send(&mut cluster, "large", last_parts);
    assert!(responses[0].contains("discarded"), "{responses:?}");
    assert_eq!(responses[1], "ok");
}

#[test]
fn too_many_incomplete_bytes_evict_the_oldest() {
    let mut cluster = Cluster::lan().with_members(3);
    send(&mut cluster, "large", vec![part(0, 0, false, b"a")]);
    // Each part counts with its full size, so these take more than 32 MiB.
    for number in 1..=9 {
        let parts = (0..4_500).map(|index| part(number, index, false, b""));
        send(&mut cluster, "large", parts.collect());
    }
    let responses = send(&mut cluster, "large", vec![part(0, 1, true, b"b")]);
    assert!(responses[0].contains("discarded"), "{responses:?}");
}
