//! The part of a start that `run` and `run --check` share, so that both report the same.

use std::env;

use tracing::warn;

use crate::Failure;
use crate::cli::args::MemberOptions;
use crate::persist::files::check_apart;
use crate::persist::snapshot::{Owner, State};
use crate::persist::snapshot_load::{self as state_file, OnDamage};
use crate::tags::overrides::Layers;
use crate::tags::parse::{NAME, Tags};
use crate::util::names::parse_name;

/// Names an agent that has no other name. Unlike an option, it does not keep an earlier version
/// from starting under the same service unit.
pub(crate) const DEFAULT_NAME: &str = "FOCA_DEFAULT_NAME";

/// The identity, tags and state that an agent starts with.
pub(crate) struct Startup {
    /// Has no name if the tag `name`, which a reload can change, provides it.
    pub(crate) owner: Owner,
    pub(crate) state: State,
    pub(crate) layers: Layers,
}

impl Startup {
    /// Loads the state file. `tags` are the configured ones.
    pub(crate) fn load(
        options: &MemberOptions,
        tags: Tags,
        on_damage: OnDamage,
    ) -> Result<Self, Failure> {
        for warning in options.warnings() {
            warn!("{warning}");
        }
        check_apart(options)?;
        let owner = Owner {
            cluster: options.run.cluster.clone(),
            name: fixed_name(options, &tags)?,
        };
        let state = state_file::load(options.state.as_deref(), &owner.with_tags(&tags), on_damage)?;
        let layers = Layers {
            settings: tags,
            by_hand: state.tags.clone(),
        };
        Ok(Self {
            owner,
            state,
            layers,
        })
    }
}

fn fixed_name(options: &MemberOptions, tags: &Tags) -> Result<Option<String>, Failure> {
    match (&options.name, tags.get(NAME)) {
        (Some(name), Some(tag)) if name != tag => {
            warn!("the tag name={tag} is overridden by --name {name}: remove one of them");
        }
        (None, None) => {
            let default = env::var(DEFAULT_NAME).ok().filter(|name| !name.is_empty());
            let invalid = |problem| Failure::Tags(format!("cannot use {DEFAULT_NAME}: {problem}"));
            return default
                .map(|name| parse_name(&name).map_err(invalid))
                .transpose();
        }
        _ => {}
    }
    Ok(options.name.clone())
}
