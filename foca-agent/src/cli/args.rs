//! The command line of the program. `cli` has the part that is a public interface and must not grow.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use clap::error::ErrorKind;
use clap::{
    Args, Command, CommandFactory as _, FromArgMatches as _, Parser, Subcommand, ValueEnum,
};

#[cfg(unix)]
use crate::cli::client_args as client;
use crate::cli::config_file;
use crate::cli::config_file::ConfigFile;
use crate::cli::effective::{BIND_ADDR, Settings};
#[cfg(unix)]
use crate::handlers::{Handler, parse_handler};
use crate::tags::parse::parse_tag;
use crate::util::names::parse_name;
use crate::util::time::parse_time;
use crate::{DemoOptions, Failure, RunOptions};

const RUN: &str = "run";

/// How long departed members stay listed by default.
pub(crate) const RETENTION_DEFAULT: Duration = Duration::from_secs(24 * 3_600);

const EXAMPLES: &str = "\
Examples:
  See a cluster form, lose a member and notice, in one terminal:
    foca-agent demo

  A cluster of three, in three terminals; any running member will do to join through:
    foca-agent run 127.0.0.1:8000
    foca-agent run 127.0.0.1:8001 -a 127.0.0.1:8000
    foca-agent run 127.0.0.1:8002 -a 127.0.0.1:8000

  On a network, a secret that all agents have keeps strangers out:
    foca-agent secret secret.txt
    foca-agent run 192.0.2.7:8000 --secret-file secret.txt

Try 'foca-agent run --help' for everything that can be set.";

/// Cluster membership by gossip: every agent knows who is up, who has left and who has crashed.
#[derive(Debug, Parser)]
#[command(name = "foca-agent", version, after_help = EXAMPLES)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    pub(crate) action: Action,
}

impl Arguments {
    /// Parses a command line, together with the file of `--config`.
    pub(crate) fn of(mut line: Vec<OsString>) -> clap::error::Result<Self> {
        let file = add_file(&mut line)?;
        let mut command = Self::command();
        let mut matches = command.try_get_matches_from_mut(line).map_err(|error| {
            let missing = file
                .as_ref()
                .and_then(|file| config_file::missing_key(&file.path, &error));
            missing.map_or(error, invalid_file)
        })?;
        let run = command
            .find_subcommand(RUN)
            .zip(matches.subcommand_matches(RUN));
        let settings = run.map(|(command, run)| Settings::of(command, run));
        let mut arguments = Self::from_arg_matches_mut(&mut matches)?;
        if let (Action::Run(options), Some(settings)) = (&mut arguments.action, settings) {
            options.settings = settings;
            options.file = file;
        }
        Ok(arguments)
    }
}

/// Adds the arguments in the file of `--config`, if there is one.
fn add_file(line: &mut Vec<OsString>) -> clap::error::Result<Option<ConfigFile>> {
    let mut command = lenient();
    let given = command.try_get_matches_from_mut(&*line)?;
    if let Some(run) = given.subcommand_matches(RUN)
        && let Some(path) = run.get_one::<PathBuf>("config")
    {
        let file = config_file::read(path, run, &command).map_err(invalid_file)?;
        // Behind the name of the command.
        line.splice(2..2, file.arguments.iter().cloned());
        return Ok(Some(file));
    }
    Ok(None)
}

fn invalid_file(problem: String) -> clap::Error {
    clap::Error::raw(ErrorKind::ValueValidation, problem + "\n")
}

/// The command line without what the file of `--config` can have instead.
pub(crate) fn lenient() -> Command {
    let optional = |run: Command| run.mut_arg(BIND_ADDR, |argument| argument.required(false));
    Arguments::command().mut_subcommand(RUN, optional)
}

