//! The conformance suite on the current-thread and multi-thread runtimes, and custom transports.

mod ports;
#[cfg(target_os = "linux")]
mod skip;
mod tcp;
mod transport;

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use foca_runtime::testing::Shell;
use foca_runtime_tokio::{TokioIo, TokioSockets as Sockets, bind, bind_transports, join};
use tokio::runtime::{Builder, Runtime};

struct Tokio(Runtime);

impl Tokio {
    fn on(mut builder: Builder) -> Self {
        Self(builder.enable_all().build().expect("a runtime"))
    }
}

impl Shell for Tokio {
    type Io = TokioIo;

    fn bind(&self, addr: SocketAddr) -> io::Result<TokioIo> {
        bind(ports::reserve(addr))
    }

    fn local_addr(&self, io: &TokioIo) -> io::Result<SocketAddr> {
        io.local_addr()
    }

    fn spawn(&self, future: impl Future<Output = ()> + Send + 'static) {
        self.0.spawn(future);
    }

    async fn sleep(&self, duration: Duration) {
        tokio::time::sleep(duration).await;
    }

    fn block_on<T>(&self, future: impl Future<Output = T>) -> T {
        self.0.block_on(future)
    }
}

/// Returns the executor of the TCP tests.
fn executor() -> Tokio {
    Tokio::on(Builder::new_current_thread())
}

mod current_thread {
    use super::*;
    foca_runtime::conformance!(Tokio::on(Builder::new_current_thread()));
}

mod multi_thread {
    use super::*;
    foca_runtime::conformance!(Tokio::on(Builder::new_multi_thread()));
}

#[cfg(target_os = "linux")]
#[test]
fn refused_datagrams_are_reported() {
    if !skip::has_icmp_errors() {
        return;
    }
    for builder in [Builder::new_current_thread(), Builder::new_multi_thread()] {
        foca_runtime::testing::refused_datagrams_are_reported(&Tokio::on(builder));
    }
}
