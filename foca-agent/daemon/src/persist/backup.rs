//! Backups of foreign files that `-f` or `--members-json` would replace.
//!
//! Other programs take their configuration from `-f`, so the mistake is likely. The agent starts
//! anyway, because scripts create these files with a placeholder.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, BufReader, ErrorKind, Read as _};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use foca_agent_os::file::{create_private, sync_and_close};
use foca_runtime_tokio::read_text_file;
use tracing::warn;

use crate::persist::atomic_file::{AtomicFile, keep_owner};
use crate::persist::members_json;

/// Size limit of a list of addresses, which is enough for 300,000 members.
const ADDRESSES_BYTES_MAX: u64 = 16 * 1_024 * 1_024;

/// Warns if `file` has contents that no agent wrote, and keeps them in a backup.
pub(crate) fn back_up_foreign(file: &AtomicFile) {
    let path = file.path();
    if !is_foreign(path) {
        return;
    }
    let outcome = match find_backup(file).map_or_else(|| create_backup(file), Ok) {
        Ok(backup) => format!("its contents are kept in {backup:?}"),
        Err(error) => format!("its contents are lost, because the backup failed: {error}"),
    };
    warn_replaced(path, &outcome);
}

/// Warns like [`back_up_foreign`], but writes nothing.
pub(crate) fn report_foreign(file: &AtomicFile) {
    if is_foreign(file.path()) {
        warn_replaced(file.path(), "a start first tries to make a backup");
    }
}

fn warn_replaced(path: &Path, outcome: &str) {
    warn!(
        "{path:?} is not a member list, and is replaced by one: {outcome}; -f and --members-json \
         name output files, and --config the config file"
    );
}

/// Returns whether the file exists, and is neither empty nor a member list in either format.
fn is_foreign(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|metadata| metadata.len() > 0)
        && !File::open(path).is_ok_and(members_json::is_member_list)
        && read_addresses(path).is_none()
}

/// Returns the contents of the file if it has nothing but addresses.
pub(crate) fn read_addresses(path: &Path) -> Option<String> {
    let is_address = |line: &str| line.parse::<SocketAddr>().is_ok();
    let text = read_text_file(path, ADDRESSES_BYTES_MAX).ok()?;
    text.split_whitespace().all(is_address).then_some(text)
}

/// Returns the name of every backup of `path`, without its number.
fn backup_prefix(path: &Path) -> OsString {
    let mut prefix = path.file_name().unwrap_or_default().to_owned();
    prefix.push(".backup-");
    prefix
}

/// Returns an earlier backup that has the same contents as `file`.
fn find_backup(file: &AtomicFile) -> Option<PathBuf> {
    let prefix = backup_prefix(file.path());
    let mut entries = fs::read_dir(file.directory()).ok()?.flatten();
    let backup = entries.find(|entry| {
        let name = entry.file_name();
        // A link could lead to the file that is about to be replaced.
        name.as_encoded_bytes()
            .starts_with(prefix.as_encoded_bytes())
            && entry.file_type().is_ok_and(|kind| kind.is_file())
            && have_same_contents(&entry.path(), file.path()).unwrap_or(false)
    });
    Some(file.path().with_file_name(backup?.file_name()))
}

fn have_same_contents(a: &Path, b: &Path) -> io::Result<bool> {
    let (a, b) = (File::open(a)?, File::open(b)?);
    if a.metadata()?.len() != b.metadata()?.len() {
        return Ok(false);
    }
    for (a, b) in BufReader::new(a).bytes().zip(BufReader::new(b).bytes()) {
        if a? != b? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Copies or else renames the file to the first unused backup name, and returns that.
///
/// A copy is preferred, because the member list then inherits the file's owner and mode.
fn create_backup(file: &AtomicFile) -> io::Result<PathBuf> {
    let path = file.path();
    let (backup, copy) = create_empty_backup(path)?;

    // The copy must not take the space that the agent needs to start.
    let copied = copy_file(path, copy).and_then(|()| file.probe(members_json::EMPTY));

    // Renaming needs neither read access nor free space.
    if let Err(error) = copied
        && fs::rename(path, &backup).is_err()
    {
        let _ = fs::remove_file(&backup);
        return Err(error);
    }
    Ok(backup)
}

/// Creates a private file under the first unused backup name.
fn create_empty_backup(path: &Path) -> io::Result<(PathBuf, File)> {
    let mut number = 1_u64;
    loop {
        let mut name = backup_prefix(path);
        name.push(number.to_string());
        let backup = path.with_file_name(name);
        match create_private(&backup) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => number += 1,
            opened => return Ok((backup, opened?)),
        }
    }
}

fn copy_file(path: &Path, mut copy: File) -> io::Result<()> {
    let mut original = File::open(path)?;
    let metadata = original.metadata()?;
    // With another owner or group, the same mode would admit other users. The copy stays private
    // then, because it can be a secret.
    if keep_owner(&copy, &metadata).is_ok() {
        copy.set_permissions(metadata.permissions())?;
    }
    io::copy(&mut original, &mut copy)?;
    sync_and_close(copy)
}