#[derive(Debug, Subcommand)]
pub(crate) enum Action {
    /// Take part in a cluster until told to end.
    Run(Box<MemberOptions>),
    /// List the members that a running agent knows, and their tags.
    #[cfg(unix)]
    Members(client::MembersOptions),
    /// Show what happened in the cluster, as a running agent saw it.
    #[cfg(unix)]
    Log(client::LogOptions),
    /// Show how a running agent is doing, or what all members know of one.
    #[cfg(unix)]
    Info(client::InfoOptions),
    /// Ask members whether they answer, and whether they see the same cluster.
    #[cfg(unix)]
    Ping(client::PingOptions),
    /// Ask members something, and print their answers.
    #[cfg(unix)]
    Query(client::QueryOptions),
    /// Tell all members that something happened, such as a deployment.
    #[cfg(unix)]
    Event(client::EventOptions),
    /// Take members that will not return out of the lists of all agents.
    #[cfg(unix)]
    Forget(client::ForgetOptions),
    /// Show or change the tags of a running agent.
    #[cfg(unix)]
    Tags(client::TagsOptions),
    /// Wait until members are alive, or a running agent is ready.
    #[cfg(unix)]
    Wait(client::WaitOptions),
    /// Make a new secret for a cluster.
    Secret(SecretOptions),
    /// Ask members which secrets they have, while a cluster changes its secret.
    Keys(KeysOptions),
    /// Show a cluster at work: it forms, loses a member and notices, all in this one process.
    Demo(DemoOptions),
}

#[derive(Args, Clone, Debug)]
pub(crate) struct MemberOptions {
    #[command(flatten)]
    pub(crate) run: RunOptions,

    /// File with these options, as TOML. Its keys are their long names, and `bind`. The command line comes first.
    /// SIGHUP reads it again.
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,

    /// Report the errors and warnings of a start, print the effective settings without the secret,
    /// and exit. No file is changed.
    #[arg(long)]
    pub(crate) check: bool,

    /// Log lines for people or for programs.
    #[arg(long, value_enum, value_name = "FORMAT", default_value_t)]
    pub(crate) log: LogFormat,

    /// Name of this member, which should be unique. The default is the tag `name`, or else the
    /// variable FOCA_DEFAULT_NAME.
    #[arg(long, value_parser = parse_name)]
    pub(crate) name: Option<String>,

    /// File with the secret of the cluster. All members need the same one, and nobody else can read or
    /// send anything. `foca-agent secret` makes one; any text of at least 12 characters will do. With
    /// several secrets, one a line, the first one seals and all are accepted. Without this option, the
    /// variable FOCA_SECRET or the systemd credential foca-secret counts, if there is one.
    #[arg(long, value_name = "FILE")]
    pub(crate) secret_file: Option<PathBuf>,

    /// What may go without encryption, while a running cluster begins to use a secret.
    #[arg(long, value_enum, value_name = "WHAT")]
    pub(crate) plaintext: Option<Allowed>,

    /// What this agent tells all others about itself, such as zone=a. Repeat it for more.
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_tag)]
    pub(crate) tag: Vec<(String, String)>,

    /// File with such tags, one a line. SIGHUP reads it again.
    #[arg(long, value_name = "FILE")]
    pub(crate) tags: Option<PathBuf>,

    /// File to keep up to date with all members and their tags, as JSON. It is replaced as a whole, at
    /// most once a second.
    #[arg(long, value_name = "FILE")]
    pub(crate) members_json: Option<PathBuf>,

    /// File in which this agent keeps what it has to know after a restart: some members, who is down, and tags that were
    /// set by hand. Each agent needs one of its own.
    #[arg(long, value_name = "FILE")]
    pub(crate) state: Option<PathBuf>,

    /// How long a failed member stays listed, such as 2h or 7d. The default is 24h.
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub(crate) retain_failed: Option<Duration>,

    /// How long a member that left gracefully stays listed. The default is 24h.
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub(crate) retain_left: Option<Duration>,

    /// Address at which browsers and programs can read what this agent knows, such as 127.0.0.1:7947. Nobody
    /// can change anything there.
    #[arg(long, value_name = "ADDR")]
    pub(crate) http: Option<String>,

    /// Name under which browsers may reach --http, if it is no IP address. Can be given several times.
    #[arg(long, value_name = "NAME", requires = "http")]
    pub(crate) http_host: Vec<String>,

    /// Socket for commands such as `foca-agent members`, or `none`. Its owner and group may command this agent.
    /// By default it is agent-PORT.sock in RUNTIME_DIRECTORY, /run/foca (for root) or XDG_RUNTIME_DIR/foca. If another
    /// agent has that one, it is agent-ADDR.sock.
    #[cfg(unix)]
    #[arg(long, value_name = "PATH")]
    pub(crate) control: Option<PathBuf>,

    /// Command to run when something happens, as for `serf agent -event-handler`. WHAT is member-join, -failed,
    /// -leave, -update or -reap, user:NAME for `foca-agent event`, query:NAME for `foca-agent query`, or several with
    /// commas. With `members`, the command gets the whole list as JSON whenever it has changed. Repeat it for more.
    #[cfg(unix)]
    #[arg(long, value_name = "[WHAT=]COMMAND", value_parser = parse_handler)]
    pub(crate) handler: Vec<Handler>,

    /// All of these as text.
    #[arg(skip)]
    pub(crate) settings: Settings,

    /// The contents of the file of `--config`.
    #[arg(skip)]
    file: Option<ConfigFile>,
}

