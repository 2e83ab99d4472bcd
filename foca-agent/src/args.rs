//! Command-line arguments.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Args as _, Command, Parser, Subcommand};
use foca_agent_client::key_options::{KeysOptions, SecretOptions};
#[cfg(unix)]
use foca_agent_client::options::ClientAction;
#[cfg(not(unix))]
use foca_agent_client::unix_only;
use foca_agent_daemon::options::parse::{RUN, RunAction};
use foca_agent_daemon::options::run_args::AgentOptions;
use foca_agent_demo::DemoOptions;

const EXAMPLES: &str = "\
Examples:
  Watch a cluster form and detect a failure, in one terminal:
    foca-agent demo

  Run a cluster of three, in three terminals (any running member can be the seed):
    foca-agent run 127.0.0.1:8000
    foca-agent run 127.0.0.1:8001 -a 127.0.0.1:8000
    foca-agent run 127.0.0.1:8002 -a 127.0.0.1:8000

  On a network, encrypt and authenticate traffic with a shared secret:
    foca-agent secret secret.txt
    foca-agent run 0.0.0.0 -a seed.example.org --secret-file secret.txt

You can omit 'run' if the first argument is an IP:PORT.
See 'foca-agent run --help' for all options of the agent.";

/// Gossip-based cluster membership and failure detection.
#[derive(Debug, Parser)]
#[command(name = "foca-agent", version, after_help = EXAMPLES)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    pub(crate) action: Action,
}

impl Arguments {
    /// Parses a command line, merged with the config file that `--config` names.
    pub(crate) fn parse_with_config(line: Vec<OsString>) -> clap::error::Result<Self> {
        let first = line.get(1).and_then(|word| word.to_str()).unwrap_or("");
        if first != RUN {
            return Self::try_parse_from(&line).map_err(|error| suggest_run(error, first));
        }
        let action = Action::Daemon(RunAction::Run(AgentOptions::parse(line)?));
        Ok(Self { action })
    }
}

/// Adds a tip to `error` if the first argument is an option of `run`.
fn suggest_run(mut error: clap::Error, first: &str) -> clap::Error {
    let is_unknown = |error: &clap::Error| error.kind() == ErrorKind::UnknownArgument;
    if !first.starts_with('-') || !is_unknown(&error) {
        return error;
    }

    let run = AgentOptions::augment_args(Command::new(RUN));
    let parsed = run.try_get_matches_from([RUN, first]);
    if !parsed.as_ref().is_err_and(is_unknown) {
        let tip = format!("to start an agent, use 'foca-agent run {first} ...'");
        let tips = ContextValue::StyledStrs(vec![tip.into()]);
        error.insert(ContextKind::Suggested, tips);
        error.remove(ContextKind::SuggestedArg);
    }
    error
}

// Each subcommand's arguments are defined only when it is used, because those of the others would
// stay in the agent's resident heap.
#[derive(Debug, Subcommand)]
#[command(defer = true)]
pub(crate) enum Action {
    #[command(flatten)]
    Daemon(RunAction),
    #[cfg(unix)]
    #[command(flatten)]
    Client(ClientAction),
    #[cfg(not(unix))]
    #[command(name = "members", aliases = unix_only::COMMANDS, hide = true)]
    Client(unix_only::ClientOptions),
    /// Keep a service running on one host, while the others stand by.
    ///
    /// This starts an agent of its own, which needs its own port, --election and --quorum. COMMAND
    /// starts once that has led for 6 s. The service gets SIGTERM 4 s after the agent last
    /// confirmed that it leads, and SIGKILL at 6 s. On Linux the service is COMMAND and all its
    /// descendants, and elsewhere its process group. This is not a lock, and has no fencing.
    ///
    /// On Linux, a host whose service has ended without that SIGKILL lets the next one start at
    /// once: before its own ExecStopPost= has run, and up to 2 s before `info` names the new host.
    /// So cleanup that must come first belongs in the service. Once the new host leads, and until
    /// its copy is 10 s old, SIGTERM comes after 1 s without confirmation.
    ///
    /// Exits with the code of COMMAND or of the agent, whichever ends first, or with 0 if stopped
    /// while standing by. Exits with 1 if it cannot stop a process, or if COMMAND exits with 0 but
    /// leaves processes behind. Let a service manager restart it.
    #[cfg(unix)]
    #[command(override_usage = "foca-agent standby <OPTIONS>... -- <COMMAND>...")]
    Standby {
        /// Options of `foca-agent run`, such as --config FILE. Then `--`, the program to run, and its
        /// arguments.
        #[arg(
            value_name = "OPTIONS",
            trailing_var_arg = true,
            allow_hyphen_values = true
        )]
        words: Vec<OsString>,
    },
    /// Generate a cluster secret.
    Secret(SecretOptions),
    /// Check which encryption keys members accept and use, during a key rotation.
    Keys(KeysOptions),
    /// Run a demo cluster in this process, showing a join, a crash, a restart and a leave.
    Demo(DemoOptions),
    /// Print a shell completion script.
    Completions {
        /// Shell to generate the script for.
        shell: clap_complete::Shell,
    },
    /// Write man pages for all commands.
    Man {
        /// Directory for the pages, such as /usr/local/share/man/man1.
        directory: PathBuf,
    },
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn deferred_arguments_keep_the_description_of_their_command() {
        let descriptions = |command: &Command| -> Vec<_> {
            command
                .get_subcommands()
                .filter(|command| command.get_name() != "help")
                .map(|command| command.get_about().cloned())
                .collect()
        };
        let mut command = Arguments::command();
        let declared = descriptions(&command);
        command.build();
        assert_eq!(descriptions(&command), declared);
    }

    #[test]
    fn clap_definition_is_consistent() {
        Arguments::command().debug_assert();
    }

    #[test]
    fn keys_never_ignores_an_option_for_probing() {
        let parses = |line: &str| Arguments::try_parse_from(line.split(' ')).is_ok();
        assert!(parses("foca-agent keys --cluster c a:1"));
        assert!(!parses("foca-agent keys --cluster c"));
        assert!(!parses("foca-agent keys --secret-file f --json"));
        assert_eq!(parses("foca-agent keys --json"), cfg!(unix));
    }

    #[test]
    fn demo_accepts_2_to_50_members() {
        let demo = |members: &str| {
            Arguments::try_parse_from(["foca-agent", "demo", "--members", members]).is_ok()
        };
        assert!(demo("2") && demo("50"));
        assert!(!demo("1") && !demo("51") && !demo("300") && !demo("-3") && !demo("many"));
    }
}
