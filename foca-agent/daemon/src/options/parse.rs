//! The command line of `run`, merged with the config file.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::PathBuf;

use clap::builder::Resettable;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::parser::ValueSource;
use clap::{
    ArgMatches, Args as _, Command, CommandFactory as _, FromArgMatches as _, Parser, Subcommand,
};
use foca_agent_os::hung_files::watch_blocking;

use crate::options::config_file;
use crate::options::config_file::ConfigFile;
use crate::options::effective_settings::{BIND, BIND_ADDR, Settings, option_for_term};
use crate::options::run_args::{AgentOptions, Quorum};

/// The name of the subcommand.
pub const RUN: &str = "run";

/// What the errors of `run` advise as the quorum.
pub(crate) const QUORUM_ADVICE: &str =
    "more than half of the candidates, or \"majority\" if their number varies";

/// Adds what clap cannot know to an error of `run`.
fn explain(mut error: clap::Error, quorum_advice: &str) -> clap::Error {
    if config_file::missing_option(&error) == Some("quorum") {
        return invalid(format!(
            "--election needs --quorum <N>, where N is {quorum_advice}"
        ));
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
fn merge_config_file(
    line: &mut Vec<OsString>,
    mut command: Command,
) -> clap::error::Result<Option<ConfigFile>> {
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

/// Returns a usage error with this message.
pub fn invalid(problem: impl Into<String>) -> clap::Error {
    clap::Error::raw(ErrorKind::ValueValidation, problem.into() + "\n")
}

/// Returns the clap command with the otherwise deferred arguments of `run` already defined, so that
/// config keys can be looked up among them. It is the first to check each value.
pub(crate) fn lenient(quorum_advice: &'static str) -> Command {
    let parse_quorum = move |text: &str| {
        text.parse::<Quorum>()
            .map_err(|_| format!("expected a whole number that is {quorum_advice}"))
    };
    Line::command().mut_subcommand(RUN, |deferred| {
        AgentOptions::augment_args(Command::new(RUN))
            // The file may supply what an option requires, so only the merged line is checked.
            .mut_args(|arg| arg.requires(Resettable::<clap::Id>::Reset))
            .mut_arg("quorum", |arg| arg.value_parser(parse_quorum))
            .about(deferred.get_about().cloned().unwrap_or_default())
            .display_order(deferred.get_display_order())
    })
}

#[derive(Parser)]
#[command(name = "foca-agent")]
struct Line {
    #[command(subcommand)]
    action: RunAction,
}

#[derive(Debug, Subcommand)]
#[command(defer = true)]
#[expect(missing_docs, reason = "clap would show a doc comment as help")]
pub enum RunAction {
    /// Run the agent.
    Run(Box<AgentOptions>),
}

/// Returns the arguments of this process, with `run` if they imply it.
pub fn command_line() -> Vec<OsString> {
    let mut line = Vec::from_iter(std::env::args_os());
    let first = line.get(1).and_then(|word| word.to_str());
    // Only an IP:PORT implies `run`, because no mistyped subcommand looks like one.
    if first.is_some_and(|word| word.parse::<SocketAddr>().is_ok()) {
        line.insert(1, RUN.into());
    }
    line
}

impl AgentOptions {
    /// Parses `foca-agent run ...`, merged with the config file that `--config` names.
    pub fn parse(line: Vec<OsString>) -> clap::error::Result<Box<Self>> {
        Self::parse_with_advice(line, QUORUM_ADVICE)
    }

    /// Parses like [`parse`](Self::parse), for a command that takes fewer quorums than `run`.
    /// `quorum_advice` completes "N is".
    pub fn parse_with_advice(
        line: Vec<OsString>,
        quorum_advice: &'static str,
    ) -> clap::error::Result<Box<Self>> {
        Self::parse_merged(line, quorum_advice).map_err(|error| explain(error, quorum_advice))
    }

    fn parse_merged(
        mut line: Vec<OsString>,
        quorum_advice: &'static str,
    ) -> clap::error::Result<Box<Self>> {
        let file = merge_config_file(&mut line, lenient(quorum_advice))?;
        let mut command = Line::command();
        let mut matches = command.try_get_matches_from_mut(line).map_err(|error| {
            let missing = file
                .as_ref()
                .and_then(|file| config_file::missing_key(&file.path, &error, quorum_advice));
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

        let RunAction::Run(mut options) = Line::from_arg_matches_mut(&mut matches)?.action;
        options.settings = settings.unwrap_or_default();
        options.file = file;
        if let Some(bind) = options.bind.take() {
            options.bind_addr = bind;
        }
        Ok(options)
    }
}
