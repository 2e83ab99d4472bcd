//! `secret --convert`, which migrates a secret file that has passphrases.

use std::path::Path;

use argon2::{Algorithm, Argon2, Params, Version};
use foca_agent_os::error::Failure;
use foca_runtime_tokio::Secret;
use foca_runtime_tokio::crypto::ClusterTag;
use foca_runtime_tokio::error::SecretError;
use tracing::warn;

/// A shorter line has never been accepted as a passphrase.
const CHARS_MIN: usize = 12;

const ARGON2_KIB: u32 = 19 * 1_024;
const ARGON2_PASSES: u32 = 2;

/// Returns the keys that the lines of the file at `path` stand for in `cluster`, one per line.
pub(crate) fn convert(path: &Path, cluster: ClusterTag) -> Result<String, Failure> {
    let secret = Secret::read(path);
    let secret = secret.map_err(|error| Failure::Secret(format!("cannot read {error}")))?;
    let failure = |problem| Failure::Secret(format!("cannot convert {path:?}: {problem}"));
    let (text, passphrases) = to_keys(&secret, cluster).map_err(failure)?;

    let keys = Secret::from(&*text).keys(cluster);
    let keys = keys.map_err(|error| failure(error.to_string()))?;
    for ((line, _), key) in secret.entries().zip(keys) {
        if passphrases.contains(&line) {
            warn!(
                "line {line} becomes the key {}, which `foca-agent keys` must list for the running \
                 cluster. Whoever guesses that line still has the key, so change the secret after \
                 the upgrade",
                key.id()
            );
        }
    }
    Ok(text)
}

/// Returns the text of a secret with only keys, and the numbers of the lines that were passphrases.
fn to_keys(secret: &Secret, cluster: ClusterTag) -> Result<(String, Vec<usize>), String> {
    let mut text = String::new();
    let mut passphrases = Vec::new();
    for (number, line) in secret.entries() {
        if is_pem_header(line) {
            return Err(format!(
                "line {number} is a PEM header, so anyone knows its key and can join the cluster: \
                 change to a key from `foca-agent secret` before you upgrade, with the steps under \
                 \"Change the secret\" in docs/SECURITY.md"
            ));
        }
        if line.chars().count() < CHARS_MIN {
            return Err(format!("line {number} is too short to have been in use"));
        }

        match Secret::from(line).keys(cluster) {
            Ok(_) => text += line,
            Err(SecretError::ExtraText { .. }) => {
                return Err(SecretError::ExtraText { line: number }.to_string());
            }
            Err(SecretError::DamagedKey { .. }) => {
                return Err(SecretError::DamagedKey { line: number }.to_string());
            }
            Err(_) => {
                let key = derive_key(line, cluster).map_err(|error| error.to_string())?;
                text.extend(key.map(|byte| format!("{byte:02x}")));
                passphrases.push(number);
            }
        }
        text.push('\n');
    }
    Ok((text, passphrases))
}

/// Returns whether `line` is the first or last line of a PEM file, which is the same in all of them.
fn is_pem_header(line: &str) -> bool {
    let label = line.trim_matches(['-', ' ']);
    // A whole file on one line has the key between its headers.
    line.starts_with("----")
        && (label.starts_with("BEGIN ") || label.starts_with("END "))
        && !label.contains("--")
}

fn derive_key(passphrase: &str, ClusterTag(tag): ClusterTag) -> argon2::Result<[u8; 32]> {
    let salt = [&b"foca passphrase\0"[..], &tag.to_be_bytes()].concat();
    let mut key = [0; 32];
    let params = Params::new(ARGON2_KIB, ARGON2_PASSES, 1, Some(key.len()))?;
    let argon2 = Argon2::new(Algorithm::Argon2id, Version::V0x13, params);
    argon2.hash_password_into(passphrase.as_bytes(), &salt, &mut key)?;
    Ok(key)
}

#[cfg(test)]
mod tests {
    use foca_agent_api::keys::cluster_tag;

    use super::*;

    const KEY: &str = "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f";
    const PASSPHRASE: &str = "correct horse battery staple";

    /// The expected key IDs come from an independent implementation.
    ///
    /// Rule: 2.4
    #[test]
    fn passphrases_become_the_documented_keys_and_keep_their_order() {
        let secret = Secret::from(format!("# new\r\n {PASSPHRASE}\r\n\r\n{KEY}"));
        for (name, expected) in [
            (None, ["6026a0fc", "ad1ed7dc"]),
            (Some("production"), ["5b49b806", "9d3b1c77"]),
        ] {
            let cluster = cluster_tag(name);
            let (text, passphrases) = to_keys(&secret, cluster).unwrap();
            let keys = Secret::from(text).keys(cluster).unwrap();
            let ids: Vec<_> = keys.iter().map(|key| key.id().to_string()).collect();
            assert_eq!(
                (ids, passphrases),
                (expected.map(String::from).into(), vec![2])
            );
        }
    }

    #[test]
    fn line_that_was_no_secret_is_refused() {
        let convert = |text: &str| to_keys(&Secret::from(text), ClusterTag::DEFAULT);
        for (text, problem) in [
            (
                "-----BEGIN PRIVATE KEY-----\nMC4CAQAwBQYDK2Vw",
                "line 1 is a PEM",
            ),
            (
                "MC4CAQAwBQYDK2Vw\n---- END SSH2 KEY ----",
                "line 2 is a PEM",
            ),
            ("elevenchars", "line 1 is too short"),
            (&KEY[1..], "line 1 is not a key, but resembles"),
            (&KEY.replace('f', "g"), "line 1 is not a key, but resembles"),
            (
                &format!("{PASSPHRASE}\n{KEY} # the key of production"),
                "line 2 is not a key, but contains",
            ),
        ] {
            let error = convert(text).unwrap_err();
            assert!(error.starts_with(problem), "{error}");
        }
        assert!(convert("twelve chars").is_ok() && convert(&KEY[..32]).is_ok());
        assert!(convert("-----BEGIN KEY----- MC4CAQAwBQYDK2Vw -----END KEY-----").is_ok());
    }
}
