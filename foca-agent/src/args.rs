//! Command-line arguments.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::builder::{NonEmptyStringValueParser, Resettable};
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::parser::ValueSource;
use clap::{
    ArgMatches, Args, Command, CommandFactory as _, FromArgMatches as _, Parser, Subcommand,
    value_parser,
};
use foca_runtime_tokio::Transports;

#[cfg(unix)]
use crate::cli::client_args as client;
use crate::cli::config_file;
use crate::cli::config_file::ConfigFile;
use crate::cli::effective_settings::{BIND, BIND_ADDR, Settings, option_for_term};
use crate::cli::run_args::AgentOptions;
#[cfg(not(unix))]
use crate::cli::unix_only;
use crate::util::hung_files::watch_blocking;

const RUN: &str = "run";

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
        let is_run = line.get(1).is_some_and(|word| word == RUN);
        Self::parse_merged(line).map_err(|error| if is_run { explain(error) } else { error })
    }

    fn parse_merged(mut line: Vec<OsString>) -> clap::error::Result<Self> {
        let file = merge_config_file(&mut line)?;
        let mut command = Self::command();
        let mut matches = command.try_get_matches_from_mut(line).map_err(|error| {
            let missing = file
                .as_ref()
                .and_then(|file| config_file::missing_key(&file.path, &error));
            missing.map_or(error, invalid)
        })?;
        let run = command
            .find_subcommand(RUN)
            .zip(matches.subcommand_matches(RUN));
        if let (Some(file), Some((_, run))) = (&file, run)
            && !has_address(run)
        {
            // Silently falling back to loopback would hide an empty or truncated file.
            return Err(invalid(config_file::describe_missing(
                &file.path, BIND, "IP:PORT",
            )));
        }
        let settings = run.map(|(command, run)| Settings::from_matches(command, run));
        let mut arguments = Self::from_arg_matches_mut(&mut matches)?;
        if let (Action::Run(options), Some(settings)) = (&mut arguments.action, settings) {
            options.settings = settings;
            options.file = file;
            if let Some(bind) = options.bind.take() {
                options.bind_addr = bind;
            }
        }
        Ok(arguments)
    }
}

/// Adds what clap cannot know to an error of `run`.
fn explain(mut error: clap::Error) -> clap::Error {
    if config_file::missing_option(&error) == Some("quorum") {
        return invalid(
            "--election needs --quorum <N>, where N is more than half of the candidates, or \
             --quorum majority if their number varies",
        );
    }

    // For a term of the manual, such as `--seed`, clap suggests only options that are spelt alike.
    if error.kind() == ErrorKind::UnknownArgument
        && let Some(ContextValue::String(given)) = error.get(ContextKind::InvalidArg)
        && let Some(option) = option_for_term(given.trim_start_matches('-'))
    {
        let option = ContextValue::String(format!("--{option}"));
        error.insert(ContextKind::SuggestedArg, option);
        error.remove(ContextKind::Suggested);
    }
    error
}

/// Inserts the config file's settings into the command line, if `--config` is given.
fn merge_config_file(line: &mut Vec<OsString>) -> clap::error::Result<Option<ConfigFile>> {
    let mut command = lenient();
    let given = command.try_get_matches_from_mut(&*line)?;
    if let Some(run) = given.subcommand_matches(RUN)
        && let Some(path) = run.get_one::<PathBuf>("config")
    {
        let read = || config_file::read(path, run, &command);
        let file = watch_blocking(&[Some(path)], read).map_err(invalid)?;
        // Insert after the program name and `run`.
        line.splice(2..2, file.arguments.iter().cloned());
        return Ok(Some(file));
    }
    Ok(None)
}

/// Returns whether `run` was given a bind address or an advertised address.
fn has_address(run: &ArgMatches) -> bool {
    let is_given = |id: &&str| run.value_source(id) == Some(ValueSource::CommandLine);
    [BIND_ADDR, BIND, "identity"].iter().any(is_given)
}

pub(super) fn invalid(problem: impl Into<String>) -> clap::Error {
    clap::Error::raw(ErrorKind::ValueValidation, problem.into() + "\n")
}

