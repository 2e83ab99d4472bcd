//! The tags of a running agent: configured tags, overlaid with overrides set at runtime.

use std::sync::{Arc, Mutex};

use foca_agent_os::mutex::lock;
use foca_runtime_tokio::Handle;
use foca_runtime_tokio::error::MetaError;

use crate::persist::writer::Writer;
use crate::tags::Tags;

/// The local node's tags. Clones share them.
#[derive(Clone)]
pub struct LocalTags {
    handle: Handle,
    layers: Arc<Mutex<Layers>>,
    /// The writer of the state file, which persists the overrides.
    pub(crate) state: Option<Writer>,
}

/// The configured tags, and the overrides on top of them.
#[derive(Clone, Default)]
pub struct Layers {
    pub(crate) configured: Tags,
    /// Tags set through the control socket. An empty value hides the configured tag with the same
    /// key.
    pub(crate) overrides: Tags,
}

impl LocalTags {
    /// Creates the tag state of a node that was started with the tags in `layers`.
    pub fn new(handle: &Handle, layers: Layers) -> Self {
        Self {
            handle: handle.clone(),
            layers: Arc::new(Mutex::new(layers)),
            state: None,
        }
    }

    pub(crate) fn layers(&self) -> Layers {
        lock(&self.layers).clone()
    }

    /// Applies [`Layers::set_configured`], and returns the tags that peers now see.
    pub(crate) fn set_configured(&self, configured: Tags) -> Result<Tags, MetaError> {
        self.change(|layers| layers.set_configured(configured))
    }

    /// Sets `tags` as runtime overrides of the configured tags, and returns the tags that peers now
    /// see.
    ///
    /// An empty value removes the tag. Setting a tag to its configured value clears the override.
    pub(crate) fn set_overrides(&self, tags: Tags) -> Result<Tags, MetaError> {
        self.change(|layers| {
            for (key, value) in tags {
                if value == value_of(&layers.configured, &key) {
                    layers.overrides.remove(&key);
                } else {
                    layers.overrides.insert(key, value);
                }
            }
        })
    }

    fn change(&self, change: impl FnOnce(&mut Layers)) -> Result<Tags, MetaError> {
        let mut layers = lock(&self.layers);
        let mut next = layers.clone();
        change(&mut next);
        let tags = next.merged();
        self.handle.set_tags(tags.clone())?;
        *layers = next;
        Ok(tags)
    }
}

impl Layers {
    /// Replaces the configured tags. An override yields if its configured value changes, because
    /// that is the operator's later decision.
    pub(crate) fn set_configured(&mut self, configured: Tags) {
        self.overrides
            .retain(|key, _| value_of(&self.configured, key) == value_of(&configured, key));
        self.configured = configured;
    }

    /// Returns the configured value of each overridden tag.
    pub(crate) fn overridden(&self) -> Tags {
        let keys = self.overrides.keys();
        keys.map(|key| (key.clone(), value_of(&self.configured, key).to_owned()))
            .collect()
    }

    /// Returns the tags that peers see.
    pub fn merged(&self) -> Tags {
        let mut tags = self.configured.clone();
        for (key, value) in &self.overrides {
            if value.is_empty() {
                tags.remove(key);
            } else {
                tags.insert(key.clone(), value.clone());
            }
        }
        tags
    }
}

/// Returns a tag's value, which is empty for a missing tag.
fn value_of<'a>(tags: &'a Tags, key: &str) -> &'a str {
    tags.get(key).map_or("", String::as_str)
}

#[cfg(all(test, unix))]
mod tests {
    use foca_agent_support::alone;

    use super::*;

    #[tokio::test]
    async fn setting_the_configured_value_clears_the_override() {
        let zone = |value: &str| Tags::from([("zone".to_owned(), value.to_owned())]);
        let layers = Layers {
            configured: zone("a"),
            overrides: Tags::new(),
        };
        let tags = LocalTags::new(&alone(), layers);
        for overrides in ["b", ""] {
            tags.set_overrides(zone(overrides))
                .expect("within the size limit");
            assert_eq!(tags.layers().overrides, zone(overrides));
            tags.set_overrides(zone("a"))
                .expect("within the size limit");
            assert_eq!(tags.set_configured(zone("c")), Ok(zone("c")));
            tags.set_configured(zone("a"))
                .expect("within the size limit");
        }
    }

    #[test]
    fn override_yields_only_if_its_configured_value_changes() {
        let tag = |key: &str, value: &str| (key.to_owned(), value.to_owned());
        for (before, after, stays) in [
            (Some("a"), Some("a"), true),
            (None, None, true),
            (None, Some(""), true),
            (Some("a"), Some("c"), false),
            (Some("a"), None, false),
            (None, Some("c"), false),
        ] {
            for value in ["b", ""] {
                let mut layers = Layers {
                    configured: Tags::from_iter(before.map(|it| tag("zone", it))),
                    overrides: [tag("zone", value)].into(),
                };
                let zone = after.map(|it| tag("zone", it));
                layers.set_configured(zone.into_iter().chain([tag("rack", "7")]).collect());
                assert_eq!(!layers.overrides.is_empty(), stays, "{before:?}, {after:?}");
            }
        }
    }
}
