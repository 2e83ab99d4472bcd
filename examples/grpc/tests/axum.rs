// SPDX-License-Identifier: CC0-1.0
//! The axum code in `foca-http/README.md`. It is here because tonic already needs most of axum.

use std::io;
use std::time::Duration;

use axum::Router;
use foca_grpc_example::Result;
use foca_http::StatusService;
use foca_runtime_tokio::{Addresses, Handle, join};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::time::timeout;

async fn serve(
    node: Handle,
    status: StatusService,
    listener: TcpListener,
    signal: impl Future<Output = ()> + Send + 'static,
) -> io::Result<()> {
    let app = Router::new().nest_service("/cluster", status);
    let shutdown = async move {
        signal.await;
        // This stops the node, which ends the event streams.
        if let Err(error) = node.leave_gracefully(Duration::from_secs(3)).await {
            eprintln!("{error}");
        }
    };
    axum::serve(listener, app)
        .with_graceful_shutdown(shutdown)
        .await
}

#[test]
fn page_shows_this_code() {
    let mut blocks = include_str!("../../../foca-http/README.md").split("```");
    let block = blocks.find_map(|block| block.strip_prefix("rust,ignore\n"));
    assert!(include_str!("axum.rs").contains(block.expect("an example")));
}

#[tokio::test]
async fn server_stops_while_a_client_follows_the_events() -> Result<()> {
    let (node, _) = join(Addresses::new().bind("127.0.0.1:0")?, |config| config).await?;
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let mut client = TcpStream::connect(listener.local_addr()?).await?;
    let (stop, signal) = oneshot::channel::<()>();
    let status = StatusService::new(&node).with_public_access();
    let server = tokio::spawn(serve(node, status, listener, async { _ = signal.await }));

    let request = b"GET /cluster/v1/events HTTP/1.1\r\nHost: localhost\r\n\r\n";
    client.write_all(request).await?;
    let mut status = [0; 12];
    client.read_exact(&mut status).await?;
    assert_eq!(&status, b"HTTP/1.1 200");

    drop(stop);
    Ok(timeout(Duration::from_secs(30), server).await???)
}

#[tokio::test]
async fn mounted_service_serves_only_monitoring_by_default() -> Result<()> {
    let (node, _) = join(Addresses::new().bind("127.0.0.1:0")?, |config| config).await?;
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let addr = listener.local_addr()?;
    let status = StatusService::new(&node);
    tokio::spawn(serve(node, status, listener, std::future::pending()));

    for (path, expected) in [
        ("metrics", b"200"),
        ("livez", b"200"),
        ("v1/members", b"403"),
    ] {
        let mut client = TcpStream::connect(addr).await?;
        let request = format!("GET /cluster/{path} HTTP/1.1\r\nHost: localhost\r\n\r\n");
        client.write_all(request.as_bytes()).await?;
        let mut status = [0; 12];
        client.read_exact(&mut status).await?;
        assert!(status.ends_with(expected), "{path}");
    }
    Ok(())
}
