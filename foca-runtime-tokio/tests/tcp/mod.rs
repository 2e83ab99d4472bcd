//! The conformance suite and `join` over TCP. `foca-runtime-smol` runs this file too.

use std::future::Future;
use std::io::{self, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use foca_runtime::testing::{Shell, within};
use foca_runtime::{Addresses, Transports};

use crate::{Sockets, bind_transports, executor, join, ports};

struct OverTcp<S>(S);

impl<S: Shell> Shell for OverTcp<S> {
    type Io = Sockets;

    fn bind(&self, addr: SocketAddr) -> io::Result<Sockets> {
        bind_transports(ports::reserve(addr), Transports::Tcp)
    }

    fn local_addr(&self, io: &Sockets) -> io::Result<SocketAddr> {
        Ok(io.local_addr())
    }

    fn inject(&self, datagram: &[u8], to: SocketAddr) -> io::Result<()> {
        let len = u16::try_from(datagram.len()).map_err(io::Error::other)?;
        TcpStream::connect(to)?.write_all(&[&len.to_be_bytes(), datagram].concat())
    }

    fn spawn(&self, future: impl Future<Output = ()> + Send + 'static) {
        self.0.spawn(future);
    }

    async fn sleep(&self, duration: Duration) {
        self.0.sleep(duration).await;
    }

    fn block_on<T>(&self, future: impl Future<Output = T>) -> T {
        self.0.block_on(future)
    }
}

foca_runtime::conformance!(OverTcp(executor()));

#[test]
fn nodes_that_send_on_different_transports_join() -> io::Result<()> {
    let shell = executor();
    shell.block_on(async {
        let addresses = Addresses::new().bind("127.0.0.1:0")?;
        let first = addresses.clone().transports(Transports::TcpUdp);
        let (first, _) = join(first, |config| config).await?;
        let second = addresses
            .seeds([first.identity().socket_addr().to_string()])?
            .transports(Transports::UdpTcp);
        let (second, _) = join(second, |config| config).await?;
        within(&shell, "the members meet", || {
            first.members_count() == 1 && second.members_count() == 1
        })
        .await;
        let one_dial = r#"foca_transport_tcp_connections{kind="outbound"} 1"#;
        assert!(first.prometheus().contains(one_dial));
        assert!(!second.prometheus().contains(one_dial));
        first.stop();
        second.stop();
        Ok(())
    })
}
