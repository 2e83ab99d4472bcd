//! The `secret` command, which creates a secret file.

use foca_agent_api::keys::cluster_tag;
use foca_agent_api::secret_source::write_secret;
use foca_agent_os::error::Failure;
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
