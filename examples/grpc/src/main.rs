// SPDX-License-Identifier: CC0-1.0
//! The `kv` program: a server, or a client that reads commands from standard input.

use std::io::{self, BufRead as _, Write as _};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use foca_grpc_example::proto::kv_server::KvServer;
use foca_grpc_example::server::Server;
use foca_grpc_example::{Result, client, cluster};
#[cfg(unix)]
use tokio::signal::unix::{SignalKind, signal};
#[cfg(windows)]
use tokio::signal::windows::ctrl_close;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tonic::transport::server::TcpIncoming;

const USAGE: &str = "usage: kv server IP:PORT [SEED]... | kv client IP:PORT SEED...";
const DRAIN_TIMEOUT: Duration = Duration::from_secs(60);
const LEAVE_TIMEOUT: Duration = Duration::from_secs(3);

async fn run_server(bind: &str, seeds: &[String]) -> Result<()> {
    let ip = bind.parse::<SocketAddr>().or(Err(USAGE))?.ip();
    let incoming = TcpIncoming::bind((ip, 0).into())?.with_nodelay(Some(true));
    let node = cluster::start(bind, seeds, Some(incoming.local_addr()?.port())).await?;

    let server = Arc::new(Server::new(node.clone()));
    let service = KvServer::from_arc(Arc::clone(&server));
    // A task of its own keeps serving during the leave, because peers call until they know of it.
    let grpc = tonic::transport::Server::builder().serve_with_incoming(service, incoming);
    let grpc = tokio::spawn(grpc);

    #[cfg(unix)]
    let mut terminated = signal(SignalKind::terminate())?;
    #[cfg(windows)]
    let mut terminated = ctrl_close()?;
    // `println!` would panic if the log pipe is closed.
    let _ = writeln!(io::stdout(), "serving as {}", node.identity());

    let drain = async {
        tokio::select! {
            _ = terminated.recv() => {}
            result = tokio::signal::ctrl_c() => result?,
        }
        node.set_tag("drain", "true")?;
        sleep(DRAIN_TIMEOUT).await;
        Err("buckets were not handed over in time".into())
    };
    let outcome = tokio::select! {
        outcome = server.rebalance() => outcome,
        outcome = drain => outcome,
        outcome = grpc => outcome?.map_err(Into::into),
    };
    node.leave_gracefully(LEAVE_TIMEOUT).await?;
    outcome
}

async fn run_client(bind: &str, seeds: &[String]) -> Result<()> {
    let node = cluster::start(bind, seeds, None).await?;
    let channel = client::discover(&node);
    // A blocking read in async code could stall the node's driver.
    let read_line = || io::stdin().lock().split(b'\n').next();
    while let Some(Ok(line)) = spawn_blocking(read_line).await? {
        let Ok(line) = str::from_utf8(&line) else {
            eprintln!("error: the line is not in UTF-8");
            continue;
        };
        let mut parts = line.trim_end_matches('\r').splitn(2, '=');
        match client::execute(&node, &channel, parts.next().unwrap_or(""), parts.next()).await {
            Ok(reply) => println!("{}: {:?}", reply.primary, reply.value),
            Err(status) => eprintln!("error: {}", status.message()),
        }
    }
    Ok(node.leave_gracefully(LEAVE_TIMEOUT).await?)
}

#[tokio::main]
async fn main() -> Result<()> {
    let args: Vec<_> = std::env::args().skip(1).collect();
    match &args[..] {
        [role, bind, seeds @ ..] if role == "server" => run_server(bind, seeds).await,
        [role, bind, seeds @ ..] if role == "client" && !seeds.is_empty() => {
            run_client(bind, seeds).await
        }
        _ => Err(USAGE.into()),
    }
}
