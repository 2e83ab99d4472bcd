//! Atomic file replacement: readers see either the old contents or the new.

use std::ffi::{OsStr, OsString};
use std::fs::{self, File, Metadata};
use std::hash::{BuildHasher as _, Hasher as _, RandomState};
use std::io::{self, ErrorKind, Write as _};
use std::path::{Path, PathBuf};

use foca_agent_os::file::close;

/// Suffix of temporary files.
const TEMPORARY: &str = ".tmp";

#[derive(Debug)]
pub(crate) struct AtomicFile {
    path: PathBuf,
    is_private: bool,
    /// The function that flushes a file or directory to disk, or `None` if the file need not
    /// survive a power loss.
    sync: Option<fn(&File) -> io::Result<()>>,
}

/// The owner of the new file that replaces an old one: the old file's owner, or the agent's user.
#[derive(Clone, Copy, Eq, PartialEq)]
enum Owner {
    Kept,
    Agent,
}

impl AtomicFile {
    /// Creates a handle for the file at `path`, without writing to it. Symbolic links are resolved
    /// now, even if their target does not exist.
    ///
    /// # Errors
    ///
    /// Fails if the path refers to an open file descriptor, or to something other than a regular
    /// file. Replacing a directory or a device would destroy it.
    pub(crate) fn new(path: &Path) -> io::Result<Self> {
        match fs::metadata(path) {
            Ok(metadata) if !metadata.is_file() => return Err(unsuitable("not a regular file")),
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            Ok(_) | Err(_) => {}
        }
        let file = Self {
            path: path.to_owned(),
            is_private: false,
            sync: None,
        };
        // For example /dev/stdout, which leads to /proc/self/fd/1 and from there to any file.
        let directory = fs::canonicalize(file.directory()).unwrap_or_default();
        if directory.starts_with("/proc") || directory.starts_with("/dev/fd") {
            return Err(unsuitable("not a regular file"));
        }
        if let Ok(target) = fs::read_link(path) {
            return Self::new(&file.directory().join(target));
        }
        if path.file_name().is_none() {
            return Err(unsuitable("not the name of a file"));
        }
        Ok(file)
    }

    /// Makes every later write leave the file readable only by its owner.
    pub(crate) fn private(self) -> Self {
        let is_private = true;
        Self { is_private, ..self }
    }

