//! The conformance suite on the current-thread and multi-thread runtimes, and custom transports.

mod transport;

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use foca_runtime::testing::Shell;
use foca_runtime_support::{ports, tcp};
use foca_runtime_tokio::{TokioIo, bind, bind_transports, join};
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

mod current_thread {
    use super::*;
    foca_runtime::conformance!(Tokio::on(Builder::new_current_thread()));
}

mod multi_thread {
    use super::*;
    foca_runtime::conformance!(Tokio::on(Builder::new_multi_thread()));
}

mod over_tcp {
    use super::*;
    foca_runtime::conformance!(tcp::OverTcp(
        Tokio::on(Builder::new_current_thread()),
        bind_transports
    ));

    #[test]
    fn nodes_that_send_on_different_transports_join() -> io::Result<()> {
        let join = async |addrs| Ok(join(addrs, |config| config).await?.0);
        tcp::nodes_that_send_on_different_transports_join(
            &Tokio::on(Builder::new_current_thread()),
            join,
        )
    }
}

#[cfg(target_os = "linux")]
#[test]
fn refused_datagrams_are_reported() {
    if !foca_runtime_support::skip::has_icmp_errors() {
        return;
    }
    for builder in [Builder::new_current_thread(), Builder::new_multi_thread()] {
        foca_runtime::testing::refused_datagrams_are_reported(&Tokio::on(builder));
    }
}
