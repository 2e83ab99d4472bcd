//! The `secret` command, which creates a secret file.

use std::io::{self, Write as _};
use std::path::Path;

use foca_agent_api::keys::cluster_tag;
use foca_agent_os::error::Failure;
#[cfg(unix)]
use foca_agent_os::file::create_private;
use foca_agent_os::file::sync_and_close;
use foca_agent_os::stdout::put;
use foca_runtime_tokio::Secret;

use crate::key_options::SecretOptions;
use crate::passphrase::convert;

/// Generates or converts a secret, and writes it to a new file or to stdout.
pub fn secret(options: &SecretOptions) -> Result<(), Failure> {
    let text = match &options.convert {
        Some(path) => {
            let name = options.cluster.as_deref().filter(|name| !name.is_empty());
            convert(path, cluster_tag(name))?
        }
        None => Secret::generate().map_err(|error| Failure::Running(error.to_string()))? + "\n",
    };
    write_secret(&text, options.file.as_deref())
}

/// Writes the lines of a secret to a new file, or to stdout if `file` is `None`.
fn write_secret(secret: &str, file: Option<&Path>) -> Result<(), Failure> {
    let Some(path) = file else {
        return put(secret);
    };
    create_private(path)
        .and_then(|mut file| {
            let written = write!(file, "{secret}").and_then(|()| sync_and_close(file));
            // This call created the file, and an incomplete one would make a retry fail.
            written.inspect_err(|_| drop(std::fs::remove_file(path)))
        })
        .map_err(|error| {
            let problem = if error.kind() == io::ErrorKind::AlreadyExists {
                "it exists, and a secret is never overwritten".to_owned()
            } else {
                error.to_string()
            };
            Failure::Secret(format!("cannot write {path:?}: {problem}"))
        })
}

/// Creates a new file that only its owner, the system and administrators can read.
#[cfg(windows)]
fn create_private(path: &Path) -> io::Result<std::fs::File> {
    use std::os::windows::fs::OpenOptionsExt as _;
    /// `icacls` arguments that grant full access to the file's owner, the system and
    /// administrators. The accounts are identified by SID, because their names are localised.
    const GRANTS: [&str; 3] = ["*S-1-3-4:F", "*S-1-5-18:F", "*S-1-5-32-544:F"];

    // Without sharing, no process can open the file while it has the inherited permissions.
    let mut options = std::fs::File::options();
    let file = options
        .write(true)
        .create_new(true)
        .share_mode(0)
        .open(path)?;
    // Run `icacls`, because the Windows API would need unsafe code.
    let icacls = std::process::Command::new("icacls")
        .arg(path)
        .args(["/inheritance:r", "/grant:r"])
        .args(GRANTS)
        .output();
    if !icacls.is_ok_and(|icacls| icacls.status.success()) {
        let warning =
            format!("warning: icacls failed, so other users may be able to read {path:?}");
        let _ = writeln!(io::stderr(), "{warning}");
    }
    Ok(file)
}