    /// Makes [`replace`](Self::replace) flush to disk before it returns.
    pub(crate) fn durable(self) -> Self {
        Self {
            sync: Some(File::sync_all),
            ..self
        }
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    pub(crate) fn directory(&self) -> &Path {
        let parent = self.path.parent();
        parent
            .filter(|parent| !parent.as_os_str().is_empty())
            .unwrap_or_else(|| Path::new("."))
    }

    /// Replaces the file's contents. On error the file is unchanged, unless only the final flush
    /// failed.
    ///
    /// An atomic replacement is impossible if the file is a mount point, or if another user owns
    /// the file or its directory. The file is then overwritten in place, and readers may see a mix
    /// of two versions. A full disk does not trigger this fallback. If overwriting fails too, the
    /// file is replaced by one that the agent's user owns.
    pub(crate) fn replace(&self, contents: &str) -> io::Result<()> {
        match self.write_and_rename(contents, Owner::Kept) {
            Err(error) if is_access_error(&error) => self.overwrite(contents).or_else(|in_place| {
                // A full disk says more than the reason for writing in place.
                let cause = if is_disk_full(&in_place) {
                    in_place
                } else {
                    error
                };
                self.write_and_rename(contents, Owner::Agent)
                    .map_err(|_| cause)
            }),
            outcome => outcome,
        }
    }

    /// Checks that [`replace`](Self::replace) would succeed, without changing the file.
    pub(crate) fn probe(&self, contents: &str) -> io::Result<()> {
        let temporary = self.temporary();
        let written = self.write_temporary(&temporary, contents, Owner::Agent);
        let _ = fs::remove_file(&temporary);
        match written {
            Err(error) if is_access_error(&error) => {
                let in_place = File::options().write(true).open(&self.path);
                in_place.map(drop).map_err(|_| error)
            }
            outcome => outcome,
        }
    }

    /// Returns whether the file exists and has the length of `contents`.
    pub(crate) fn is_intact(&self, contents: &str) -> bool {
        fs::metadata(&self.path).is_ok_and(|metadata| metadata.len() == contents.len() as u64)
    }

    /// Removes temporary files left by an agent that was killed during a write.
    pub(crate) fn remove_leftovers(&self) {
        let entries = fs::read_dir(self.directory())
            .into_iter()
            .flatten()
            .flatten();
        for entry in entries.filter(|entry| self.is_temporary(&entry.file_name())) {
            // Best effort: a leftover file only takes space.
            let _ = fs::remove_file(entry.path());
        }
    }

    /// Writes a temporary file and renames it over this one.
    fn write_and_rename(&self, contents: &str, owner: Owner) -> io::Result<()> {
        let temporary = self.temporary();
        let replaced = self
            .write_temporary(&temporary, contents, owner)
            .and_then(|()| fs::rename(&temporary, &self.path));
        if replaced.is_err() {
            let _ = fs::remove_file(&temporary);
        }
        replaced?;
        self.sync_directory()
    }

    fn sync(&self, file: &File) -> io::Result<()> {
        self.sync.map_or(Ok(()), |sync| sync(file))
    }

    /// Flushes the file's directory to disk, so that a rename survives a power loss. Does nothing
    /// if the file need not be durable.
    fn sync_directory(&self) -> io::Result<()> {
        // Only Unix can open a directory as a file.
        if self.sync.is_none() || cfg!(not(unix)) {
            return Ok(());
        }
        match self.sync(&File::open(self.directory())?) {
            // Some network and FUSE file systems cannot sync a directory.
            Err(error)
                if matches!(
                    error.kind(),
                    ErrorKind::InvalidInput | ErrorKind::Unsupported
                ) =>
            {
                Ok(())
            }
            outcome => outcome,
        }
    }

    fn overwrite(&self, contents: &str) -> io::Result<()> {
        // Another user may have put a link there.
        if !fs::symlink_metadata(&self.path)?.is_file() {
            return Err(unsuitable("not a regular file"));
        }
        let mut file = File::options().write(true).open(&self.path)?;
        file.write_all(contents.as_bytes())?;
        file.set_len(contents.len() as u64)?;
        self.sync(&file)?;
        close(file)
    }

    /// Returns a fresh path for a temporary file.
    ///
    /// It is in the same directory because a rename is atomic only within a file system, and it is
    /// unpredictable so that other users cannot create it first.
    fn temporary(&self) -> PathBuf {
        let random = RandomState::new().build_hasher().finish();
        let name = self.path.file_name().unwrap_or_default();
        let mut temporary = OsString::from(".");
        temporary.push(name);
        temporary.push(format!(".{random:016x}{TEMPORARY}"));
        self.path.with_file_name(temporary)
    }

    /// Returns whether `name` has the form that [`temporary`](Self::temporary) generates.
    fn is_temporary(&self, name: &OsStr) -> bool {
        let own = self.path.file_name().unwrap_or_default().as_encoded_bytes();
        let random = name
            .as_encoded_bytes()
            .strip_prefix(b".")
            .and_then(|name| name.strip_prefix(own)?.strip_prefix(b"."))
            .and_then(|name| name.strip_suffix(TEMPORARY.as_bytes()));
        random.is_some_and(|random| random.len() == 16 && random.iter().all(u8::is_ascii_hexdigit))
    }

    fn write_temporary(&self, temporary: &Path, contents: &str, owner: Owner) -> io::Result<()> {
        let mut file = File::create_new(temporary)?;
        // Set owner and mode while the file is still empty.
        if let Ok(replaced) = fs::metadata(&self.path) {
            if owner == Owner::Kept {
                keep_owner(&file, &replaced)?;
            }
            file.set_permissions(replaced.permissions())?;
        }
        #[cfg(unix)]
        if self.is_private {
            file.set_permissions(std::os::unix::fs::PermissionsExt::from_mode(0o600))?;
        }
        file.write_all(contents.as_bytes())?;
        // Otherwise the rename can reach the disk first, and a power loss leaves an empty file.
        self.sync(&file)?;
        close(file)
    }
}

#[cfg(unix)]
pub(crate) fn keep_owner(file: &File, replaced: &Metadata) -> io::Result<()> {
    use std::os::unix::fs::{MetadataExt as _, fchown};
    let ours = file.metadata()?;
    if (ours.uid(), ours.gid()) == (replaced.uid(), replaced.gid()) {
        return Ok(());
    }
    fchown(file, Some(replaced.uid()), Some(replaced.gid()))
}

#[cfg(not(unix))]
pub(crate) fn keep_owner(_: &File, _: &Metadata) -> io::Result<()> {
    Ok(())
}

/// Returns whether an error comes from permissions or a mount rather than from the disk. If so,
/// overwriting the file in place may still work, and a failed attempt leaves its contents intact.
fn is_access_error(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem | ErrorKind::ResourceBusy
    )
}

