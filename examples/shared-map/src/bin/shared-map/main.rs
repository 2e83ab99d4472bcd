// SPDX-License-Identifier: CC0-1.0
//! A key-value service on the shared map: `shared-map GOSSIP HTTP [SEED...]`.

mod atomic_file;
mod routes;
mod snapshot_file;

use std::env;
use std::io::{self, Write};
use std::process::ExitCode;
use std::sync::atomic::Ordering;
use std::time::Duration;

use foca_runtime::SeedStatus;
use foca_runtime_tokio::{Addresses, Handle, join};
use shared_map::{DEFAULT_BYTES_PER_SECOND, Error, LargeQueries, Map, Settings};
use tokio::net::{TcpListener, lookup_host};
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use crate::routes::Routes;
use crate::snapshot_file::SnapshotFile;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// The time limit for flushing writes at exit, and again for leaving.
const EXIT_TIMEOUT: Duration = Duration::from_secs(5);

#[tokio::main]
async fn main() -> ExitCode {
    // Reporting a closed log pipe would panic, and so would `eprintln!`.
    tracing_subscriber::fmt()
        .with_writer(io::stderr)
        .with_ansi(false)
        .log_internal_errors(false)
        .init();
    if let Err(error) = run().await {
        let _ = writeln!(io::stderr(), "error: {error}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

async fn run() -> Result<()> {
    let args: Vec<String> = env::args().skip(1).collect();
    let [gossip, http, seeds @ ..] = &args[..] else {
        return Err("usage: shared-map GOSSIP HTTP [SEED...]".into());
    };

    let secret = variable("FOCA_SECRET")?;
    let rate = match variable("SHARED_MAP_RATE")? {
        Some(rate) => (rate.parse().ok().filter(|rate| *rate >= 1_000))
            .ok_or("SHARED_MAP_RATE must be a number of bytes per second, at least 1000")?,
        None => DEFAULT_BYTES_PER_SECOND,
    };
    let mut settings = Settings::default();
    if let Some(seconds) = variable("SHARED_MAP_RETENTION")? {
        let seconds = (seconds.parse().ok().filter(|seconds| *seconds >= 1))
            .ok_or("SHARED_MAP_RETENTION must be a number of seconds, at least 1")?;
        settings.retention = Duration::from_secs(seconds);
    }
    let snapshot = variable("SHARED_MAP_SNAPSHOT")?;
    if snapshot.as_deref() == Some("") {
        return Err("SHARED_MAP_SNAPSHOT must be the path of a file".into());
    }

    // This reveals a misspelt variable. Unknown ones are no error, because Kubernetes sets some.
    let encrypted = secret.is_some();
    let retention = match settings.retention {
        Duration::MAX => "forever".to_owned(),
        time => format!("{time:?}"),
    };
    info!(%retention, ?snapshot, rate, encrypted, "starting");

    let listener = TcpListener::bind(http).await;
    let listener = listener.map_err(|error| format!("cannot listen on {http}: {error}"))?;
    let addrs = Addresses::new().bind(gossip)?.seeds(seeds)?;
    let (node, _driver) = join(addrs, |config| match secret {
        Some(secret) => config.cluster("shared-map").secret(secret),
        None => config.cluster("shared-map"),
    })
    .await?;

    let outcome = serve(&node, rate, settings, snapshot, listener).await;
    let left = node.leave_gracefully(EXIT_TIMEOUT).await;
    outcome?;
    Ok(left?)
}

/// Runs the map until a signal arrives, and then passes its writes to the peers and the file.
async fn serve(
    node: &Handle,
    rate: u32,
    settings: Settings,
    snapshot: Option<String>,
    listener: TcpListener,
) -> Result<()> {
    // Subscribe first, because peers send queries as soon as they see the map's tag.
    let mut queries = node.queries();
    let large = LargeQueries::new(node, sleep, rate);
    let (map, task) = Map::start(&large, "keys", settings)?;
    let handler = map.clone();
    tokio::spawn(async move {
        while let Some(query) = queries.next().await {
            handler.handle(query);
        }
    });

    // Restore before the task runs, so that peers do not sync with a partial replica.
    let file = match snapshot {
        Some(path) => Some(SnapshotFile::open(path.into(), map.clone()).await?),
        None => None,
    };
    let task = tokio::spawn(task);

    let outcome = tokio::select! {
        biased;
        outcome = terminated() => outcome.map_err(Into::into),
        outcome = serve_once_synced(node, &map, listener) => outcome,
        _ = task => Err(Error::Stopped.into()),
    };

    match timeout(EXIT_TIMEOUT, map.flush()).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) if file.is_some() => info!("{error}, so only the snapshot has them"),
        Ok(Err(error)) => warn!("{error}, so they are lost"),
        Err(_) => warn!("exiting before every peer has this member's writes"),
    }
    if let Some(file) = file {
        file.close().await?;
    }
    outcome
}

async fn serve_once_synced(node: &Handle, map: &Map, listener: TcpListener) -> Result<()> {
    let addr = listener.local_addr()?;
    let routes = Routes::new(map.clone());
    let open = async {
        wait_until_synced(node, map).await?;
        routes.is_synced.store(true, Ordering::Release);
        info!(
            "{} is serving http://{addr}/keys",
            node.identity().socket_addr()
        );
        Ok(())
    };
    tokio::try_join!(open, routes.clone().serve(listener)).map(drop)
}

/// Waits for the peers' entries. Without a peer, the member serves, waits or fails.
async fn wait_until_synced(node: &Handle, map: &Map) -> Result<()> {
    let is_seed = || node.seeds().iter().any(|seed| seed.1 == SeedStatus::Local);
    match map.synced().await {
        // One member has to be the first, but only a seed should assume that it is.
        Err(error @ Error::Isolated) if is_seed() => warn!("{error}"),
        // If the hosts of one name exited, those that boot at different times would never meet.
        Err(error @ Error::Isolated) if is_in_seed_name(node).await => {
            warn!("{error}; responding with 503 until a peer appears");
            while map.synced().await == Err(Error::Isolated) {
                sleep(Duration::from_millis(100)).await;
            }
            map.synced().await?;
        }
        synced => synced?,
    }
    Ok(())
}

/// Returns whether a seed's name lists this node. It is `Local` only if it lists no other host.
async fn is_in_seed_name(node: &Handle) -> bool {
    for (seed, _) in node.seeds() {
        let mut addrs = lookup_host(seed).await.into_iter().flatten();
        if addrs.any(|addr| addr == node.identity().socket_addr()) {
            return true;
        }
    }
    false
}

/// Reads an environment variable. An invalid one is an error, lest a secret be ignored.
fn variable(name: &str) -> Result<Option<String>> {
    let value = env::var_os(name).map(|value| value.into_string());
    Ok(value
        .transpose()
        .map_err(|_| format!("{name} is not UTF-8"))?)
}

/// Waits for Ctrl-C or SIGTERM.
async fn terminated() -> io::Result<()> {
    #[cfg(unix)]
    let mut terminate = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate())?;
    #[cfg(windows)]
    let mut terminate = tokio::signal::windows::ctrl_close()?;
    tokio::select! {
        _ = terminate.recv() => Ok(()),
        outcome = tokio::signal::ctrl_c() => outcome,
    }
}
