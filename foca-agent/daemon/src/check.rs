//! `run --check`, which reports the errors and warnings that startup would produce. It neither
//! binds the agent's ports nor changes any file.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use foca_agent_api::status::ActiveTuning;
use foca_agent_os::error::Failure;
use foca_agent_os::stdout::put;
use foca_runtime_tokio::io::Instant;
use foca_runtime_tokio::protocol::Node;
use tracing::warn;

use crate::bind::Addresses;
use crate::control::Control;
use crate::keyring::encryption_policy::EncryptionPolicy;
use crate::local_address::is_assigned;
use crate::node::start_failure;
use crate::options::run_args::AgentOptions;
use crate::persist::files::Files;
use crate::persist::snapshot_load::OnDamage;
use crate::startup::{DEFAULT_NAME_VAR, Startup};
use crate::{election, http, srv, tags};

/// Placeholder for the advertised address, used if the real one cannot be detected yet. It is
/// reserved for documentation; a loopback address would cause a warning about the seeds.
const UNDETECTED: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)), 1);

/// Validates the options and the files that they name, and prints the effective settings, omitting
/// the secret.
pub async fn check(options: &AgentOptions) -> Result<(), Failure> {
    let locate = |failure| options.locate(failure);
    let addresses = Addresses::parse(options).map_err(locate)?;
    srv::require_config(&options.announce).map_err(locate)?;
    let bind = addresses.bind_addr();
    warn_if_not_local(bind);
    if let Some(text) = &options.http {
        let addr = http::parse_addr(text, bind).map_err(locate)?;
        http::check_port(addr, bind, options.transport)?;
        warn_if_not_local(addr);
    }
    Control::check(options)?;

    let policy = EncryptionPolicy::new(options, bind)?;
    let secret = policy.read().await?;
    let warn = |warning| warn!("{warning}");
    let tags = tags::read(&options.tag, options.tags.as_deref(), warn).await?;
    let tags = election::with_tag(tags, options.election.as_deref())?;

    let startup = Startup::load(options, tags, OnDamage::Report)?;
    let saved_peers = startup.state.seeds(bind);
    let advertised = addresses.check(&saved_peers).await?;
    Files::check(options, &startup.state)?;

    // Build a node, because only a node checks the size of the tags, and seeds on other hosts.
    let config = startup.configure(
        options,
        addresses.node_config(advertised.unwrap_or(UNDETECTED)),
    );
    Node::new(config, Instant::ZERO).map_err(start_failure)?;

    if secret.is_none() && options.plaintext.is_none() {
        for handler in &options.handler {
            // Warns if the missing secret restricts the handler.
            handler.clone().restrict_to_member_events();
        }
    }

    // Whatever is not a setting becomes a comment, so that the output is a valid config file.
    let mut text = options.settings.to_toml(&startup.layers.configured);
    text += &format!("# {}\n", policy.describe_keys(secret.as_ref())?);
    if let Some(addr) = advertised {
        text += &format!("# listens on {bind}, advertises {}\n", addr.ip());
    }
    text += &describe_tuning(options);
    if let (None, Some(name)) = (&options.name, &startup.owner.name) {
        text += &format!("# name {name}, from {DEFAULT_NAME_VAR}\n");
    }
    if !startup.state.tags.is_empty() {
        let overrides = tags::describe(&startup.state.tags);
        text += &format!(
            "# overridden by the state file: {}\n",
            overrides.escape_debug()
        );
    }
    put(&text)
}

/// Returns the effective tuning as a TOML comment, because as keys the defaults would no longer
/// follow the profile.
fn describe_tuning(options: &AgentOptions) -> String {
    let config = options.protocol();
    let [_transport, others @ ..] = ActiveTuning::new(&config, options.transport).describe();
    format!("# {}\n", others.join(", "))
}

/// Warns if `addr` is not an address of this host. That is not an error, because the configuration
/// may be meant for another host.
fn warn_if_not_local(addr: SocketAddr) {
    if !is_assigned(addr) {
        warn!("cannot bind to {addr}: this host has no such address");
    }
}
