//! The deprecated methods do what their replacements do.

#![expect(deprecated, reason = "tests the deprecated names")]

use foca_http::{Limits, RejectReason, serve};
use serde_json::json;
use tokio::net::TcpListener;

use crate::support::{TestCluster, get};

#[test]
fn old_methods_extend_the_service_and_check_the_host() {
    let mut cluster = TestCluster::new(Limits::default());
    let service = cluster
        .service
        .also(|| json!({"keys": 7}), || "cache_keys 7\n".to_owned());
    let mut addr = cluster.addr;
    cluster.run(async || {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        addr = listener.local_addr().expect("local address");
        let served = service.served_at(addr, ["cache.internal".to_owned()]);
        tokio::spawn(serve(
            listener,
            served,
            Limits::default(),
            service.refused(),
        ));
    });
    assert_eq!(get(addr, "/v1/info").json()["keys"], 7);
    assert!(get(addr, "/metrics").body.contains("\ncache_keys 7\n"));

    cluster.addr = addr;
    let status = |host| {
        cluster
            .send(&format!("GET /v1/info HTTP/1.0\r\nHost: {host}\r\n\r\n"))
            .status
    };
    assert_eq!(["cache.internal", "other.internal"].map(status), [200, 421]);
    assert_eq!(service.refused().of(RejectReason::Host), 1);
}
