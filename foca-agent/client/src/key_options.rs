//! The options of `keys` and `secret`.

#![expect(missing_docs, reason = "clap would show a doc comment as help")]

use std::path::PathBuf;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use foca_runtime_tokio::Transports;

#[cfg(unix)]
use crate::options::ClientOptions;

#[derive(Args, Debug)]
pub struct SecretOptions {
    /// File to create, readable only by the current user. If omitted, the secret is printed.
    #[arg(value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,

    /// Instead of generating a key, derive the keys that versions before 0.2.0 used for the
    /// passphrases in this secret file.
    #[arg(long, value_name = "OLD_FILE", requires = "cluster")]
    pub(crate) convert: Option<PathBuf>,

    /// Name of the cluster that uses the passphrases, because their keys depend on it. Give ''
    /// if it has none.
    #[arg(long, value_name = "NAME", requires = "convert")]
    pub(crate) cluster: Option<String>,
}

/// The options of `keys` that apply only when it asks the local agent.
const CLIENT_OPTIONS: &[&str] = if cfg!(unix) { &["agent", "json"] } else { &[] };

#[derive(Args, Debug)]
#[command(
    after_help = "Without ADDR, exits with 1 unless all members respond and have the same keys. It \
                  also succeeds before any member has a new secret, so check each step of a key \
                  rotation with --expect. With ADDR, exits with 1 if a member does not respond, \
                  lacks a secret, or encrypts with any but the first one. A member that has the \
                  secrets passes even if it sends or accepts plaintext."
)]
pub struct KeysOptions {
    /// Members to check, as HOST or HOST:PORT. Every address of a host name is checked. If omitted,
    /// the local agent asks all members, and the step of the rotation is shown.
    #[arg(value_name = "ADDR", required = cfg!(not(unix)))]
    #[arg(conflicts_with_all = CLIENT_OPTIONS)]
    pub members: Vec<String>,

    /// File with the secrets, one per line. The default is the same as for `run`.
    #[arg(long, value_name = "FILE", requires = "members")]
    #[arg(conflicts_with_all = CLIENT_OPTIONS)]
    pub(crate) secret_file: Option<PathBuf>,

    /// Cluster name, if the members use one.
    #[arg(long, value_name = "NAME", requires = "members")]
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    #[arg(conflicts_with_all = CLIENT_OPTIONS)]
    pub(crate) cluster: Option<String>,

    /// Transport of the members, as for `run`.
    #[arg(long, value_name = "LIST", default_value_t, requires = "members")]
    #[arg(conflicts_with_all = CLIENT_OPTIONS)]
    pub(crate) transport: Transports,

    /// Also fail unless every member accepts just the secrets in this file, and uses the first.
    #[cfg(unix)]
    #[arg(long, value_name = "FILE")]
    #[arg(conflicts_with_all = ["members", "secret_file", "cluster", "transport"])]
    pub expect: Option<PathBuf>,

    #[cfg(unix)]
    #[command(flatten)]
    pub client: ClientOptions,
}
