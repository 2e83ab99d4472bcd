//! `run --check`: says what would be in force, and begins nothing.

use foca_runtime_tokio::SealingKey;

use crate::arguments::MemberOptions;
use crate::files::check_apart;
use crate::place::Addresses;
use crate::sealing::Sealing;
use crate::stdout::put;
use crate::{Failure, address, tags};

/// Reads all files, and prints the settings without the secret.
pub(crate) async fn check(options: &MemberOptions) -> Result<(), Failure> {
    Addresses::parse(&options.run)?.check()?;
    if let Some(text) = &options.http {
        address::parse("--http", text)?;
    }
    #[cfg(unix)]
    crate::control::Control::check(options)?;
    let sealing = Sealing::choose(options)?;
    let secret = sealing.read().await?;
    let tags = tags::read(&options.tag, options.tags.as_deref()).await?;
    check_apart(options)?;
    let keys = secret
        .map(|secret| secret.keys(sealing.cluster()))
        .transpose();
    let keys = keys.map_err(|error| Failure::Secret(error.to_string()))?;
    let sealed = match (keys.as_deref(), sealing.source()) {
        (Some(keys), Some(source)) => {
            let ids: Vec<String> = keys
                .iter()
                .map(SealingKey::id)
                .map(|id| id.to_string())
                .collect();
            format!("# key {}, from {source}\n", ids.join(", "))
        }
        _ => "# no secret: nothing is encrypted or authenticated\n".to_owned(),
    };
    put(&(options.settings.to_toml(&tags) + &sealed))
}
