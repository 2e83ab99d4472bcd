//! The `secret` command, which creates a secret file.

use foca_runtime_tokio::Secret;

use crate::Failure;
use crate::cli::args::SecretOptions;
use crate::keyring::encryption_policy::cluster_tag;
use crate::keyring::passphrase::convert;
use crate::keyring::source::write_secret;

pub(crate) fn secret(options: &SecretOptions) -> Result<(), Failure> {
    let text = match &options.convert {
        Some(path) => {
            let name = options.cluster.as_deref().filter(|name| !name.is_empty());
            convert(path, cluster_tag(name))?
        }
        None => Secret::generate().map_err(|error| Failure::Running(error.to_string()))? + "\n",
    };
    write_secret(&text, options.file.as_deref())
}
