// SPDX-License-Identifier: CC0-1.0
//! The snapshot file. All its I/O runs on one blocking thread.
//!
//! * If the snapshot is damaged, the service refuses to start, and leaves the file unchanged.
//! * If a periodic save fails, the service logs a warning and retries. If the save at exit fails,
//!   the exit code is 1.
//! * Symbolic links in the path are resolved once, at startup.
//! * An existing file keeps its permissions, and a new one gets mode 600.
//! * A lock file, `.NAME.lock`, stays next to the snapshot.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use shared_map::Map;
use tokio::task::{JoinHandle, spawn_blocking};

use crate::Result;
use crate::atomic_file::AtomicFile;

const SAVE_INTERVAL: Duration = Duration::from_secs(10);

pub(crate) struct SnapshotFile {
    /// Dropping this stops the writer.
    running: mpsc::Sender<()>,
    writer: JoinHandle<Result<()>>,
}

impl SnapshotFile {
    /// Restores the map from the file, if that exists, and starts to save changes.
    pub(crate) async fn open(path: PathBuf, map: Map) -> Result<Self> {
        let restored = spawn_blocking(move || restore(&path, &map).map(|file| (file, map)));
        let (file, map) = restored.await??;

        let mut changes = map.changes();
        let (running, stop) = mpsc::channel();
        let writer = spawn_blocking(move || {
            let mut has_failed = false;
            while stop.recv_timeout(SAVE_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                if has_failed || !changes.is_empty() {
                    changes = changes.resubscribe();
                    let saved = save(&file, &map).inspect_err(|error| tracing::warn!("{error}"));
                    has_failed = saved.is_err();
                }
            }

            // Stopping a member that has the wrong retention must not erase the older entries.
            if has_failed || !changes.is_empty() || !file.path.exists() {
                save(&file, &map)?;
            }
            Ok(())
        });
        Ok(Self { running, writer })
    }

    /// Saves the map a last time, if it has changed.
    pub(crate) async fn close(self) -> Result<()> {
        drop(self.running);
        self.writer.await?
    }
}

fn restore(path: &Path, map: &Map) -> Result<AtomicFile> {
    let name = path.display();
    let unusable = |error: io::Error| {
        let advice = "each member needs its own file, in a directory where it can replace it";
        format!("cannot save {name}: {error}; {advice}")
    };
    let file = AtomicFile::lock(path).map_err(unusable)?;

    let restored: Result<_> = match fs::read(&file.path) {
        Ok(snapshot) => map
            .restore(&snapshot)
            .map(|()| snapshot)
            .map_err(Into::into),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(map.snapshot()),
        Err(error) => Err(error.into()),
    };
    let snapshot = restored
        .map_err(|error| format!("cannot restore {name}: {error}; move it away to start"))?;

    // Saving now reveals an unusable path before the service accepts a write. The bytes stay the
    // same, because the map has dropped what a mistaken retention or clock made expire.
    file.write(&snapshot).map_err(unusable)?;
    Ok(file)
}

fn save(file: &AtomicFile, map: &Map) -> Result<()> {
    let saved = file.write(&map.snapshot());
    Ok(saved.map_err(|error| format!("cannot save {}: {error}", file.path.display()))?)
}
