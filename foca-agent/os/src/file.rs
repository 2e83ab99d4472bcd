//! Creation of private files, and closing of written files.

use std::fs::File;
use std::io;
use std::path::Path;

/// Creates a new file. On Unix, only its owner can read it.
pub fn create_private(path: &Path) -> io::Result<File> {
    let mut options = File::options();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options.write(true).create_new(true).open(path)
}

/// Closes a written file. A network file system may report a full disk only now, and dropping the
/// file would ignore that.
pub fn close(file: File) -> io::Result<()> {
    #[cfg(unix)]
    nix::unistd::close(file)?;
    #[cfg(not(unix))]
    drop(file);
    Ok(())
}

/// Flushes a written file to disk, and closes it.
pub fn sync_and_close(file: File) -> io::Result<()> {
    file.sync_all()?;
    close(file)
}
