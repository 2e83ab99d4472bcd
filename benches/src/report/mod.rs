//! The performance report: Markdown tables of all measurements and their performance targets.

mod document;
mod envelopes;
mod host_info;
mod instructions;
mod memory;
mod metadata_propagation;
mod sampler;
mod table;
mod tag_changes;
mod times;

pub use document::insert;
pub use instructions::{run_counted, valgrind_works};

use std::time::Duration;

use clap::ValueEnum;

use crate::workload::Work;

/// A section of the report that can be generated on its own.
#[derive(Clone, Copy, Debug, Eq, PartialEq, clap::ValueEnum)]
pub enum Section {
    /// Wall time per workload.
    Times,
    /// Time to seal and open a datagram.
    Envelopes,
    /// Instructions per workload, counted by valgrind.
    Instructions,
    /// Heap bytes per member.
    Memory,
    /// Allocations per workload.
    Allocations,
    /// Metadata propagation in simulated clusters.
    Metadata,
    /// Traffic and staleness while members change one tag of many.
    Tags,
}

impl Section {
    /// Runs the section's measurements and returns its Markdown. This can take minutes, and
    /// progress goes to standard error.
    ///
    /// # Errors
    ///
    /// Fails if valgrind fails.
    pub fn measure(self, effort: Effort, rows: &Rows) -> Result<String, String> {
        let tables = match self {
            Self::Times => times::section(effort, rows),
            Self::Envelopes => envelopes::section(effort),
            Self::Instructions => instructions::section(rows)?,
            Self::Memory => memory::heap_section(effort),
            Self::Allocations => memory::allocations_section(effort, rows),
            Self::Tags => tag_changes::section(effort),
            Self::Metadata => metadata_propagation::section(effort),
        };
        Ok(format!("{}\n\n{tables}", host_info::describe()))
    }
}

/// Returns a value's command-line name, which is also used in document markers.
fn name(value: impl ValueEnum) -> String {
    let possible = value.to_possible_value();
    possible.map_or_else(String::new, |value| value.get_name().to_owned())
}

/// A filter that selects workloads by name.
#[derive(Clone, Debug, Default)]
pub struct Rows(String);

impl Rows {
    /// Selects the workloads whose name contains `part`. An empty string selects all.
    #[must_use]
    pub fn named(part: &str) -> Self {
        Self(part.to_owned())
    }

    fn matches(&self, work: Work) -> bool {
        work.as_str().contains(&self.0)
    }
}

/// The trade-off between measurement time and accuracy.
#[derive(Clone, Copy, Debug, Eq, PartialEq, clap::ValueEnum)]
pub enum Effort {
    /// A quick smoke test with at most 1,000 members.
    Short,
    /// Full-length measurements at all cluster sizes.
    Full,
}

impl Effort {
    /// Returns the largest cluster size for single-node measurements.
    const fn members_max(self) -> usize {
        match self {
            Self::Short => 1_000,
            Self::Full => 100_000,
        }
    }

    /// Returns how long each implementation is timed for one benchmark case.
    const fn budget(self) -> Duration {
        match self {
            Self::Short => Duration::from_millis(50),
            Self::Full => Duration::from_millis(600),
        }
    }
}
