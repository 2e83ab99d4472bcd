//! The tags of a running agent: those of its settings, and above them those that were set by hand.

use std::sync::{Arc, Mutex, PoisonError};

use foca_runtime_tokio::{Handle, MetaError};

use crate::persist::writer::Writer;
use crate::tags::parse::Tags;

/// Clones are the same tags.
#[derive(Clone)]
pub(crate) struct OwnTags {
    handle: Handle,
    layers: Arc<Mutex<Layers>>,
    /// The writer of the state file, which persists the overrides.
    #[cfg_attr(not(unix), allow(dead_code, reason = "there is no control socket"))]
    pub(crate) state: Option<Writer>,
}

#[derive(Clone, Default)]
pub(crate) struct Layers {
    pub(crate) settings: Tags,
    /// An empty value hides a tag of the settings.
    pub(crate) by_hand: Tags,
}

impl OwnTags {
    /// Those that the agent has started with.
    pub(crate) fn new(handle: &Handle, layers: Layers) -> Self {
        Self {
            handle: handle.clone(),
            layers: Arc::new(Mutex::new(layers)),
            state: None,
        }
    }

    pub(crate) fn layers(&self) -> Layers {
        self.layers
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// Replaces those of the settings. Returns all.
    pub(crate) fn set(&self, settings: Tags) -> Result<Tags, MetaError> {
        self.change(|layers| layers.settings = settings)
    }

    /// Sets tags by hand, and removes those with an empty value. One that gets its value of the settings follows them
    /// again. Returns all.
    #[cfg(unix)]
    pub(crate) fn set_by_hand(&self, tags: Tags) -> Result<Tags, MetaError> {
        self.change(|layers| {
            for (key, value) in tags {
                let of_settings = layers.settings.get(&key).map_or("", String::as_str);
                match value == of_settings {
                    true => layers.by_hand.remove(&key),
                    false => layers.by_hand.insert(key, value),
                };
            }
        })
    }

    fn change(&self, change: impl FnOnce(&mut Layers)) -> Result<Tags, MetaError> {
        let mut layers = self.layers.lock().unwrap_or_else(PoisonError::into_inner);
        let mut next = layers.clone();
        change(&mut next);
        let tags = next.merged();
        self.handle.set_tags(tags.clone())?;
        *layers = next;
        Ok(tags)
    }
}

impl Layers {
    /// What others learn.
    pub(crate) fn merged(&self) -> Tags {
        let mut tags = self.settings.clone();
        for (key, value) in &self.by_hand {
            match value.is_empty() {
                true => tags.remove(key),
                false => tags.insert(key.clone(), value.clone()),
            };
        }
        tags
    }
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;
    use crate::daemon::node::alone;

    #[tokio::test]
    async fn tag_set_by_hand_can_follow_the_settings_again() {
        let zone = |value: &str| Tags::from([("zone".to_owned(), value.to_owned())]);
        let layers = Layers {
            settings: zone("a"),
            by_hand: Tags::new(),
        };
        let tags = OwnTags::new(&alone(), layers);
        for by_hand in ["b", ""] {
            tags.set_by_hand(zone(by_hand)).expect("short");
            assert_eq!(tags.layers().by_hand, zone(by_hand));
            tags.set_by_hand(zone("a")).expect("short");
            assert_eq!(tags.set(zone("c")), Ok(zone("c")));
            tags.set(zone("a")).expect("short");
        }
        // Only the given ones can do so.
        tags.set_by_hand(zone("b")).expect("short");
        tags.set(zone("b")).expect("short");
        tags.set_by_hand(Tags::new()).expect("short");
        assert_eq!(tags.set(zone("c")), Ok(zone("b")));
    }
}
