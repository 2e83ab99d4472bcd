//! Classification of faults by effect, and the set of active faults.

use std::collections::BTreeMap;

use crate::scenario::schema::{Fault, Kind, Scenario};

/// Whether a fault is instantaneous or has a duration.
pub(super) enum Effect {
    Once(Once),
    Lasting(Lasting),
}

pub(super) enum Once {
    Crash,
    Restart,
    Leave,
    Join,
    JumpClock,
}

#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) enum Lasting {
    /// The fault pauses, blocks or slows each selected process.
    Process(ProcessFault),
    Loss,
    Cut,
    /// The network is partitioned.
    Parts,
}

#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) enum ProcessFault {
    Pause,
    Block,
    Slow,
}

impl Effect {
    pub(super) const fn from_kind(kind: Kind) -> Self {
        match kind {
            Kind::Crash => Self::Once(Once::Crash),
            Kind::Restart => Self::Once(Once::Restart),
            Kind::Leave => Self::Once(Once::Leave),
            Kind::Join => Self::Once(Once::Join),
            Kind::ClockJump => Self::Once(Once::JumpClock),
            Kind::Pause => Self::Lasting(Lasting::Process(ProcessFault::Pause)),
            Kind::Block => Self::Lasting(Lasting::Process(ProcessFault::Block)),
            Kind::Slow => Self::Lasting(Lasting::Process(ProcessFault::Slow)),
            Kind::Loss => Self::Lasting(Lasting::Loss),
            Kind::Cut => Self::Lasting(Lasting::Cut),
            Kind::Partition | Kind::Isolate => Self::Lasting(Lasting::Parts),
        }
    }
}

/// The fault occurrences that are in effect, each under a unique ID.
#[derive(Default)]
pub(super) struct Active {
    pub(super) faults: BTreeMap<u64, Occurrence>,
    pub(super) started: u64,
    /// Number of occurrences of each fault.
    pub(super) times: BTreeMap<usize, u32>,
}

pub(super) struct Occurrence {
    pub(super) fault: usize,
    pub(super) effect: Lasting,
    /// The affected members, each with the number of the process that ran when the fault started.
    pub(super) members: Vec<(usize, u64)>,
}

impl Active {
    /// Returns the most recently started fault that is still active and has `effect` on `process`.
    pub(super) fn latest<'a>(
        &self,
        scenario: &'a Scenario,
        effect: Lasting,
        process: (usize, u64),
    ) -> Option<&'a Fault> {
        let mut others = self.faults.values().rev();
        let other = others.find(|occurrence| {
            occurrence.effect == effect && occurrence.members.contains(&process)
        });
        other.map(|other| &scenario.faults[other.fault])
    }
}
