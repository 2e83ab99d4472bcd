//! The command line of `run`, merged with the config file.

use std::ffi::OsString;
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
use crate::options::run_args::AgentOptions;

/// The name of the subcommand.
pub const RUN: &str = "run";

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

/// Returns a usage error with this message.
pub fn invalid(problem: impl Into<String>) -> clap::Error {
    clap::Error::raw(ErrorKind::ValueValidation, problem.into() + "\n")
}

/// Returns the clap command with the otherwise deferred arguments of `run` already defined, so that
/// config keys can be looked up among them.
pub(crate) fn lenient() -> Command {
    Line::command().mut_subcommand(RUN, |deferred| {
        AgentOptions::augment_args(Command::new(RUN))
            // The file may supply what an option requires, so only the merged line is checked.
            .mut_args(|arg| arg.requires(Resettable::<clap::Id>::Reset))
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

impl AgentOptions {
    /// Parses `foca-agent run ...`, merged with the config file that `--config` names.
    pub fn parse(line: Vec<OsString>) -> clap::error::Result<Box<Self>> {
        Self::parse_merged(line).map_err(explain)
    }

    fn parse_merged(mut line: Vec<OsString>) -> clap::error::Result<Box<Self>> {
        let file = merge_config_file(&mut line)?;
        let mut command = Line::command();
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

        let RunAction::Run(mut options) = Line::from_arg_matches_mut(&mut matches)?.action;
        options.settings = settings.unwrap_or_default();
        options.file = file;
        if let Some(bind) = options.bind.take() {
            options.bind_addr = bind;
        }
        Ok(options)
    }
}
