//! The command line of `standby`: the options of `run`, and a command.

use std::ffi::OsString;
use std::iter::successors;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Command;
use clap::error::{ContextKind, ContextValue};
use foca_agent_daemon::options::parse::invalid;
use foca_agent_daemon::options::run_args::{AgentOptions, Profile, Quorum};

/// The config file of the systemd unit.
const HOST_CONFIG: &str = "/etc/foca/agent.toml";

pub(crate) const OWN_CONFIG: &str = "`standby` starts an agent of its own, so give each service a \
    config file with its own port (bind), cluster and election";

/// The parsed command line of `standby`.
pub struct StandbyOptions {
    /// The options of its agent.
    pub agent: AgentOptions,
    /// The arguments that `agent` was parsed from, starting with `run`.
    pub(crate) run: Vec<OsString>,
    /// The program and its arguments.
    pub(crate) command: Vec<OsString>,
}

impl StandbyOptions {
    /// Parses the words after `standby`, and the config file that they name. `root` builds the
    /// agent's command, for help and usage.
    pub fn parse(words: &[OsString], root: fn() -> Command) -> clap::error::Result<Self> {
        let mut parts = words.splitn(2, |word| word == "--");
        let options = parts.next().unwrap_or_default();
        // clap recognises these only as the first word, and reports the help as an error.
        if let Some(help) = options.iter().find(|it| *it == "-h" || *it == "--help") {
            root().try_get_matches_from(["foca-agent".into(), "standby".into(), help.clone()])?;
        }
        let Some(command @ [_, ..]) = parts.next() else {
            return Err(invalid(
                "give the agent's options and a command, and put `--` between them: foca-agent \
                 standby --config FILE -- COMMAND",
            ));
        };

        let mut run = [&["run".into()], options].concat();
        let line = [&["foca-agent".into()], &run[..]].concat();
        let mut agent = AgentOptions::parse_with_advice(line, "more than half of the hosts")
            .map_err(|it| with_own_usage(it, root()))?;

        // A stall stops the service regardless, so a tolerance would only delay the failover.
        if agent.profile == Profile::Lan && agent.tuning.pause_tolerance.is_none() {
            agent.tuning.pause_tolerance = Some(Duration::ZERO);
            run.push("--pause-tolerance=0s".into());
        }
        Ok(Self {
            agent: *agent,
            run,
            command: command.to_vec(),
        })
    }

    /// Rejects the options of `run` that do not suit `standby`.
    pub fn validate(&self) -> clap::error::Result<()> {
        let agent = &self.agent;
        let config = agent.config.as_ref().and_then(|it| it.canonicalize().ok());
        if config.is_some() && config == Path::new(HOST_CONFIG).canonicalize().ok() {
            let problem = format!("{HOST_CONFIG} belongs to the host's agent; {OWN_CONFIG}");
            return Err(invalid(problem));
        }
        if !agent.check && has_lost_input(agent) {
            return Err(invalid(
                "the agent of `standby` has no stdin, and reads --config a second time: use a file \
                 instead of a pipe or stdin",
            ));
        }
        // Each of the two options requires the other.
        if agent.quorum.is_none() {
            return Err(invalid(
                "set --election NAME and --quorum N (more than half of the hosts), or these keys \
                 in a config file for this service alone",
            ));
        }
        if agent.quorum == Some(Quorum::Majority) {
            return Err(invalid(
                "`standby` needs a number as its quorum, because `majority` can run two copies in a \
                 partition: set it to more than half of the hosts",
            ));
        }
        if agent.control.as_deref() == Some(Path::new("none")) {
            return Err(invalid(
                "`standby` needs a control socket: remove the option `control` for a private one",
            ));
        }
        Ok(())
    }
}

/// Returns whether the agent would find one of its input files empty.
fn has_lost_input(agent: &AgentOptions) -> bool {
    let inputs = agent.input_paths();
    let mut descriptors = inputs.into_iter().flatten().filter_map(|it| descriptor(it));
    let needs_stdin = descriptors.any(|descriptor| descriptor.ends_with("0"));

    // The wrapper has just read the config. Only Linux opens a descriptor's file anew, and a
    // shell's pipe is the one that has neither contents nor a name.
    let is_used_up = |path: &Path| {
        let is_pipe = !path.is_file() && path.canonicalize().is_err();
        descriptor(path).is_some() && (is_pipe || !cfg!(target_os = "linux"))
    };
    needs_stdin || agent.config.as_deref().is_some_and(is_used_up)
}

/// Returns the path of the file descriptor that `path` leads to, such as `/dev/fd/3`.
fn descriptor(path: &Path) -> Option<PathBuf> {
    let follow = |link: &PathBuf| Some(link.with_file_name(link.read_link().ok()?));
    // The limit of Linux, which also ends a loop of links.
    let mut links = successors(Some(path.to_owned()), follow).take(40);
    links.find(|link| link.starts_with("/dev/fd") || link.starts_with("/proc/self/fd"))
}

/// Replaces the usage of `run`, and drops the tip to put an unknown option after `--`.
fn with_own_usage(mut error: clap::Error, mut root: Command) -> clap::Error {
    error.remove(ContextKind::Suggested);
    if let Some(standby) = root.find_subcommand_mut("standby") {
        let usage = ContextValue::StyledStr(standby.render_usage());
        error.insert(ContextKind::Usage, usage);
    }
    error
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_default_tolerance_of_lan_is_dropped() {
        for (options, seconds) in [("", 0), ("--profile=fast", 3), ("--pause-tolerance=9s", 9)] {
            let line = format!("--election=job --quorum=2 {options} -- true");
            let words: Vec<_> = line.split_whitespace().map(OsString::from).collect();
            let parsed = StandbyOptions::parse(&words, Default::default).expect("valid");
            assert_eq!(parsed.agent.protocol().pause_tolerance.as_secs(), seconds);

            // The agent parses its arguments again.
            let has_flag = parsed.run.contains(&"--pause-tolerance=0s".into());
            assert_eq!(has_flag, seconds == 0);
        }
    }
}
