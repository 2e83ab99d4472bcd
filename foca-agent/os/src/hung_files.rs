//! The warning about files that keep the agent from starting or reloading.

use std::io::{self, Write as _};
use std::path::PathBuf;
use std::pin::pin;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread;
use std::time::Duration;

use tokio::time::timeout;
use tracing::{dispatcher, warn};

const WARNING_DELAY: Duration = Duration::from_secs(5);

/// Runs `work`, which blocks on the files at `paths`, and warns if that takes long.
pub fn watch_blocking<T>(paths: &[Option<&PathBuf>], work: impl FnOnce() -> T) -> T {
    thread::scope(|scope| {
        let (working, ended) = channel::<()>();
        let watch = move || {
            if ended.recv_timeout(WARNING_DELAY) == Err(RecvTimeoutError::Timeout) {
                warn_about(paths);
            }
        };

        // At a limit of tasks, the start must neither fail for lack of this thread, nor lack
        // another one because this one still runs.
        let watcher = thread::Builder::new().spawn_scoped(scope, watch);
        let result = work();
        drop(working);
        let _ = watcher.map(|watcher| watcher.join());
        result
    })
}

/// Awaits `work`, which waits for the file at `path`, and warns if that takes long.
pub async fn watch<T>(path: Option<&PathBuf>, work: impl Future<Output = T>) -> T {
    let mut work = pin!(work);
    if let Ok(result) = timeout(WARNING_DELAY, &mut work).await {
        return result;
    }
    warn_about(&[path]);
    work.await
}

fn warn_about(paths: &[Option<&PathBuf>]) {
    let paths: Vec<_> = paths.iter().flatten().map(|it| format!("{it:?}")).collect();
    if paths.is_empty() {
        return;
    }

    let warning = format!(
        "still waiting for {} after {WARNING_DELAY:?}: a disk, a network file system or a pipe \
         does not respond",
        paths.join(" or ")
    );
    // The config file sets the log's format, so there is no log yet while it is read.
    if dispatcher::has_been_set() {
        warn!("{warning}");
    } else {
        let _ = writeln!(io::stderr(), "warning: {warning}");
    }
}
