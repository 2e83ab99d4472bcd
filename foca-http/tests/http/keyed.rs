//! The routes of a cluster whose members are addressed by key.

use foca_http::{Limits, StatusService, serve};
use foca_runtime::testing::memory::{Key, KeyedId, Network};
use foca_runtime_tokio::{NodeConfig, PostcardCodec, spawn_transport};
use tokio::net::TcpListener;
use tokio::runtime::Runtime;

use crate::support::{get, wait_for};

#[test]
fn routes_name_members_by_key() {
    let runtime = Runtime::new().expect("a runtime");
    let _guard = runtime.enter();
    let network = Network::default();
    let [first, second] = [Key([1; 32]), Key([0xab; 32])];
    let start = |key, scrape| {
        let config = NodeConfig::new(KeyedId::new(key, 1), PostcardCodec)
            .seeds([first])
            .tags([("scrape", scrape)]);
        let transport = network.bind(key).expect("a free key");
        spawn_transport(transport, config)
            .expect("a valid configuration")
            .0
    };
    let service = StatusService::new(&start(first, "one:80"));
    let listener = runtime
        .block_on(TcpListener::bind("127.0.0.1:0"))
        .expect("a free port");
    let addr = listener.local_addr().expect("local address");
    runtime.spawn(serve(
        listener,
        service.clone(),
        Limits::default(),
        service.rejections(),
    ));
    let peer = start(second, "two:80");
    let wait =
        |path, text: &str| wait_for(path, || get(addr, path).body.contains(text).then_some(()));

    assert_eq!(get(addr, "/v1/info").json()["addr"], "01".repeat(32));
    let listed = format!("\"addr\":\"{}\"", "ab".repeat(32));
    wait("/v1/members", &listed);
    wait("/v1/events?since=60&follow=false", &listed);
    wait("/v1/targets?addr=scrape", "two:80");
    wait("/metrics", "foca_members{state=\"alive\"} 2");
    // A key has no IP address to combine with a port.
    assert_eq!(
        get(addr, "/v1/targets?port=80").json(),
        serde_json::json!([])
    );
    peer.leave();
    wait("/v1/events?since=60&follow=false", "\"left\"");
}