fn is_disk_full(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded
    )
}

fn unsuitable(problem: &'static str) -> io::Error {
    io::Error::new(ErrorKind::InvalidInput, problem)
}

#[cfg(test)]
mod tests {
    use tempfile::TempDir;

    use super::*;

    fn names(directory: &TempDir) -> Vec<OsString> {
        let entries = fs::read_dir(directory).unwrap();
        entries.map(|entry| entry.unwrap().file_name()).collect()
    }

    #[test]
    fn replacing_keeps_the_file_of_open_readers() {
        let directory = TempDir::new().unwrap();
        let file = AtomicFile::new(&directory.path().join("members")).unwrap();
        file.replace("old\n").unwrap();
        let mut reader = File::open(file.path()).unwrap();
        file.replace("new\n").unwrap();
        assert_eq!(io::read_to_string(&mut reader).unwrap(), "old\n");
        assert_eq!(fs::read_to_string(file.path()).unwrap(), "new\n");
        assert_eq!(names(&directory), ["members"]);
    }

    #[test]
    fn only_regular_files_are_replaced() {
        let directory = TempDir::new().unwrap();
        assert!(AtomicFile::new(directory.path()).is_err());
        assert!(AtomicFile::new(Path::new("")).is_err());
        assert!(AtomicFile::new(Path::new("/")).is_err());
        #[cfg(unix)]
        assert!(AtomicFile::new(Path::new("/dev/null")).is_err());
        let missing = AtomicFile::new(&directory.path().join("missing/members")).unwrap();
        assert_eq!(missing.replace("").unwrap_err().kind(), ErrorKind::NotFound);
    }

    #[cfg(unix)]
    #[test]
    fn symbolic_link_is_kept() {
        let directory = TempDir::new().unwrap();
        let target = directory.path().join("target");
        let link = directory.path().join("link");
        fs::write(&target, "old\n").unwrap();
        std::os::unix::fs::symlink(&target, &link).unwrap();
        AtomicFile::new(&link).unwrap().replace("new\n").unwrap();
        assert!(fs::symlink_metadata(&link).unwrap().is_symlink());
        assert_eq!(fs::read_to_string(&target).unwrap(), "new\n");
    }

    #[cfg(unix)]
    #[test]
    fn dangling_link_is_kept() {
        let directory = TempDir::new().unwrap();
        let first = directory.path().join("first");
        let second = directory.path().join("second");
        std::os::unix::fs::symlink("second", &first).unwrap();
        std::os::unix::fs::symlink(directory.path().join("target"), &second).unwrap();
        AtomicFile::new(&first).unwrap().replace("new\n").unwrap();
        for link in [first, second] {
            assert!(fs::symlink_metadata(&link).unwrap().is_symlink());
        }
        let target = fs::read_to_string(directory.path().join("target"));
        assert_eq!(target.unwrap(), "new\n");
    }

