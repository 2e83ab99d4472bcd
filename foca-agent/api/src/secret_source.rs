//! Sources of the cluster secret.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};

use foca_agent_os::error::Failure;
use foca_agent_os::hung_files::watch;
use foca_agent_os::thread::unblock;
use foca_runtime_tokio::Secret;
use foca_runtime_tokio::crypto::{ClusterTag, SealingKey};
#[cfg(unix)]
use tracing::warn;

use crate::reserved_names::SECRET_VARIABLE;

/// Name of the systemd credential that holds the secret.
const CREDENTIAL: &str = "foca-secret";

/// A location from which the secret is read.
#[derive(Clone)]
pub enum Source {
    /// The file of `--secret-file`.
    File(PathBuf),
    /// The environment variable [`SECRET_VARIABLE`].
    Variable,
    /// The file of a systemd credential.
    Credential(PathBuf),
}

impl Source {
    /// Returns where to read the secret from: `file` if given, else the `FOCA_SECRET` environment
    /// variable, else the systemd credential. Returns `None` if none of them is present.
    pub fn find(file: Option<&Path>) -> Option<Self> {
        let credential = || {
            let directory = std::env::var_os("CREDENTIALS_DIRECTORY")?;
            let path = Path::new(&directory).join(CREDENTIAL);
            let is_missing = match std::fs::symlink_metadata(&path) {
                // The unit falls back to a blank line if its secret file does not exist.
                Ok(file) => file.is_file() && file.len() <= 1,
                // An inaccessible credential counts as present, so that reading it reports the
                // error.
                Err(error) => error.kind() == io::ErrorKind::NotFound,
            };
            (!is_missing).then_some(Self::Credential(path))
        };
        file.map(|path| Self::File(path.to_owned()))
            .or_else(|| std::env::var_os(SECRET_VARIABLE).map(|_| Self::Variable))
            .or_else(credential)
    }

    /// Returns the remark to log when a reload finds the secret unchanged.
    pub const fn unchanged_note(&self) -> &'static str {
        match self {
            Self::File(_) => "as before",
            Self::Variable => "as before: only a restart changes a variable",
            Self::Credential(_) => {
                "as before: systemd usually renews credentials only at a restart"
            }
        }
    }

    /// Reads the secret, and checks its keys for `cluster`. May block.
    pub(crate) fn read(&self, cluster: ClusterTag) -> Result<Secret, Failure> {
        let secret = match self {
            Self::File(path) => {
                warn_if_public(path);
                Secret::read(path)
            }
            Self::Credential(path) => Secret::read(path),
            Self::Variable => read_variable(),
        };
        // A file error already includes the path.
        let secret = secret.map_err(|problem| match self {
            Self::File(_) => format!("cannot use the secret file {problem}"),
            Self::Credential(_) | Self::Variable => format!("cannot use {self}: {problem}"),
        });
        let secret = secret.map_err(Failure::Secret)?;
        match secret.keys(cluster) {
            Ok(_) => Ok(secret),
            Err(problem) => Err(Failure::Secret(format!("cannot use {self}: {problem}"))),
        }
    }

    /// Reads the secret for `cluster`, without blocking the thread that drives the node. May never
    /// complete, because the file can be a pipe, and warns if it takes long.
    pub async fn load(&self, cluster: ClusterTag) -> Result<Secret, Failure> {
        let source = self.clone();
        let path = match self {
            Self::File(path) | Self::Credential(path) => Some(path),
            Self::Variable => None,
        };
        let read = watch(path, unblock(move || source.read(cluster))).await;
        read.map_err(|error| Failure::Running(error.to_string()))?
    }

    /// Reads the secret and returns its keys for `cluster`, in order. May block.
    pub fn keys(&self, cluster: ClusterTag) -> Result<Vec<SealingKey>, Failure> {
        let keys = self.read(cluster)?.keys(cluster);
        keys.map_err(|error| Failure::Secret(error.to_string()))
    }
}

fn read_variable() -> io::Result<Secret> {
    let text =
        std::env::var(SECRET_VARIABLE).map_err(|_| io::Error::other("it is not valid UTF-8"))?;
    if Path::new(text.trim()).is_file() {
        let problem = "it names a file, which --secret-file is for";
        return Err(io::Error::other(problem));
    }
    Ok(Secret::from(text))
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => write!(f, "the secret file {path:?}"),
            Self::Variable => write!(f, "the variable {SECRET_VARIABLE}"),
            Self::Credential(_) => write!(f, "the credential {CREDENTIAL}"),
        }
    }
}

/// Warns if the file is world-readable. This is not an error, because container platforms mount
/// secrets that way.
#[cfg(unix)]
fn warn_if_public(path: &Path) {
    use std::os::unix::fs::PermissionsExt as _;
    // Reading a directory fails with an error of its own.
    let is_public = |metadata: std::fs::Metadata| {
        !metadata.is_dir() && metadata.permissions().mode() & 0o004 != 0
    };
    if std::fs::metadata(path).is_ok_and(is_public) {
        warn!("every user of this host can read the secret in {path:?}: chmod 600");
    }
}

#[cfg(not(unix))]
fn warn_if_public(_: &Path) {}
