// SPDX-License-Identifier: CC0-1.0
//! The snapshot file. All its I/O runs on one blocking thread.

use std::fs::{self, File};
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use shared_map::Map;
use tokio::task::{JoinHandle, spawn_blocking};

use crate::Result;

const SAVE_INTERVAL: Duration = Duration::from_secs(10);

pub(crate) struct SnapshotFile {
    /// Dropping this stops the writer.
    running: mpsc::Sender<()>,
    writer: JoinHandle<Result<()>>,
}

impl SnapshotFile {
    /// Restores the map from the file, if that exists, and starts to save changes.
    pub(crate) async fn open(path: PathBuf, map: Map) -> Result<Self> {
        let restored = spawn_blocking(move || restore(&path, &map).map(|()| (path, map)));
        let (path, map) = restored.await??;
        let mut changes = map.changes();
        let (running, stop) = mpsc::channel();
        let writer = spawn_blocking(move || {
            let mut has_failed = false;
            while stop.recv_timeout(SAVE_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                if has_failed || !changes.is_empty() {
                    changes = changes.resubscribe();
                    let saved = save(&path, &map).inspect_err(|error| tracing::warn!("{error}"));
                    has_failed = saved.is_err();
                }
            }
            save(&path, &map)
        });
        Ok(Self { running, writer })
    }

    /// Saves the map a last time.
    pub(crate) async fn close(self) -> Result<()> {
        drop(self.running);
        self.writer.await?
    }
}

fn restore(path: &Path, map: &Map) -> Result<()> {
    let restored: Result<()> = match fs::read(path) {
        Ok(snapshot) => map.restore(&snapshot).map_err(Into::into),
        // Saving now reveals an unusable path at startup.
        Err(error) if error.kind() == ErrorKind::NotFound => return save(path, map),
        Err(error) => Err(error.into()),
    };
    let path = path.display();
    Ok(restored
        .map_err(|error| format!("cannot restore {path}: {error}; move it away to start"))?)
}

/// Replaces the file atomically, so that a crash leaves the previous snapshot intact.
fn save(path: &Path, map: &Map) -> Result<()> {
    let mut temporary = path.as_os_str().to_owned();
    temporary.push(".tmp");
    let saved = File::create(&temporary).and_then(|mut file| {
        file.write_all(&map.snapshot())?;
        file.sync_all()?;
        fs::rename(&temporary, path)
    });
    Ok(saved.map_err(|error| format!("cannot save {}: {error}", path.display()))?)
}
