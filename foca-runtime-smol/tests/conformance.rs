//! The conformance suite on smol and on async-std.

mod transport;

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use foca_runtime::testing::Shell;
use foca_runtime_smol::{SmolIo, bind, bind_transports, join};
use foca_runtime_support::{ports, tcp};

struct Smol;

impl Shell for Smol {
    type Io = SmolIo;

    fn bind(&self, addr: SocketAddr) -> io::Result<SmolIo> {
        bind(ports::reserve(addr))
    }

    fn local_addr(&self, io: &SmolIo) -> io::Result<SocketAddr> {
        io.local_addr()
    }

    fn spawn(&self, future: impl Future<Output = ()> + Send + 'static) {
        smol::spawn(future).detach();
    }

    async fn sleep(&self, duration: Duration) {
        smol::Timer::after(duration).await;
    }

    fn block_on<T>(&self, future: impl Future<Output = T>) -> T {
        smol::block_on(future)
    }
}

struct AsyncStd;

impl Shell for AsyncStd {
    type Io = SmolIo;

    fn bind(&self, addr: SocketAddr) -> io::Result<SmolIo> {
        bind(ports::reserve(addr))
    }

    fn local_addr(&self, io: &SmolIo) -> io::Result<SocketAddr> {
        io.local_addr()
    }

    fn spawn(&self, future: impl Future<Output = ()> + Send + 'static) {
        async_std::task::spawn(future);
    }

    async fn sleep(&self, duration: Duration) {
        async_std::task::sleep(duration).await;
    }

    fn block_on<T>(&self, future: impl Future<Output = T>) -> T {
        async_std::task::block_on(future)
    }
}

mod smol_executor {
    foca_runtime::conformance!(super::Smol);
}

mod async_std_executor {
    foca_runtime::conformance!(super::AsyncStd);
}

mod over_tcp {
    use super::*;
    foca_runtime::conformance!(tcp::OverTcp(Smol, bind_transports));

    #[test]
    fn nodes_that_send_on_different_transports_join() -> io::Result<()> {
        let join = async |addrs| Ok(join(addrs, |config| config).await?.0);
        tcp::nodes_that_send_on_different_transports_join(&Smol, join)
    }
}

#[cfg(target_os = "linux")]
#[test]
fn refused_datagrams_are_reported() {
    if !foca_runtime_support::skip::has_icmp_errors() {
        return;
    }
    foca_runtime::testing::refused_datagrams_are_reported(&Smol);
    foca_runtime::testing::refused_datagrams_are_reported(&AsyncStd);
}
