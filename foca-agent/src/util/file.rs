//! Closing of written files.

use std::fs::File;
use std::io;

/// Closes a written file. A network file system may report a full disk only now, and dropping the
/// file would ignore that.
pub(crate) fn close(file: File) -> io::Result<()> {
    #[cfg(unix)]
    nix::unistd::close(file)?;
    #[cfg(not(unix))]
    drop(file);
    Ok(())
}

/// Flushes a written file to disk, and closes it.
pub(crate) fn sync_and_close(file: File) -> io::Result<()> {
    file.sync_all()?;
    close(file)
}
