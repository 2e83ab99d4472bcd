//! The effective options of `run` as strings, for `--check` and for detecting changes on reload.

use std::collections::{BTreeMap, BTreeSet};

use clap::{Arg, ArgAction, ArgMatches, Command};
use serde_json::{Map, Value};

use crate::near_miss::{has_invisible, has_variable, second_tag};

/// clap's IDs of the arguments that need special handling.
pub(crate) const BIND_ADDR: &str = "bind_addr";
pub(crate) const TAG: &str = "tag";
pub(crate) const HANDLER: &str = "handler";

/// The config key of the positional `BIND_ADDR` argument, and the ID of its alias `--bind`.
pub(crate) const BIND: &str = "bind";

/// The options of `run` that have a value, whether explicit or by default.
#[derive(Clone, Debug, Default)]
pub(crate) struct Settings(Vec<Setting>);

#[derive(Clone, Debug, Eq, PartialEq)]
struct Setting {
    key: String,
    values: Vec<String>,
    is_list: bool,
}

impl Settings {
    /// Collects the settings from the parsed arguments of `run`.
    pub(crate) fn from_matches(command: &Command, run: &ArgMatches) -> Self {
        let options = command
            .get_arguments()
            .filter(|setting| setting.get_action().takes_values());
        let settings = options.filter_map(|option| {
            let id = option.get_id().as_str();
            if id == BIND_ADDR && run.contains_id(BIND) {
                return None;
            }
            let key = key(option)?;
            let values = run
                .get_raw(id)?
                .map(|value| value.to_string_lossy().into_owned());
            Some(Setting {
                key: key.to_owned(),
                values: values.collect(),
                is_list: matches!(option.get_action(), ArgAction::Append),
            })
        });
        Self(settings.collect())
    }

    /// Returns the keys whose values differ between `self` and `other`, in sorted order.
    pub(crate) fn changed<'a>(&'a self, other: &'a Self) -> Vec<&'a str> {
        let all = self.0.iter().chain(&other.0);
        let changed = all.filter(|setting| self.0.contains(setting) != other.0.contains(setting));
        let keys: BTreeSet<&str> = changed.map(|setting| &*setting.key).collect();
        keys.into_iter().collect()
    }

    /// Returns warnings about values that are taken literally, but were probably not meant so.
    /// The values of `table_tags` are checked only for variables, because TOML leaves no doubt
    /// where they end.
    pub(crate) fn warnings(&self, table_tags: &[String]) -> Vec<String> {
        let mut warnings = Vec::new();
        for Setting { key, values, .. } in &self.0 {
            for value in values {
                warnings.extend(match &**key {
                    // A shell expands the variables in the command.
                    HANDLER => handler_filters(value).and_then(|text| near_miss(key, &text)),
                    TAG if table_tags.contains(value) && !has_variable(value) => value
                        .split_once('=')
                        .and_then(|(name, _)| near_miss(key, name)),
                    _ => near_miss(key, value),
                });
            }
        }
        warnings
    }

    /// Renders the settings and `tags` as an equivalent config file.
    pub(crate) fn to_toml(&self, tags: &BTreeMap<String, String>) -> String {
        let quoted = |text: &String| Value::from(text.as_str()).to_string();
        let mut lines = String::new();
        for Setting {
            key,
            values,
            is_list,
        } in &self.0
        {
            if key == TAG || key == "config" {
                continue;
            }

            let written = |text: &String| match serde_json::from_str(text) {
                Ok(Value::Object(table)) if key == HANDLER => inline_table(&table),
                _ => quoted(text),
            };
            let values: Vec<String> = values.iter().map(written).collect();
            let values = values.join(", ");
            if *is_list {
                lines += &format!("{key} = [{values}]\n");
            } else {
                lines += &format!("{key} = {values}\n");
            }
        }

        let tags = tags
            .iter()
            .map(|(key, tag)| (key.clone(), tag.as_str().into()));
        let tags: Map<String, Value> = tags.collect();
        if tags.is_empty() {
            lines
        } else {
            lines + &format!("{TAG} = {}\n", inline_table(&tags))
        }
    }
}

/// Returns the `where` of a handler table as text.
fn handler_filters(handler: &str) -> Option<String> {
    let table: Value = serde_json::from_str(handler).ok()?;
    Some(table.get("where")?.to_string())
}

fn near_miss(key: &str, value: &str) -> Option<String> {
    let tag_value = value.split_once('=').filter(|_| key == TAG);
    let problem = if has_variable(value) {
        let default = match key {
            "name" => ", or set FOCA_DEFAULT_NAME",
            _ => "",
        };
        format!(
            "is taken literally, because the agent expands no variables: let a shell, systemd or \
             Kubernetes expand it in --{key} on the command line{default}"
        )
    } else if key == "cluster" {
        // The runtime warns about invisible characters in it.
        return None;
    } else if has_invisible(value) {
        "has an invisible character: type it again".to_owned()
    } else {
        let second = second_tag(tag_value?.1.trim())?;
        format!("is one tag: if {second:?} is another, give it separately")
    };
    Some(format!("{key} {value:?} {problem}"))
}

/// Returns the config key of a command-line option.
pub(crate) fn key(option: &Arg) -> Option<&str> {
    match option.get_id().as_str() {
        BIND_ADDR => Some(BIND),
        _ => option.get_long(),
    }
}

/// Returns the config key of an option, followed by its aliases.
pub(crate) fn keys(option: &Arg) -> impl Iterator<Item = &str> {
    let aliases = option.get_visible_aliases().unwrap_or_default();
    key(option).into_iter().chain(aliases)
}

/// Renders a JSON object as a TOML inline table.
fn inline_table(table: &Map<String, Value>) -> String {
    let entries = table
        .iter()
        .map(|(key, value)| format!("{} = {value}", Value::from(&**key)));
    format!("{{ {} }}", entries.collect::<Vec<_>>().join(", "))
}

/// Returns the option for a term that the manual uses, but that is not the option's name.
pub(crate) fn option_for_term(term: &str) -> Option<&'static str> {
    match term {
        "seed" | "seeds" => Some("announce"),
        "preset" => Some("profile"),
        "majority" => Some("quorum"),
        _ => None,
    }
}
