//! The tests over TCP that each executor runs.

use std::future::Future;
use std::io::{self, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use foca_runtime::io::{Io, Sockets, TimeSource};
use foca_runtime::testing::{Shell, within};
use foca_runtime::{Addresses, Handle, Transports};

use crate::ports;

/// An executor and its `bind_transports`, for the conformance suite.
pub struct OverTcp<S, T>(pub S, pub fn(SocketAddr, Transports) -> io::Result<T>);

impl<S, U, T> Shell for OverTcp<S, Sockets<U, T>>
where
    S: Shell,
    U: Io + Send + Unpin + 'static,
    T: TimeSource + Send + Unpin + 'static,
{
    type Io = Sockets<U, T>;

    fn bind(&self, addr: SocketAddr) -> io::Result<Self::Io> {
        self.1(ports::reserve(addr), Transports::Tcp)
    }

    fn local_addr(&self, io: &Self::Io) -> io::Result<SocketAddr> {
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

    fn block_on<R>(&self, future: impl Future<Output = R>) -> R {
        self.0.block_on(future)
    }
}

/// Checks that two nodes from an executor's `join` meet, although only one of them sends over TCP.
pub fn nodes_that_send_on_different_transports_join(
    shell: &impl Shell,
    join: impl AsyncFn(Addresses) -> io::Result<Handle>,
) -> io::Result<()> {
    shell.block_on(async {
        let addresses = Addresses::new().bind("127.0.0.1:0")?;
        let first = addresses.clone().transports(Transports::TcpUdp);
        let first = join(first).await?;
        let second = addresses
            .seeds([first.identity().socket_addr().to_string()])?
            .transports(Transports::UdpTcp);
        let second = join(second).await?;
        within(shell, "the members meet", || {
            first.members().len() == 1 && second.members().len() == 1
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
