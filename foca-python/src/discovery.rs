//! Members of one host find each other through a folder. Each has a locked file there that is named like its address.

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

/// How often a member tries to lock its file. Another one may look at that moment whether it is locked.
const ATTEMPTS_MAX: u32 = 100;
const ATTEMPTS_PAUSE: Duration = Duration::from_millis(5);

pub(crate) struct DiscoveryDir(PathBuf);

impl DiscoveryDir {
    /// Makes the folder if there is none.
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        match DirBuilder::new().mode(0o700).create(path) {
            Err(error) if error.kind() != ErrorKind::AlreadyExists => return Err(error),
            Ok(()) | Err(_) => {}
        }
        // The program may go to another folder, and somebody may change a link.
        let path = path.canonicalize()?;
        let found = path.metadata()?;
        if found.uid() != geteuid().as_raw() || found.mode() & 0o022 != 0 {
            let problem = format!(
                "other users can write to {}, so they could make this member send to any address",
                path.display()
            );
            return Err(io::Error::new(ErrorKind::PermissionDenied, problem));
        }
        Ok(Self(path))
    }

    /// Shows a member to the others until its place is dropped.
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

    /// The addresses of the members that run. Files that others left behind are removed.
    fn members(&self) -> io::Result<Vec<SocketAddr>> {
        let mut members = Vec::new();
        for entry in fs::read_dir(&self.0)? {
            let path = entry?.path();
            let name = path.file_name().and_then(|name| name.to_str());
            let addr = name.and_then(|name| name.parse().ok());
            // It may have gone meanwhile.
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

    /// Makes a member join through those that are there. Later ones join through it.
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

/// The file of a member.
pub(crate) struct Registration {
    path: PathBuf,
    pub(crate) lock: Flock<File>,
}

impl Drop for Registration {
    fn drop(&mut self) {
        // Only who has the lock removes a file, so nobody can have made another one.
        let _ = fs::remove_file(&self.path);
    }
}

/// `None` if a process has locked it.
fn lock(file: File) -> Option<Flock<File>> {
    Flock::lock(file, FlockArg::LockExclusiveNonblock).ok()
}

/// Whether nobody removed the file before it was locked.
fn is_in_folder(file: &File) -> bool {
    file.metadata().is_ok_and(|found| found.nlink() > 0)
}
