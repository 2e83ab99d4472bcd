//! The service in an application's test with a paused tokio clock.

use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::time::Duration;

use foca_http::{Limits, Listener, RejectReason, StatusService, serve};
use foca_runtime_tokio::{Addresses, Handle, join};
use http::Request;
use http_body::Body as _;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};
use tower_service::Service as _;

async fn node() -> Handle {
    let addrs = Addresses::new().bind("127.0.0.1:0").expect("an address");
    join(addrs, |config| config).await.expect("a free port").0
}

#[tokio::test(start_paused = true)]
async fn history_follows_the_paused_clock() {
    let (service, history) = StatusService::without_thread(&node().await);
    let mut service = service.with_public_access();
    tokio::spawn(async {
        let (mut history, mut polls) = (pin!(history), 0);
        poll_fn(|cx| {
            polls += 1;
            assert!(polls < 100, "the history spins");
            history.as_mut().poll(cx)
        })
        .await;
    });

    let request = Request::get("/v1/events").body(()).expect("a request");
    let Ok(response) = service.call(request).await;
    let mut body = response.into_body();
    let start = Instant::now();
    let mut keep_alives = Vec::new();
    for _ in 0..4 {
        let frame = poll_fn(|cx| Pin::new(&mut body).poll_frame(cx));
        let frame = timeout(Duration::from_secs(60), frame).await;
        assert!(frame.expect("a keep-alive").is_some());
        keep_alives.push(start.elapsed().as_secs());
    }
    assert_eq!(keep_alives, [0, 15, 30, 45]);
}

#[tokio::test(start_paused = true)]
async fn failed_accept_is_counted_and_retried_after_a_pause() {
    struct Failing;

    impl Listener for Failing {
        type Stream = TcpStream;

        async fn accept(&self) -> io::Result<TcpStream> {
            // Lets the timeout end the test even if the server does not pause.
            tokio::time::sleep(Duration::from_millis(1)).await;
            Err(io::ErrorKind::OutOfMemory.into())
        }
    }

    let (service, _history) = StatusService::without_thread(&node().await);
    let rejections = service.rejections();
    let server = serve(Failing, service, Limits::default(), rejections.clone());
    assert!(timeout(Duration::from_secs(10), server).await.is_err());
    let attempts = rejections.count(RejectReason::Accept);
    assert!((2..=200).contains(&attempts), "{attempts}");
}