    #[cfg(unix)]
    #[test]
    fn file_mode_is_kept() {
        use std::os::unix::fs::PermissionsExt as _;
        let directory = TempDir::new().unwrap();
        let path = directory.path().join("members");
        let mode = || fs::metadata(&path).unwrap().permissions().mode() & 0o777;
        let file = AtomicFile::new(&path).unwrap();
        file.replace("old\n").unwrap();
        for wanted in [0o600, 0o664] {
            fs::set_permissions(&path, fs::Permissions::from_mode(wanted)).unwrap();
            file.replace("new\n").unwrap();
            assert_eq!(mode(), wanted);
        }
    }

    #[cfg(unix)]
    #[test]
    fn file_owner_is_kept() {
        use std::os::unix::fs::{MetadataExt as _, chown};
        let directory = TempDir::new().unwrap();
        let path = directory.path().join("members");
        fs::write(&path, "old\n").unwrap();
        let owner = || {
            fs::metadata(&path)
                .map(|file| (file.uid(), file.gid()))
                .unwrap()
        };
        // Only root can change the owner of a file. Other users test that it stays.
        let wanted = match chown(&path, Some(12_345), Some(54_321)) {
            Ok(()) => (12_345, 54_321),
            Err(_) => owner(),
        };
        AtomicFile::new(&path).unwrap().replace("new\n").unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "new\n");
        assert_eq!(owner(), wanted);
    }

    #[test]
    fn only_leftover_temporary_files_are_removed() {
        let directory = TempDir::new().unwrap();
        let file = AtomicFile::new(&directory.path().join("members")).unwrap();
        let others = [
            ".members.0123456789abcdeg.tmp",
            ".members.tmp",
            "x.members.0123456789abcdef.tmp",
        ];
        for name in others.into_iter().chain([".members.0123456789abcdef.tmp"]) {
            fs::write(directory.path().join(name), "").unwrap();
        }
        fs::write(file.temporary(), "half a li").unwrap();
        file.remove_leftovers();
        let mut names = names(&directory);
        names.sort();
        assert_eq!(names, others);
    }

    #[test]
    fn shortened_or_removed_file_is_detected() {
        let directory = TempDir::new().unwrap();
        let file = AtomicFile::new(&directory.path().join("members")).unwrap();
        assert!(!file.is_intact("list\n"));
        file.replace("list\n").unwrap();
        assert!(file.is_intact("list\n"));
        fs::write(file.path(), "").unwrap();
        assert!(!file.is_intact("list\n"));
    }

    #[test]
    fn temporary_file_names_are_unpredictable() {
        let directory = TempDir::new().unwrap();
        let name = format!(".members.{}.tmp", std::process::id());
        fs::create_dir(directory.path().join(name)).unwrap();
        let file = AtomicFile::new(&directory.path().join("members")).unwrap();
        file.replace("whole\n").unwrap();
        assert_eq!(fs::read_to_string(file.path()).unwrap(), "whole\n");
        assert_ne!(file.temporary(), file.temporary());
    }

    #[cfg(unix)]
    #[test]
    fn durable_file_is_synced_before_the_rename_and_its_directory_after() {
        fn fail_if(fails: bool) -> io::Result<()> {
            if fails {
                Err(io::Error::other("sync"))
            } else {
                Ok(())
            }
        }
        let directory = TempDir::new().unwrap();
        let mut file = AtomicFile::new(&directory.path().join("state"))
            .unwrap()
            .durable();
        assert!(file.sync.is_some());
        file.replace("old").unwrap();

        file.sync = Some(|file| fail_if(file.metadata()?.is_file()));
        assert!(file.replace("new").is_err());
        assert_eq!(fs::read_to_string(file.path()).unwrap(), "old");
        assert_eq!(names(&directory), ["state"]);
        assert!(file.overwrite("old").is_err());

        file.sync = Some(|file| fail_if(file.metadata()?.is_dir()));
        assert!(file.replace("new").is_err());
        assert_eq!(fs::read_to_string(file.path()).unwrap(), "new");
    }
}
