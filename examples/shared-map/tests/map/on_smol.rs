// SPDX-License-Identifier: CC0-1.0
//! The library without a tokio runtime.

use std::time::Duration;

use foca_runtime_smol::{Addresses, Handle, join};
use shared_map::{LargeQueries, Map, Settings};
use smol::Timer;
use smol::future::FutureExt;

async fn start(seeds: &[String]) -> (Handle, Map) {
    let addrs = Addresses::new().bind("127.0.0.1:0");
    let addrs = addrs
        .and_then(|addrs| addrs.seeds(seeds))
        .expect("valid addresses");
    let (node, _) = join(addrs, |config| config).await.expect("a free port");
    let mut queries = node.queries();
    let large = LargeQueries::new(&node, Timer::after, 1_000_000);
    let (map, task) = Map::start(&large, "test", Settings::default()).expect("a valid tag");
    smol::spawn(task).detach();
    let handler = map.clone();
    smol::spawn(async move {
        while let Some(query) = queries.next().await {
            handler.handle(query);
        }
    })
    .detach();
    map.synced().await.expect("the seed responds");
    (node, map)
}

#[test]
fn map_replicates_on_smol() {
    let test = async {
        let (first, first_map) = start(&[]).await;
        first_map.insert("large", vec![1; 100_000]).unwrap();
        let (second, second_map) = start(&[first.identity().socket_addr().to_string()]).await;
        assert_eq!(second_map.get("large"), Some(vec![1; 100_000]));
        let mut changes = first_map.changes();
        second_map.remove("large").unwrap();
        assert_eq!(changes.recv().await.unwrap(), "large");
        assert_eq!(first_map.get("large"), None);
        first.stop();
        second.stop();
    };
    smol::block_on(test.or(async {
        Timer::after(Duration::from_secs(60)).await;
        panic!("timed out");
    }));
}
