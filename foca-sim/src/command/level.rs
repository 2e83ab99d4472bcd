//! The simulation levels.

use foca_sim::scenario::{
    Counted, Progress, Scenario, ScenarioError, System, run_agents, run_agents_with_tags,
    run_counted,
};

/// Arguments that select what each simulated process runs.
#[derive(clap::Args)]
pub(crate) struct LevelArgs {
    /// Layer of the stack to run in each process
    #[arg(long, value_enum, default_value_t)]
    level: Level,
    /// Total size of each agent's tag keys and values; less than the default of 33 counts as 33
    #[arg(long, value_name = "BYTES", value_parser = clap::value_parser!(u16).range(..=TAG_BYTES_MAX))]
    tag_bytes: Option<u16>,
}

/// Leaves room for the name and the encoding in a member's 65,535 bytes of metadata.
const TAG_BYTES_MAX: i64 = 65_000;

impl LevelArgs {
    pub(crate) fn level(&self) -> Result<Level, &'static str> {
        match (self.level, self.tag_bytes) {
            (level, None) => Ok(level),
            (Level::Agent, Some(bytes)) => Ok(Level::AgentWithTags(bytes)),
            _ => Err("`--tag-bytes` requires `--level agent`"),
        }
    }
}

/// The layer of the stack that each simulated process runs.
#[derive(Clone, Copy, Default, clap::ValueEnum)]
pub(crate) enum Level {
    /// The protocol alone (`foca_core::Foca`)
    #[default]
    Foca,
    /// The protocol with seed retries (`foca_runtime::protocol::Node`)
    Node,
    /// The production event loop (`foca_runtime::Driver`) on a simulated socket
    Driver,
    /// The driver as `foca-agent` configures it, with a secret, a name, tags and seeds
    Agent,
    /// Agents with this many bytes of tags.
    #[value(skip)]
    AgentWithTags(u16),
    /// `foca` 2.0.0, which has options of its own.
    #[value(skip)]
    Peer,
}

impl Level {
    pub(crate) fn run(
        self,
        scenario: &Scenario,
        seed: u64,
        progress: &mut dyn FnMut(Progress),
    ) -> Result<Counted, ScenarioError> {
        let system = match self {
            Self::Foca => System::Ours,
            Self::Node => System::Nodes,
            Self::Driver => System::Drivers,
            Self::Agent => return run_agents(scenario, seed, progress),
            Self::AgentWithTags(bytes) => {
                return run_agents_with_tags(scenario, bytes, seed, progress);
            }
            Self::Peer => System::Published,
        };
        run_counted(scenario, system, seed, progress)
    }
}
