//! The entry of one member in a view.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::SystemTime;

use foca_core::{Identity, State};
use serde::de::DeserializeOwned;

use crate::metadata::codec::Types;
use crate::metadata::tags;
use crate::metadata::value::Metadata;
use crate::notify::lock;
use crate::text::sanitize;
use crate::{NodeId, Why};

/// Longest name of a member in text that others may read. Its member chooses it.
const NAME_CHARS_MAX: usize = 64;

/// A member in a [`View`](crate::View).
#[derive(Clone)]
#[non_exhaustive]
pub struct MemberView<I = NodeId> {
    /// The identity.
    pub id: I,
    /// `Alive`, or `Suspect` while the member has time to refute. Both are active. `Down` or `Left` in
    /// [`View::gone`](crate::View::gone).
    pub state: State,
    /// Whether it is this node itself.
    pub is_me: bool,
    /// Why it is gone, once it is. All views share it, and so do successive generations of an
    /// address, so that a listener learns the reason however old its view is.
    end: Arc<Mutex<Why>>,
    since: SystemTime,
    meta: MetaState<I>,
    /// Marks the departed entry of a process whose successor is pending. The roster does not list it, because the
    /// member may only have restarted.
    pub(crate) is_provisional: bool,
}

#[derive(Clone)]
enum MetaState<I> {
    /// Not arrived yet. Holds the entry that the roster lists meanwhile: that of the previous process at this address.
    Pending(Option<Arc<MemberView<I>>>),
    Absent,
    Present(Arc<Metadata>),
}

impl<I> MemberView<I> {
    pub(crate) fn new(id: I, state: State, is_me: bool) -> Self {
        Self {
            id,
            state,
            is_me,
            end: Arc::new(Mutex::new(Why::Down)),
            since: SystemTime::now(),
            meta: MetaState::Absent,
            is_provisional: false,
        }
    }

    /// The entry that replaces this one: the same member in another state, or its next generation.
    pub(crate) fn followed_by(&self, id: I, state: State, is_me: bool) -> Self
    where
        I: PartialEq,
    {
        let is_same = (&self.id, self.state) == (&id, state);
        Self {
            since: match is_same {
                true => self.since,
                false => SystemTime::now(),
            },
            id,
            state,
            is_me,
            end: Arc::clone(&self.end),
            meta: self
                .metadata()
                .cloned()
                .map_or(MetaState::Absent, MetaState::Present),
            is_provisional: false,
        }
    }

    /// The same as of another time.
    pub(crate) fn known_since(self, since: SystemTime) -> Self {
        Self { since, ..self }
    }

    /// The last entry of a member that went.
    pub(crate) fn gone(&self, state: State) -> Self
    where
        I: Clone + PartialEq,
    {
        self.followed_by(self.id.clone(), state, self.is_me)
    }

    /// The entry with this metadata. What was decoded already is kept if it is the same.
    pub(crate) fn with_meta(self, bytes: Option<&Arc<[u8]>>, types: &Arc<Types>) -> Self {
        let same = self
            .metadata()
            .filter(|meta| Some(&meta.bytes) == bytes)
            .cloned();
        let meta = same.or_else(|| bytes.map(|bytes| Metadata::new(bytes, types)));
        Self {
            meta: meta.map_or(MetaState::Absent, MetaState::Present),
            ..self
        }
    }

    pub(crate) fn pending(self, previous: Option<Arc<Self>>) -> Self {
        Self {
            meta: MetaState::Pending(previous),
            ..self
        }
    }

    /// The entry that stands for this one in the changes of the roster.
    pub(crate) fn listed(self: &Arc<Self>) -> Option<Arc<Self>> {
        match &self.meta {
            MetaState::Pending(previous) => previous.clone(),
            MetaState::Absent | MetaState::Present(_) => {
                (!self.is_provisional).then(|| Arc::clone(self))
            }
        }
    }

