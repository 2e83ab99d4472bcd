//! The types of a scenario file. `docs/SIMULATOR.md` describes them field by field, with examples.

use serde::{Deserialize, Serialize};

use super::duration::Span;
use super::network::NetworkSpec;

/// A cluster, its faults, and how long it is measured.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
#[serde(deny_unknown_fields, default)]
pub struct Scenario {
    /// The name.
    pub name: String,
    /// A summary in one sentence.
    pub description: String,
    /// Members at the start, 2 to [`MEMBERS_MAX`](super::MEMBERS_MAX).
    pub nodes: usize,
    /// Time before anything is counted. All other times begin when it ends.
    pub warm_up: Span,
    /// How long the cluster is measured.
    pub duration: Span,
    /// The seed of the first run; further runs take the numbers after it.
    pub seed: u64,
    /// How members learn of each other.
    pub start: Start,
    /// Interval between two samples of the state of the cluster.
    pub sample_every: Span,
    /// Ends a run once all faults are over, all members know of all crashes and all views are exact.
    pub ends_early: bool,
    /// The preset that settings start from.
    pub preset: Preset,
    /// The wire format.
    pub wire: WireKind,
    /// Settings of `foca_core::Settings` that differ from the preset, in its names.
    pub settings: toml::Table,
    /// Links and places.
    pub network: NetworkSpec,
    /// The faults.
    pub faults: Vec<Fault>,
}

impl Default for Scenario {
    fn default() -> Self {
        Self {
            name: "unnamed".to_owned(),
            description: String::new(),
            nodes: 128,
            warm_up: Span::from_secs(5),
            duration: Span::from_secs(60),
            seed: 1,
            start: Start::Known,
            sample_every: Span::from_secs(1),
            ends_early: false,
            preset: Preset::Lan,
            wire: WireKind::Native,
            settings: toml::Table::new(),
            network: NetworkSpec::default(),
            faults: Vec::new(),
        }
    }
}

/// How members learn of each other.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Start {
    /// All start at once and learn of all others within the first second, as if restored from disk.
    Known,
    /// All start within the first second and ask member 0 to join.
    Join,
}

/// The preset that settings start from.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Preset {
    /// One data centre.
    Lan,
    /// Across the internet.
    Wan,
    /// One machine.
    Local,
    /// Fixed timing, no periodic task.
    Simple,
}

/// The wire format.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum WireKind {
    /// The native format and rules.
    Native,
    /// The format and rules of the published `foca`.
    Foca2,
}

/// A fault, once or repeated.
///
/// A field that the kind of fault does not use is an error.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Fault {
    /// The kind of fault.
    pub kind: Kind,
    /// When it first occurs.
    #[serde(default)]
    pub at: Span,
    /// Each occurrence is delayed by a random time up to this.
    #[serde(default)]
    pub within: Span,
    /// Interval from one beginning to the next.
    #[serde(default)]
    pub every: Option<Span>,
    /// Interval from an end to the next beginning.
    #[serde(default)]
    pub rest: Option<Span>,
    /// When it ends for good, cutting short what lasts; without it, at the end of the scenario.
    #[serde(default)]
    pub until: Option<Span>,
    /// Largest number of occurrences.
    #[serde(default)]
    pub times: Option<u32>,
    /// Duration of each occurrence; without it, to `until`.
    #[serde(default, rename = "for")]
    pub lasts: Option<Span>,
    /// The affected members.
    #[serde(default)]
    pub members: Selection,
    /// `cut`: the members that their datagrams do not reach; without it, all.
    #[serde(default)]
    pub towards: Option<Selection>,
    /// `restart`: how long the process is away.
    #[serde(default)]
    pub back_after: Option<Span>,
    /// `restart`: the identity afterwards.
    #[serde(default)]
    pub generation: Option<Generation>,
    /// `restart`: whether it says goodbye first. `crash`: whether its host lives, and refuses what is sent to it.
    #[serde(default)]
    pub graceful: Option<bool>,
    /// `partition`: number of equal parts; without it, the members against the rest.
    #[serde(default)]
    pub parts: Option<usize>,
    /// `loss`: datagrams lost, in percent.
    #[serde(default)]
    pub percent: Option<f64>,
    /// `loss` with `members`: the direction of their datagrams.
    #[serde(default)]
    pub direction: Option<Direction>,
    /// `slow`: processing time of each datagram.
    #[serde(default)]
    pub per_datagram: Option<Span>,
    /// `clock-jump`: how far their clocks jump ahead.
    #[serde(default)]
    pub by: Option<Span>,
    /// `join`: number of new members.
    #[serde(default)]
    pub count: Option<usize>,
}

impl Fault {
    /// Whether only a process dies. Its host refuses what is sent to it.
    pub(crate) fn spares_host(&self) -> bool {
        self.kind == Kind::Crash && self.graceful == Some(true)
    }
}

/// The kinds of fault.
#[derive(Clone, Copy, Debug, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// The process ends without a goodbye.
    Crash,
    /// The process ends and returns with an empty view.
    Restart,
    /// The member leaves, and its process ends.
    Leave,
    /// New members start and ask a random one to join.
    Join,
    /// The process is stopped: neither timers nor datagrams are served.
    Pause,
    /// Nothing is sent or received while timers run on, as in the Lifeguard paper.
    Block,
    /// Each datagram takes time to be processed.
    Slow,
    /// Datagrams are lost: in the whole network, or those of some members.
    Loss,
    /// Datagrams of some members to some members do not arrive, in that direction.
    Cut,
    /// The network splits into parts that cannot reach each other.
    Partition,
    /// Each of the members is cut off from all others.
    Isolate,
    /// The clocks of the members jump ahead.
    ClockJump,
}

/// The direction of lost datagrams.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Direction {
    /// Those that the members send.
    Out,
    /// Those sent to the members.
    In,
    /// Both.
    Both,
}

/// The identity of a process that returns.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Generation {
    /// A later generation of its address.
    New,
    /// The same generation.
    Same,
}

/// A selection of members: all, or those that one of the fields names.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
#[serde(deny_unknown_fields, default)]
pub struct Selection {
    /// These, by number from 0.
    pub index: Option<Vec<usize>>,
    /// This many, drawn under the seed.
    pub count: Option<usize>,
    /// This share of all, 0 to 1, drawn under the seed, rounded to the nearest and at least one.
    pub fraction: Option<f64>,
    /// Whether members are drawn once, each time, or in turn.
    pub pick: Pick,
}

/// Whether members are drawn once, each time, or in turn.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Pick {
    /// The same members every time.
    #[default]
    Once,
    /// Drawn again each time, from the running members.
    Each,
    /// The next ones in the order of their numbers, beginning with 0, until each had a turn.
    Next,
}
