//! The directories that hold default control sockets.

use std::ffi::OsStr;
use std::fs::{self, DirBuilder};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::{env, io};

use nix::unistd::{AccessFlags, access, geteuid};

/// The socket directory of an agent that runs as root.
const SYSTEM_DIRECTORY: &str = "/run/foca";

/// A directory in which agents create their control sockets, and clients look for them.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Directory {
    path: PathBuf,
    /// ID of the user who must own the directory and have sole access to it. It is set if the
    /// parent is world-writable, because another user could then create the directory and
    /// impersonate the agent.
    private_to: Option<u32>,
}

impl Directory {
    /// Returns the directories in which an agent tries to create its control socket, in order of
    /// preference.
    pub fn for_agent() -> Vec<Self> {
        let preferred = Self::from_systemd().or_else(|| {
            if geteuid().is_root() {
                Some(Self::trusted(SYSTEM_DIRECTORY))
            } else {
                Self::from_login_manager()
            }
        });
        preferred.into_iter().chain(Self::temporary()).collect()
    }

    /// Returns the directories that client commands search for control sockets.
    pub fn for_client() -> Vec<Self> {
        let mut directories = vec![Self::trusted(SYSTEM_DIRECTORY)];
        let others = Self::from_systemd()
            .into_iter()
            .chain(Self::from_login_manager())
            .chain(Self::temporary());
        for directory in others {
            if !directories.iter().any(|known| known.path == directory.path) {
                directories.push(directory);
            }
        }
        directories
    }

    /// Returns the directory of an agent in the user's login session, if `XDG_RUNTIME_DIR` does not
    /// name it, as under cron.
    pub fn of_login_session() -> Option<Self> {
        if Self::from_login_manager().is_some() {
            return None;
        }
        let uid = geteuid().as_raw();
        let parent = Self {
            path: format!("/run/user/{uid}").into(),
            private_to: Some(uid),
        };
        // The path is a guess, so the parent must be private. Otherwise the search reports why not.
        Some(match parent.verify() {
            Ok(()) => Self::trusted(parent.path.join("foca")),
            Err(_) => parent,
        })
    }

    /// Wraps `path` as a directory that needs no ownership check, because only root or this user
    /// can write to its parent.
    pub fn trusted(path: impl Into<PathBuf>) -> Self {
        Self {
            path: path.into(),
            private_to: None,
        }
    }

    fn private(parent: &Path, uid: u32) -> Self {
        Self {
            path: parent.join(format!("foca-{uid}")),
            private_to: Some(uid),
        }
    }

    pub(crate) fn from_systemd() -> Option<Self> {
        let paths = env::var_os("RUNTIME_DIRECTORY")?;
        let first = paths.as_bytes().split(|byte| *byte == b':').next()?;
        (!first.is_empty()).then(|| Self::trusted(OsStr::from_bytes(first)))
    }

    fn from_login_manager() -> Option<Self> {
        let parent = env::var_os("XDG_RUNTIME_DIR").filter(|parent| !parent.is_empty())?;
        Some(Self::trusted(Path::new(&parent).join("foca")))
    }

    /// Returns the temporary directories that may hold the control socket. `/tmp` comes before
    /// `TMPDIR`, which can differ between a service and a shell of the same user.
    fn temporary() -> impl Iterator<Item = Self> {
        let common = PathBuf::from("/tmp");
        let own = Some(env::temp_dir()).filter(|own| own.is_absolute() && *own != common);
        let parents = [common].into_iter().chain(own);
        parents.map(|parent| Self::private(&parent, geteuid().as_raw()))
    }

    /// Returns the path of the directory, which need not exist.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Creates the directory if it is missing, and then checks its owner and mode if it must be
    /// private. The parent directory must already exist.
    pub fn create(&self) -> io::Result<()> {
        let mode = self.private_to.map_or(0o750, |_| 0o700);
        match DirBuilder::new().mode(mode).create(&self.path) {
            Err(error) if !self.path.is_dir() => Err(error),
            _ => self.verify(),
        }
    }

    /// Checks that an agent could create a socket here, without changing any file.
    pub fn check(&self) -> io::Result<()> {
        let nearest = match self.path.parent() {
            Some(parent) if fs::symlink_metadata(&self.path).is_err() => parent,
            _ => self.verify().map(|()| self.path())?,
        };
        Ok(access(nearest, AccessFlags::W_OK | AccessFlags::X_OK)?)
    }

    /// Checks that the directory exists, belongs to the expected user and is closed to all others.
    /// Always succeeds for a directory that need not be private.
    pub fn verify(&self) -> io::Result<()> {
        let Some(uid) = self.private_to else {
            return Ok(());
        };
        let found = fs::symlink_metadata(&self.path)?;
        let mode = found.mode() & 0o777;
        let problem = if !found.is_dir() {
            "it is a file or a symbolic link".to_owned()
        } else if found.uid() != uid {
            format!("it belongs to user {}", found.uid())
        } else if mode & 0o077 != 0 {
            format!("its mode is {mode:o}, but must be 700")
        } else {
            return Ok(());
        };
        Err(io::Error::other(problem))
    }
}

#[cfg(test)]
mod tests {
    use std::fs::Permissions;
    use std::os::unix::fs::{PermissionsExt as _, symlink};

    use super::*;

    fn assert_rejected(directory: &Directory, problem: &str) {
        for outcome in [directory.check(), directory.create(), directory.verify()] {
            assert_eq!(outcome.expect_err(problem).to_string(), problem);
        }
    }

    #[test]
    fn private_directory_is_verified() {
        let parent = tempfile::tempdir().expect("a directory");
        let parent = parent.path();
        let uid = geteuid().as_raw();
        let directory = Directory::private(parent, uid);
        directory.check().expect("it can be created");
        assert!(!directory.path.exists());
        directory.create().expect("it is new");
        directory.create().expect("it is ours");

        fs::set_permissions(&directory.path, Permissions::from_mode(0o730)).expect("it is ours");
        assert_rejected(&directory, "its mode is 730, but must be 700");

        let foreign = Directory::private(parent, uid + 1);
        foreign.create().expect_err("we own what we create");
        assert_rejected(&foreign, &format!("it belongs to user {uid}"));

        fs::remove_dir(&directory.path).expect("it is empty");
        symlink(&foreign.path, &directory.path).expect("a link");
        assert_rejected(&directory, "it is a file or a symbolic link");
    }
}
