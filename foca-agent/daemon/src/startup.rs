//! Startup steps shared by `run` and `run --check`, so that both report the same problems.

use std::time::Duration;
use std::{env, fs};

use foca_agent_api::member_names::parse_name;
use foca_agent_api::tag::NAME;
use foca_agent_os::error::Failure;
use foca_runtime_tokio::NodeConfig;
use foca_runtime_tokio::metadata::MetaSettings;
use tracing::warn;

use crate::near_miss::has_variable;
use crate::options::run_args::{AgentOptions, RETENTION_DEFAULT};
use crate::persist::files::check_distinct_paths;
use crate::persist::local_tags::Layers;
use crate::persist::snapshot::{Owner, State};
use crate::persist::snapshot_load::{self as state_file, OnDamage};
use crate::tags::Tags;

/// Environment variable that names the agent if neither `--name` nor a `name` tag does.
pub(crate) const DEFAULT_NAME_VAR: &str = "FOCA_DEFAULT_NAME";

/// Environment variable with the name that the host had when systemd loaded the unit.
const UNIT_HOST_VAR: &str = "FOCA_UNIT_HOST";

/// Maximum time for which a user event is held back to wait for earlier events, because gossip can
/// reorder them. This lets handlers receive `deploy v2` before `deploy v3`.
const EVENTS_WAIT: Duration = Duration::from_millis(500);

/// The identity, tags and state that an agent starts with.
pub struct Startup {
    /// The cluster name and agent name that identify the state file's owner. The agent name is
    /// `None` if it comes from the `name` tag, which a reload can change.
    pub owner: Owner,
    /// The contents of the state file.
    pub state: State,
    /// The configured tags, and the saved overrides.
    pub layers: Layers,
}

impl Startup {
    /// Loads the state file, and applies the tag overrides saved in it on top of the configured
    /// `tags`.
    pub fn load(options: &AgentOptions, tags: Tags, on_damage: OnDamage) -> Result<Self, Failure> {
        for warning in options.warnings() {
            warn!("{warning}");
        }
        check_distinct_paths(options)?;
        let owner = Owner {
            cluster: options.cluster.clone(),
            name: fixed_name(options.name.as_ref(), &tags, default_name())?,
        };
        let mut state =
            state_file::load(options.state.as_deref(), &owner.with_tags(&tags), on_damage)?;
        let layers = state.configure_tags(tags);
        Ok(Self {
            owner,
            state,
            layers,
        })
    }

    /// Applies the options, except for the addresses and the secret, to `config`.
    pub fn configure(&self, options: &AgentOptions, config: NodeConfig) -> NodeConfig {
        let mut meta_settings = MetaSettings::default();
        meta_settings.events_wait = EVENTS_WAIT;
        let mut tags = self.layers.merged();
        // `fixed_name` has already warned about an overridden tag.
        tags.retain(|key, _| key != NAME || self.owner.name.is_none());
        let retain_failed = options.retain_failed.unwrap_or(RETENTION_DEFAULT);
        let retain_left = options.retain_left.unwrap_or(RETENTION_DEFAULT);
        let mut config = config
            .agent()
            .config(options.protocol())
            .meta_settings(meta_settings)
            .tags(tags)
            // Publish metadata even without a name or tags, so that peers do not wait for it.
            .meta(&())
            // An agent without peers must still run its handlers, and report that it is alone.
            .may_start_alone(true)
            // The agent has no ring, so its own views can have every listed member.
            .retain_departed(retain_failed.max(retain_left))
            .retain_failed(retain_failed)
            .retain_left(retain_left);
        if let Some(name) = &options.cluster {
            config = config.cluster(name);
        }
        match &self.owner.name {
            Some(name) => config.name(name),
            None => config,
        }
    }
}

/// Returns the value of [`DEFAULT_NAME_VAR`]. If that is the host name from the systemd unit,
/// returns the current host name, because cloud-init or DHCP may have changed it since.
fn default_name() -> Option<String> {
    let name = env::var(DEFAULT_NAME_VAR).ok()?;
    if has_variable(&name) {
        warn!("{DEFAULT_NAME_VAR} {name:?} is taken literally: in a systemd unit, write %H");
    }
    if env::var(UNIT_HOST_VAR).is_ok_and(|host| host == name) {
        Some(fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or(name))
    } else {
        Some(name)
    }
}

/// Returns the name given with `--name`. Without that option, returns `None` if there is a `name`
/// tag, and `default` otherwise.
fn fixed_name(
    option: Option<&String>,
    tags: &Tags,
    default: Option<String>,
) -> Result<Option<String>, Failure> {
    match (option, tags.get(NAME).filter(|tag| !tag.is_empty())) {
        (Some(name), Some(tag)) if name != tag => {
            warn!("the tag name={tag} is overridden by --name {name}: remove one of them");
        }
        (None, None) => {
            let default = default.filter(|name| !name.is_empty());
            let invalid =
                |problem| Failure::Tags(format!("cannot use {DEFAULT_NAME_VAR}: {problem}"));
            return default
                .map(|name| parse_name(&name).map_err(invalid))
                .transpose();
        }
        _ => {}
    }
    Ok(option.cloned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_name_tag_does_not_hide_the_default_name() {
        for (tag, expected) in [("", Some("host")), ("db1", None)] {
            let tags = Tags::from([(NAME.to_owned(), tag.to_owned())]);
            let name = fixed_name(None, &tags, Some("host".to_owned())).unwrap();
            assert_eq!(name.as_deref(), expected);
        }
    }
}