impl MemberOptions {
    /// Probable mistakes in the config file.
    pub(crate) fn warnings(&self) -> &[String] {
        self.file.as_ref().map_or(&[], |file| &file.warnings)
    }

    /// Points to the config file if it caused `failure`.
    pub(crate) fn locate(&self, failure: Failure) -> Failure {
        match &self.file {
            Some(file) => file.locate(failure),
            None => failure,
        }
    }
}

impl From<RunOptions> for MemberOptions {
    fn from(run: RunOptions) -> Self {
        Self {
            run,
            config: None,
            check: false,
            log: LogFormat::Text,
            name: None,
            secret_file: None,
            plaintext: None,
            tag: Vec::new(),
            tags: None,
            members_json: None,
            state: None,
            retain_failed: None,
            retain_left: None,
            http: None,
            http_host: Vec::new(),
            // A program that calls `run` is no daemon.
            #[cfg(unix)]
            control: Some("none".into()),
            #[cfg(unix)]
            handler: Vec::new(),
            settings: Settings::default(),
            file: None,
        }
    }
}

/// What log lines look like.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq, ValueEnum)]
pub(crate) enum LogFormat {
    #[default]
    Text,
    /// An object a line.
    Json,
}

/// Which datagrams may go without encryption.
#[derive(Clone, Copy, Debug, Eq, PartialEq, ValueEnum)]
pub(crate) enum Allowed {
    /// Sends and accepts plaintext. Without a secret, it only says that this is on purpose.
    Send,
    /// Accepts plaintext.
    Accept,
}

#[derive(Args, Debug)]
pub(crate) struct SecretOptions {
    /// New file for it, which only this user can read. Without one, the secret is printed.
    #[arg(value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,
}

#[derive(Args, Debug)]
#[command(
    after_help = "Exit code 1 if a member does not answer, lacks a secret, or seals with another one than the first."
)]
pub(crate) struct KeysOptions {
    /// Members to ask, as HOST:PORT. A name stands for all of its addresses.
    #[arg(value_name = "ADDR", required = true)]
    pub(crate) members: Vec<String>,

    /// File with the secrets, one a line. Without it, the same places count as for `run`.
    #[arg(long, value_name = "FILE")]
    pub(crate) secret_file: Option<PathBuf>,

    /// Name of the cluster, if the members have one.
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) cluster: Option<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clap_definition_is_consistent() {
        Arguments::command().debug_assert();
    }

    #[test]
    fn earlier_command_lines_mean_the_same() {
        let line = ["foca-agent", "run", "d:4", "-a", "a:1", "--cluster", "c"];
        let Action::Run(options) = Arguments::try_parse_from(line).expect("valid").action else {
            panic!("not what was asked for");
        };
        assert_eq!(
            (&*options.run.bind_addr, options.secret_file),
            ("d:4", None)
        );
        assert_eq!(options.run.cluster.as_deref(), Some("c"));
    }
}
