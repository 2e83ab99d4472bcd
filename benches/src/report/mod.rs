//! The report: all measurements as Markdown tables, with their goals.

mod document;
mod envelopes;
mod instructions;
mod host_info;
mod memory;
mod metadata;
mod table;
mod times;
mod sampler;

pub use document::insert;
pub use instructions::{count_here, valgrind_works};

use std::time::Duration;

use clap::ValueEnum;

use crate::workload::Work;

/// A part of the report that can be made on its own.
#[derive(Clone, Copy, Debug, Eq, PartialEq, clap::ValueEnum)]
pub enum Section {
    /// Time of every workload.
    Times,
    /// Time to seal and to open a datagram.
    Envelopes,
    /// Instructions of every workload, as valgrind counts them.
    Instructions,
    /// Bytes of heap a member.
    Memory,
    /// Allocations of every workload.
    Allocations,
    /// Metadata in whole clusters in virtual time.
    Metadata,
}

impl Section {
    /// Measures the section, which takes minutes, and reports progress on standard error.
    ///
    /// # Errors
    ///
    /// If valgrind fails.
    pub fn make(self, effort: Effort, rows: &Rows) -> Result<String, String> {
        let tables = match self {
            Self::Times => times::section(effort, rows),
            Self::Envelopes => envelopes::section(effort),
            Self::Instructions => instructions::section(rows)?,
            Self::Memory => memory::heap_section(effort),
            Self::Allocations => memory::allocations_section(effort, rows),
            Self::Metadata => metadata::section(effort),
        };
        Ok(format!("{}\n\n{tables}", host_info::describe()))
    }
}

/// The name of a value on the command line, and in the markers of a document.
fn name(value: impl ValueEnum) -> String {
    let possible = value.to_possible_value();
    possible.map_or_else(String::new, |it| it.get_name().to_owned())
}

/// Selects rows in the tables that have one per workload.
#[derive(Clone, Debug, Default)]
pub struct Rows(String);

impl Rows {
    /// Selects rows whose workload has this in its name; all if it is empty.
    #[must_use]
    pub fn named(part: &str) -> Self {
        Self(part.to_owned())
    }

    fn want(&self, work: Work) -> bool {
        work.as_str().contains(&self.0)
    }
}

/// How much is measured.
#[derive(Clone, Copy, Debug, Eq, PartialEq, clap::ValueEnum)]
pub enum Effort {
    /// No more than 1,000 members, and hardly long enough to believe: is it still in order?
    Short,
    /// Everything.
    Full,
}

impl Effort {
    /// The largest number of members of a single node.
    const fn members_max(self) -> usize {
        match self {
            Self::Short => 1_000,
            Self::Full => 100_000,
        }
    }

    /// Time limit for measuring one implementation in one row.
    const fn patience(self) -> Duration {
        match self {
            Self::Short => Duration::from_millis(50),
            Self::Full => Duration::from_millis(600),
        }
    }
}
