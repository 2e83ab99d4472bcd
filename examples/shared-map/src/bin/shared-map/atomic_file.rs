// SPDX-License-Identifier: CC0-1.0
//! A file with one writer, which a crash leaves with either its old or its new content.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::{self, Path, PathBuf};

use fs4::{FileExt, TryLockError};

pub(crate) struct AtomicFile {
    /// Links are resolved only once, so that writes stay beside the lock.
    pub(crate) path: PathBuf,
    /// The system releases the lock when the process ends, even in a crash.
    _lock: File,
}

impl AtomicFile {
    /// Becomes the only writer of `path`, which need not exist yet.
    pub(crate) fn lock(path: &Path) -> io::Result<Self> {
        let path = follow_links(path)?;
        let (directory, name) = directory_and_name(&path)?;

        // A lock on the file itself would be lost with each replacement.
        let lock = open_lock(&directory.join(format!(".{name}.lock")))?;
        FileExt::try_lock(&lock).map_err(|error| match error {
            TryLockError::WouldBlock => io::Error::other("another process uses it"),
            TryLockError::Error(error) => error,
        })?;

        // A writer that was killed has left its temporary file, which may fill the disk.
        let prefix = temporary_prefix(&name);
        for entry in fs::read_dir(directory)?.flatten() {
            if entry.file_name().to_string_lossy().starts_with(&prefix) {
                let _ = fs::remove_file(entry.path());
            }
        }

        Ok(Self { path, _lock: lock })
    }

    /// Replaces the content, and waits until it is on the disk.
    pub(crate) fn write(&self, content: &[u8]) -> io::Result<()> {
        let (directory, name) = directory_and_name(&self.path)?;

        // A rename cannot leave its file system. After an error, dropping this file deletes it.
        let mut file = tempfile::NamedTempFile::with_prefix_in(temporary_prefix(&name), directory)?;
        if let Ok(previous) = fs::metadata(&self.path) {
            #[cfg(unix)]
            {
                use std::os::unix::fs::{MetadataExt, fchown};
                // Only root may set the owner, but any member of a group may set that.
                let _ = fchown(&file, Some(previous.uid()), None);
                let _ = fchown(&file, None, Some(previous.gid()));
            }
            file.as_file().set_permissions(previous.permissions())?;
        }
        file.write_all(content)?;
        file.as_file().sync_all()?;

        // The rename survives a power failure only once the directory is synced.
        file.persist(&self.path)?;
        #[cfg(unix)]
        if let Err(error) = File::open(directory)?.sync_all() {
            // Some network and FUSE file systems cannot sync a directory.
            if ![ErrorKind::InvalidInput, ErrorKind::Unsupported].contains(&error.kind()) {
                return Err(error);
            }
        }
        Ok(())
    }
}

/// Opens or creates a lock file. If another user has left it behind, read access is enough, except
/// on NFS.
fn open_lock(path: &Path) -> io::Result<File> {
    File::options()
        .create(true)
        .write(true)
        .truncate(false)
        .open(path)
        .or_else(|error| File::open(path).map_err(|_| error))
        .map_err(|error| io::Error::other(format!("cannot open {}: {error}", path.display())))
}

/// Returns the file that `path` leads to, because a rename would replace a symbolic link itself.
/// Unlike with `canonicalize`, the file need not exist.
fn follow_links(path: &Path) -> io::Result<PathBuf> {
    // This also fails for a cycle of links.
    match fs::metadata(path) {
        Ok(metadata) if !metadata.is_file() => return Err(io::Error::other("not a regular file")),
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
        _ => {}
    }

    match fs::read_link(path) {
        Ok(target) => follow_links(&path.with_file_name(target)),
        Err(_) if path.to_string_lossy().ends_with(path::is_separator) => {
            Err(ErrorKind::NotFound.into())
        }
        Err(_) => {
            let path = path::absolute(path)?;
            let (directory, _) = directory_and_name(&path)?;
            let name = path.file_name().unwrap_or_default();
            Ok(directory.canonicalize()?.join(name))
        }
    }
}

fn directory_and_name(path: &Path) -> io::Result<(&Path, String)> {
    let parts = path.parent().zip(path.file_name());
    let (directory, name) = parts.ok_or(ErrorKind::InvalidFilename)?;
    Ok((directory, name.display().to_string()))
}

fn temporary_prefix(name: &str) -> String {
    format!(".{name}.partial-")
}