/// Returns the clap command with the otherwise deferred arguments of `run` already defined, so that
/// config keys can be looked up among them.
pub(crate) fn lenient() -> Command {
    Arguments::command().mut_subcommand(RUN, |deferred| {
        AgentOptions::augment_args(Command::new(RUN))
            // The file may supply what an option requires, so only the merged line is checked.
            .mut_args(|arg| arg.requires(Resettable::<clap::Id>::Reset))
            .about(deferred.get_about().cloned().unwrap_or_default())
            .display_order(deferred.get_display_order())
    })
}

// Each subcommand's arguments are defined only when it is used, because those of the others would
// stay in the agent's resident heap.
#[derive(Debug, Subcommand)]
#[command(defer = true)]
pub(crate) enum Action {
    /// Run the agent.
    Run(Box<AgentOptions>),
    #[cfg(unix)]
    #[command(flatten)]
    Client(client::ClientAction),
    #[cfg(not(unix))]
    #[command(name = "members", aliases = unix_only::COMMANDS, hide = true)]
    Client(unix_only::ClientOptions),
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

#[derive(Args, Clone, Debug)]
pub(crate) struct DemoOptions {
    /// Number of members, 2 to 50.
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = value_parser!(u8).range(2..=50))]
    pub(crate) members: u8,

    /// Print line by line instead of redrawing. This is the default if stdout is not a terminal.
    #[arg(long)]
    pub(crate) plain: bool,
}

#[derive(Args, Debug)]
pub(crate) struct SecretOptions {
    /// File to create, readable only by the current user. If omitted, the secret is printed.
    #[arg(value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,

    /// Instead of generating a key, derive the keys that versions before 0.2.0 used for the
    /// passphrases in this secret file.
    #[arg(long, value_name = "OLD_FILE", requires = "cluster")]
    pub(crate) convert: Option<PathBuf>,

    /// Name of the cluster that uses the passphrases, because their keys depend on it. Give ''
    /// if it has none.
    #[arg(long, value_name = "NAME", requires = "convert")]
    pub(crate) cluster: Option<String>,
}

/// The options of `keys` that apply only when it asks the local agent.
const CLIENT_OPTIONS: &[&str] = if cfg!(unix) { &["agent", "json"] } else { &[] };

#[derive(Args, Debug)]
#[command(
    after_help = "Without ADDR, exits with 1 unless all members respond and have the same keys. It \
                  also succeeds before any member has a new secret, so check each step of a key \
                  rotation with --expect. With ADDR, exits with 1 if a member does not respond, \
                  lacks a secret, or encrypts with any but the first one. A member that has the \
                  secrets passes even if it sends or accepts plaintext."
)]
pub(crate) struct KeysOptions {
    /// Members to check, as HOST or HOST:PORT. Every address of a host name is checked. If omitted,
    /// the local agent asks all members, and the step of the rotation is shown.
    #[arg(value_name = "ADDR", required = cfg!(not(unix)))]
    #[arg(conflicts_with_all = CLIENT_OPTIONS)]
    pub(crate) members: Vec<String>,

    /// File with the secrets, one per line. The default is the same as for `run`.
    #[arg(long, value_name = "FILE", requires = "members")]
    #[arg(conflicts_with_all = CLIENT_OPTIONS)]
    pub(crate) secret_file: Option<PathBuf>,

    /// Cluster name, if the members use one.
    #[arg(long, value_name = "NAME", requires = "members")]
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    #[arg(conflicts_with_all = CLIENT_OPTIONS)]
    pub(crate) cluster: Option<String>,

    /// Transport of the members, as for `run`.
    #[arg(long, value_name = "LIST", default_value_t, requires = "members")]
    #[arg(conflicts_with_all = CLIENT_OPTIONS)]
    pub(crate) transport: Transports,

    /// Also fail unless every member accepts just the secrets in this file, and uses the first.
    #[cfg(unix)]
    #[arg(long, value_name = "FILE")]
    #[arg(conflicts_with_all = ["members", "secret_file", "cluster", "transport"])]
    pub(crate) expect: Option<PathBuf>,

    #[cfg(unix)]
    #[command(flatten)]
    pub(crate) client: client::ClientOptions,
}

#[cfg(test)]
mod tests {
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
        let mut command = lenient();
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
