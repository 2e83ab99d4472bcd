//! Peer discovery on one host, through a directory of lock files named after the nodes' addresses.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, ErrorKind};
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use foca_runtime_tokio::{NodeConfig, NodeId, PostcardCodec};
use nix::fcntl::{Flock, FlockArg};
use nix::unistd::geteuid;

type Config = NodeConfig<NodeId, PostcardCodec>;

/// Maximum number of attempts to lock this node's file in the discovery directory. An attempt can
/// fail because a peer that scans the directory locks each file briefly.
const ATTEMPTS_MAX: u32 = 100;
const ATTEMPTS_PAUSE: Duration = Duration::from_millis(5);

pub(crate) struct DiscoveryDir(PathBuf);

impl DiscoveryDir {
    /// Opens the directory, creating it if necessary. Fails if other users can write to it.
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        match DirBuilder::new().mode(0o700).create(path) {
            Err(error) if error.kind() != ErrorKind::AlreadyExists => return Err(error),
            Ok(()) | Err(_) => {}
        }
        // The working directory or a symlink may change later.
        let path = path.canonicalize()?;
        let found = path.metadata()?;
        if found.uid() != geteuid().as_raw() || found.mode() & 0o022 != 0 {
            let problem = format!(
                "other users can write to {}, which would let them inject seed addresses",
                path.display()
            );
            return Err(io::Error::new(ErrorKind::PermissionDenied, problem));
        }
        Ok(Self(path))
    }

    /// Publishes `addr` in the directory until the registration is dropped.
    pub(crate) fn enter(&self, addr: SocketAddr) -> io::Result<Registration> {
        let path = self.0.join(addr.to_string());
        for _ in 0..ATTEMPTS_MAX {
            let mut options = OpenOptions::new();
            let options = options.write(true).create(true).truncate(false);
            match lock(options.mode(0o600).open(&path)?) {
                Some(lock) if is_in_folder(&lock) => return Ok(Registration { path, lock }),
                Some(_) | None => thread::sleep(ATTEMPTS_PAUSE),
            }
        }
        let problem = format!("another process has locked {}", path.display());
        Err(io::Error::other(problem))
    }

    /// Returns the addresses of running nodes, and removes stale lock files.
    fn members(&self) -> io::Result<Vec<SocketAddr>> {
        let mut members = Vec::new();
        for entry in fs::read_dir(&self.0)? {
            let path = entry?.path();
            let name = path.file_name().and_then(|name| name.to_str());
            let addr = name.and_then(|name| name.parse().ok());
            // The file may have been removed since the directory was read.
            let (Some(addr), Ok(file)) = (addr, File::open(&path)) else {
                continue;
            };
            match lock(file) {
                None => members.push(addr),
                Some(lock) if is_in_folder(&lock) => fs::remove_file(&path)?,
                Some(_) => {}
            }
        }
        Ok(members)
    }

    /// Adds the registered peers, if there are any, to the seeds of `node`.
    pub(crate) fn join(self, own: SocketAddr, node: Config) -> io::Result<Config> {
        if self.members()?.iter().all(|addr| *addr == own) {
            return Ok(node);
        }
        let name = self.0.display().to_string();
        let node = node.seed_names([name.clone()]);
        Ok(node.resolver(move |seed| match seed == name {
            true => self.members(),
            false => Ok(seed.to_socket_addrs()?.collect()),
        }))
    }
}

/// A node's lock file, which is removed on drop.
pub(crate) struct Registration {
    path: PathBuf,
    pub(crate) lock: Flock<File>,
}

impl Drop for Registration {
    fn drop(&mut self) {
        // Only the lock holder removes a file, so the path still refers to this one.
        let _ = fs::remove_file(&self.path);
    }
}

/// Locks the file, or returns `None` if it is already locked.
fn lock(file: File) -> Option<Flock<File>> {
    Flock::lock(file, FlockArg::LockExclusiveNonblock).ok()
}

/// Returns whether the file is still linked. It may have been removed before it was locked.
fn is_in_folder(file: &File) -> bool {
    file.metadata().is_ok_and(|found| found.nlink() > 0)
}