    pub(crate) const fn metadata(&self) -> Option<&Arc<Metadata>> {
        match &self.meta {
            MetaState::Present(meta) => Some(meta),
            MetaState::Pending(_) | MetaState::Absent => None,
        }
    }

    /// Whether the name, tags and metadata of this process have yet to arrive. They read as empty meanwhile.
    ///
    /// That usually takes a fraction of a second. A member that publishes none is pending for up to 15 seconds, or for one
    /// second if no member has any. To avoid that, publish an empty value with `NodeConfig::meta(&())`.
    #[must_use]
    pub const fn is_pending(&self) -> bool {
        matches!(self.meta, MetaState::Pending(_))
    }

    /// What the member tells about itself with [`NodeConfig::meta`](crate::NodeConfig::meta). It is
    /// decoded once.
    ///
    /// `None` if the member has none, or is still [pending](Self::is_pending).
    /// Ask with the type that the member uses, and always with the
    /// same: another type gives `None`, or a wrong value.
    #[must_use]
    pub fn meta<M: DeserializeOwned + Send + Sync + 'static>(&self) -> Option<&M> {
        self.metadata()?.get()
    }

    /// The same as it was encoded. A member that has only tags has those here.
    #[must_use]
    pub fn meta_bytes(&self) -> Option<&[u8]> {
        self.value().map(tags::facts_bytes)
    }

    /// What the member tells in text, such as its zone or version: see
    /// [`NodeConfig::tags`](crate::NodeConfig::tags). Agents and Python have these as well.
    #[must_use]
    pub fn tags(&self) -> &BTreeMap<String, String> {
        static NONE: BTreeMap<String, String> = BTreeMap::new();
        self.metadata().map_or(&NONE, |meta| meta.tags())
    }

    /// One of the [`tags`](Self::tags). A missing one is empty.
    #[must_use]
    pub fn tag(&self, key: &str) -> &str {
        self.tags().get(key).map_or("", String::as_str)
    }

    /// The name of the member, which is the tag `name`. It is empty if it has none. Two members may
    /// have the same name.
    #[must_use]
    pub fn name(&self) -> &str {
        self.tag(tags::NAME)
    }

    /// The name, which nobody can use to steer a terminal or to fill a page.
    pub(crate) fn short_name(&self) -> String {
        sanitize(&String::from_iter(self.name().chars().take(NAME_CHARS_MAX)))
    }

    /// When this node learned of the present state, by the clock of its host. `==` ignores it.
    #[must_use]
    pub const fn since(&self) -> SystemTime {
        self.since
    }

    /// Everything that the member tells, as it came.
    pub(crate) fn value(&self) -> Option<&[u8]> {
        self.metadata().map(|meta| &*meta.bytes)
    }

    pub(crate) fn why(&self) -> Why {
        *lock(&self.end)
    }

    /// The state in which the member departed.
    pub(crate) fn final_state(&self) -> State {
        match self.why() {
            Why::Left => State::Left,
            Why::Down | Why::Replaced => State::Down,
        }
    }

    pub(crate) fn ends(&self, why: Why) {
        *lock(&self.end) = why;
    }
}

impl<I: Identity> MemberView<I> {
    /// Whether this is the same member as an earlier entry at its address.
    pub(crate) fn continues(&self, earlier: &Self) -> bool {
        self.id.addr() == earlier.id.addr()
            && (self.id == earlier.id || earlier.name().is_empty() || earlier.name() == self.name())
    }
}

/// Compares what the member is, not how this node learned of it.
impl<I: PartialEq> PartialEq for MemberView<I> {
    fn eq(&self, other: &Self) -> bool {
        (&self.id, self.state) == (&other.id, other.state) && self.value() == other.value()
    }
}

impl<I: Eq> Eq for MemberView<I> {}

impl<I: fmt::Debug> fmt::Debug for MemberView<I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MemberView")
            .field("id", &self.id)
            .field("state", &self.state)
            .field("is_me", &self.is_me)
            .finish()
    }
}
