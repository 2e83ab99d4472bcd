//! Encryption policy: which secret to use and whether plaintext is allowed.

use std::net::SocketAddr;

use foca_agent_api::keys::cluster_tag;
use foca_agent_api::secret_source::Source;
use foca_agent_os::error::Failure;
use foca_runtime_tokio::crypto::ClusterTag;
use foca_runtime_tokio::error::StartError;
use foca_runtime_tokio::{Handle, NodeConfig, Secret, check_unencrypted};
use tracing::info;

use crate::keyring::report::KeyReporter;
use crate::keyring::rotation::Rotation;
use crate::options::run_args::{AgentOptions, Allowed};

/// The source of the secret, and the plaintext that the agent allows.
pub struct EncryptionPolicy {
    source: Option<Source>,
    allowed_plaintext: Option<Allowed>,
    cluster: ClusterTag,
}

impl EncryptionPolicy {
    /// Fails if an agent with these options, bound to `bound`, needs a secret and has none.
    pub fn new(options: &AgentOptions, bound: SocketAddr) -> Result<Self, Failure> {
        let source = Source::find(options.secret_file.as_deref());
        if source.is_none() {
            check_without_secret(options, bound)?;
        }
        Ok(Self {
            source,
            allowed_plaintext: options.plaintext,
            cluster: cluster_tag(options.cluster.as_deref()),
        })
    }

    /// Returns the IDs of the keys in `secret` and its source, for `--check`.
    pub(crate) fn describe_keys(&self, secret: Option<&Secret>) -> Result<String, Failure> {
        let (Some(secret), Some(source)) = (secret, &self.source) else {
            return Ok("no secret: nothing is encrypted or authenticated".to_owned());
        };
        let keys = secret.keys(self.cluster);
        let keys = keys.map_err(|error| Failure::Secret(error.to_string()))?;
        let ids: Vec<String> = keys.iter().map(|key| key.id().to_string()).collect();
        Ok(format!("key {}, from {source}", ids.join(", ")))
    }

    /// Reads the secret, if there is one. May never complete, because the file can be a pipe.
    pub async fn read(&self) -> Result<Option<Secret>, Failure> {
        match &self.source {
            Some(source) => source.load(self.cluster).await.map(Some),
            None => Ok(None),
        }
    }

    /// Applies the policy and the `secret` to the configuration of a node.
    pub fn configure(&self, mut config: NodeConfig, secret: Option<Secret>) -> NodeConfig {
        if let Some(allowed) = self.allowed_plaintext {
            config = config.plaintext(allowed.into());
        }
        match secret {
            Some(secret) => config.secret(secret),
            None => config,
        }
    }

    /// Logs whether and how a started node encrypts its traffic. Returns the node's `Rotation`,
    /// or `None` if it has no secret.
    pub fn start(self, handle: &Handle) -> Option<Rotation> {
        let Some(source) = self.source else {
            info!("nothing is encrypted or authenticated");
            return None;
        };
        let rotation = Rotation {
            handle: handle.clone(),
            source,
            cluster: self.cluster,
            allowed_plaintext: self.allowed_plaintext,
            reporter: KeyReporter::new(self.allowed_plaintext == Some(Allowed::Send)),
        };
        info!("{}", rotation.describe());
        Some(rotation)
    }
}

/// Checks that neither other hosts nor other users could misuse an agent that has no secret.
fn check_without_secret(options: &AgentOptions, bound: SocketAddr) -> Result<(), Failure> {
    let needs_secret = |reason: String| {
        Failure::Secret(format!(
            "{reason}, so the agent needs a secret: create one with `foca-agent secret secret.txt`, \
             copy it to every host, and pass `--secret-file secret.txt` or set FOCA_SECRET. Our \
             systemd unit passes /etc/foca/secret.txt, from systemd 247 on. To run unencrypted on a \
             trusted network, pass `--plaintext send`. Handlers without `on` or `EVENTS=` then \
             also run for user events and queries, so first give each its member events"
        ))
    };
    match check_unencrypted(Some(bound), options.plaintext.map(Into::into)) {
        Ok(()) => {}
        Err(StartError::NoSecret) => {
            return Err(needs_secret(format!(
                "any host that reaches {bound} could join"
            )));
        }
        Err(_) => {
            return Err(Failure::Secret(
                "--plaintext accept needs a --secret-file".to_owned(),
            ));
        }
    }

    let mut handlers = options.handler.iter();
    match handlers.find(|handler| handler.is_triggered_by_peers()) {
        Some(handler) if options.plaintext.is_none() => Err(needs_secret(format!(
            "any user of this host could trigger --handler {handler}"
        ))),
        Some(_) | None => Ok(()),
    }
}
