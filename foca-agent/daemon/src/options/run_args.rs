//! The options of `foca-agent run`.

use std::num::{NonZeroUsize, ParseIntError};
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, ValueEnum};
use foca_agent_api::member_names::parse_name;
use foca_agent_api::tag::parse_tag;
use foca_agent_handlers::spec::{Handler, parse_handler};
use foca_agent_os::error::Failure;
use foca_agent_os::logging::LogFormat;
use foca_agent_os::time::parse_time;
use foca_runtime_tokio::crypto::Plaintext;
use foca_runtime_tokio::{Config, Transports};

use crate::options::config_file::ConfigFile;
use crate::options::effective_settings::{BIND_ADDR, Settings};
use crate::options::tuning::Tuning;
#[cfg(not(unix))]
use crate::options::unix_options;

/// How long departed members stay in the roster by default.
pub(crate) const RETENTION_DEFAULT: Duration = Duration::from_secs(24 * 3_600);

const EXAMPLES: &str = "\
Examples:
  Start the first member, and a second one that joins through it:
    foca-agent run
    foca-agent run 127.0.0.1:8001 -a 127.0.0.1

  On every host, advertise the address that routes to the seed, or the address of an interface:
    foca-agent run 0.0.0.0 -a seed.example.org --secret-file secret.txt
    foca-agent run -i eth0 -a dnssrv+_gossip._udp.example.org --secret-file secret.txt

Logs go to stderr. Set the level with RUST_LOG, such as RUST_LOG=debug or RUST_LOG=warn.

On Ctrl-C, SIGTERM or when its terminal closes, the agent leaves the cluster gracefully and exits.
A second signal exits immediately. Any other SIGHUP reloads the secret, --config and --tags.

Exit codes:
  0  stopped by a signal, after a graceful leave
  1  socket error or other runtime failure
  2  invalid command line or config file
  3  invalid address on the command line
  4  cannot bind BIND_ADDR, --http or --control, for example because the port is in use
  5  a seed has an invalid host name, or an address that the socket cannot send to
  6  peers could not reach the advertised address, or it is ambiguous: see -i
  7  the file of -f, --members-json or --state is unusable, or shared with another option
  8  a secret is required, or cannot be read, written or used
  9  the tags cannot be read or used
  130 or 143  SIGINT or SIGTERM interrupted startup, or a second one the graceful leave

Without a secret, the agent starts only on a loopback address.";

#[derive(Args, Clone, Debug)]
#[command(after_help = EXAMPLES)]
#[cfg_attr(not(unix), command(mut_args = unix_options::reject_option))]
#[expect(missing_docs, reason = "clap would show a doc comment as help")]
pub struct AgentOptions {
    /// Address to bind, as IP or IP:PORT. The port defaults to 7946, and 0 picks a free one.
    /// `auto` is 127.0.0.1, or with -i the wildcard address of the same IP family. A loopback
    /// address in -i is bound itself.
    #[arg(value_name = "BIND_ADDR", default_value = "auto")]
    pub(crate) bind_addr: String,

    /// Seed to join through, as HOST, HOST:PORT or dnssrv+NAME for SRV records. The port defaults
    /// to 7946. Can be repeated. A seed is retried while it is not in the cluster. Names are
    /// resolved on each attempt and need not exist yet. The agent's own address is allowed.
    #[arg(short, long, visible_alias = "join", value_name = "ADDR")]
    pub(crate) announce: Vec<String>,

    /// Address to advertise to peers: IP, IP:PORT, an interface such as eth0, or a subnet such as
    /// 10.0.0.0/8. The port defaults to the bound port. Without this option the agent advertises
    /// BIND_ADDR, or if that is 0.0.0.0 or ::, the local address that routes to the seeds.
    #[arg(short, long, visible_alias = "advertise", value_name = "ADDR")]
    pub(crate) identity: Option<String>,

    /// Write the addresses of the active members, including this agent, to this file: sorted, one
    /// per line, and replaced atomically.
    #[arg(short, long, value_name = "FILE")]
    pub(crate) filename: Option<PathBuf>,

    /// Cluster name. Datagrams from other clusters are dropped. This prevents accidental merges,
    /// but is not a security measure.
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    pub cluster: Option<String>,

    /// Timing profile for the network between the members. Use the same on all members.
    /// Retransmissions and the suspicion timeout scale with the cluster size.
    #[arg(long, value_enum, default_value_t)]
    pub profile: Profile,

    /// The same as BIND_ADDR.
    #[arg(long, value_name = "ADDR", conflicts_with = BIND_ADDR)]
    pub(super) bind: Option<String>,

    #[command(flatten)]
    pub tuning: Tuning,

    /// TOML config file. Its keys are the long option names. Command-line options take precedence.
    /// Reloaded by `foca-agent reload` or SIGHUP.
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,

    /// Validate the configuration, print the effective settings without the secret, and exit. No
    /// file is changed.
    #[arg(long)]
    pub check: bool,

    /// Gossip transport: udp, tcp, udp,tcp or tcp,udp. The agent sends on the first and receives
    /// on all, with the same port number.
    #[arg(long, value_name = "LIST", default_value_t)]
    pub transport: Transports,

    /// Log format.
    #[arg(long, value_enum, value_name = "FORMAT", default_value_t)]
    pub log: LogFormat,

    /// Member name, which should be unique. Defaults to the `name` tag, then to the
    /// FOCA_DEFAULT_NAME environment variable.
    #[arg(long, value_parser = parse_name)]
    pub(crate) name: Option<String>,

    /// File with the shared secret that encrypts and authenticates gossip: a key of 64 hexadecimal
    /// digits, from `foca-agent secret`. With several keys, one per line, the first encrypts and all
    /// are accepted. Defaults to the FOCA_SECRET environment variable or the systemd credential
    /// foca-secret, if set.
    #[arg(long, value_name = "FILE")]
    pub(crate) secret_file: Option<PathBuf>,

    /// Allow unencrypted traffic: while rolling out encryption to a running cluster, or to run
    /// without a secret on a trusted network.
    #[arg(long, value_enum, value_name = "WHAT")]
    pub(crate) plaintext: Option<Allowed>,

    /// Tag to advertise to the cluster, such as zone=a. Can be repeated.
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_tag)]
    pub tag: Vec<(String, String)>,

    /// File with tags, one KEY=VALUE per line. Every line is public, except that FOCA_SECRET is
    /// omitted. Reloaded by `foca-agent reload` or SIGHUP.
    #[arg(long, value_name = "FILE")]
    pub tags: Option<PathBuf>,

    /// Be a candidate in the leader election of this name, for `foca-agent lead` or `standby`.
    /// Needs --quorum. Publishes the tag election=NAME.
    #[arg(long, value_name = "NAME", value_parser = parse_name, requires = "quorum")]
    pub election: Option<String>,

    /// Number of candidates that the leader must reach, including itself. For a fixed fleet, use more
    /// than half of them, or each side of a partition can have a leader. If their number varies, use
    /// `majority`.
    #[arg(long, value_name = "N", requires = "election")]
    pub quorum: Option<Quorum>,

    /// Write active members and their tags to this file as JSON. It is replaced atomically, at most
    /// once per second.
    #[arg(long, value_name = "FILE")]
    pub(crate) members_json: Option<PathBuf>,

    /// Persist state across restarts in this file: peers to rejoin and expect, departed members,
    /// and tags set at runtime. Agents must not share the file.
    #[arg(long, value_name = "FILE")]
    pub(crate) state: Option<PathBuf>,

    /// How long a failed member stays listed, such as 2h or 7d. Defaults to 24h.
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub(crate) retain_failed: Option<Duration>,

    /// How long a member that left gracefully stays listed. Defaults to 24h.
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub(crate) retain_left: Option<Duration>,

    /// Serve the read-only HTTP API and dashboard at this address, such as 127.0.0.1:7947. The port
    /// defaults to 7947, and :PORT listens on all interfaces.
    #[arg(long, value_name = "ADDR")]
    pub http: Option<String>,

    /// Clients that may read members, tags and events from --http. The others get only the health
    /// checks, metrics and scrape targets. Defaults to local.
    #[arg(long, value_enum, value_name = "WHO", requires = "http")]
    pub(crate) http_access: Option<HttpAccess>,

    /// Host name that --http accepts in the Host header, besides IP addresses. A port is ignored.
    /// Can be repeated.
    #[arg(long, value_name = "NAME", value_parser = parse_http_host, requires = "http")]
    pub(crate) http_host: Vec<String>,

    /// Control socket for commands such as `foca-agent members`, or `none` to disable it. Its owner
    /// and group can control the agent. Defaults to agent-PORT.sock in RUNTIME_DIRECTORY, /run/foca
    /// (for root), XDG_RUNTIME_DIR/foca or /tmp/foca-UID, or to agent-ADDR.sock if another agent
    /// uses that name.
    #[arg(long, value_name = "PATH")]
    pub control: Option<PathBuf>,

    /// Event handler, as in `serf agent -event-handler`. WHAT is a comma-separated list of
    /// member-join, -failed, -leave, -update, -reap, user:NAME (see `foca-agent event`) and
    /// query:NAME (see `foca-agent query`). With `members`, the command receives the whole member
    /// list as JSON after each change. Can be repeated.
    #[arg(long, value_name = "[WHAT=]COMMAND", value_parser = parse_handler)]
    pub(crate) handler: Vec<Handler>,

    /// The effective options as strings, for `--check` and for comparison on reload.
    #[arg(skip)]
    pub(crate) settings: Settings,

    /// The config file that `--config` names.
    #[arg(skip)]
    pub(super) file: Option<ConfigFile>,
}

impl AgentOptions {
    /// Returns the protocol configuration of the profile, with the tuning options applied.
    pub fn protocol(&self) -> Config {
        self.tuning.apply(&self.profile.config())
    }

    /// Returns the files that the agent reads.
    pub const fn input_paths(&self) -> [Option<&PathBuf>; 3] {
        [
            self.config.as_ref(),
            self.tags.as_ref(),
            self.secret_file.as_ref(),
        ]
    }

    /// Returns the files that the agent writes.
    pub const fn output_paths(&self) -> [Option<&PathBuf>; 3] {
        [
            self.state.as_ref(),
            self.filename.as_ref(),
            self.members_json.as_ref(),
        ]
    }

    /// Returns warnings about probable mistakes in the config file and on the command line.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let in_file = self.file.iter().flat_map(|file| file.warnings.clone());
        let table_tags = self.file.as_ref().map_or(&[][..], |file| &file.table_tags);
        in_file
            .chain(self.settings.warnings(table_tags))
            .chain(self.handler.iter().filter_map(Handler::conflict_warning))
            .collect()
    }

    /// Adds the config file's path to `failure` if a value in that file caused it.
    pub fn locate(&self, failure: Failure) -> Failure {
        match &self.file {
            Some(file) => file.locate(failure),
            None => failure,
        }
    }
}

/// Protocol timing presets for common networks.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq, ValueEnum)]
pub enum Profile {
    /// One data centre: one probe per second.
    #[default]
    Lan,
    /// Across the internet: one probe every five seconds.
    Wan,
    /// One host, with short timeouts: for tests and demos.
    Local,
    /// One data centre, quick failover: ten probes per second.
    Fast,
}

impl Profile {
    /// Returns the protocol configuration for this profile.
    fn config(self) -> Config {
        match self {
            Self::Lan => Config::lan(),
            Self::Wan => Config::wan(),
            Self::Local => Config::local(),
            Self::Fast => Config::fast(),
        }
    }
}

/// Policy for unencrypted datagrams.
#[derive(Clone, Copy, Debug, Eq, PartialEq, ValueEnum)]
pub(crate) enum Allowed {
    /// Send and accept plaintext. Any host that reaches the agent can join.
    Send,
    /// Accept plaintext, but encrypt outgoing datagrams.
    Accept,
}

impl From<Allowed> for Plaintext {
    fn from(allowed: Allowed) -> Self {
        match allowed {
            Allowed::Send => Self::Send,
            Allowed::Accept => Self::Accept,
        }
    }
}

/// The value of `--quorum`.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Quorum {
    /// A number of candidates.
    Fixed(NonZeroUsize),
    /// More than half of them, however many there are.
    Majority,
}

impl FromStr for Quorum {
    type Err = ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        // A value from an environment file can end in a space or a CR.
        let text = text.trim();
        if text.eq_ignore_ascii_case("majority") {
            return Ok(Self::Majority);
        }
        text.parse().map(Self::Fixed)
    }
}

/// Refuses an empty name, a URL, a list or a pattern, which would match no `Host` header.
fn parse_http_host(text: &str) -> Result<String, &'static str> {
    let is_allowed = |char: char| char.is_ascii_alphanumeric() || "-._:[]".contains(char);
    if !text.is_empty() && text.chars().all(is_allowed) {
        Ok(text.to_owned())
    } else {
        Err("expected one host name in ASCII, such as db1.example; repeat the option for more")
    }
}

/// The clients that get all routes of `--http`.
#[derive(Clone, Copy, Debug, Eq, PartialEq, ValueEnum)]
pub(crate) enum HttpAccess {
    /// Clients on this host that connect through loopback.
    Local,
    /// Every client that reaches the port, without authentication.
    Public,
}

#[cfg(test)]
mod tests {
    use clap::{Command, FromArgMatches as _};

    use super::*;
    use crate::options::unix_options::reject_option;

    fn run_options(arguments: &[&str]) -> AgentOptions {
        let run = AgentOptions::augment_args(Command::new("run").no_binary_name(true));
        let matches = run.try_get_matches_from(arguments).expect("valid");
        AgentOptions::from_arg_matches(&matches).expect("valid")
    }

    #[test]
    fn command_line_of_foca_2_works() {
        let options = run_options(&["127.0.0.1:8001", "-a", "127.0.0.1:8000"]);
        assert_eq!(options.bind_addr, "127.0.0.1:8001");
        assert_eq!(options.announce, ["127.0.0.1:8000"]);
        assert_eq!(options.profile, Profile::Lan);
    }

    #[test]
    fn options_have_long_and_short_forms() {
        let short = run_options(&[
            "-a", "a:1", "-a", "b:2", "-i", "c:3", "-f", "members", "d:4",
        ]);
        let long = run_options(&[
            "d:4",
            "--announce=a:1",
            "--announce=b:2",
            "--identity=c:3",
            "--filename=members",
        ]);
        for options in [short, long] {
            assert_eq!(options.bind_addr, "d:4");
            assert_eq!(options.announce, ["a:1", "b:2"]);
            assert_eq!(options.identity.as_deref(), Some("c:3"));
            assert_eq!(options.filename, Some(PathBuf::from("members")));
        }
    }

    #[test]
    fn options_that_need_unix_are_hidden_and_rejected() {
        let mut run = AgentOptions::augment_args(Command::new("run")).mut_args(reject_option);
        let help = run.render_long_help().to_string();
        assert!(help.contains("--http <") && !help.contains("--control <"));

        let mut parse = |option| run.try_get_matches_from_mut(["run", "127.0.0.1:1", option]);
        for option in ["--control=a.sock", "--handler=true"] {
            let error = parse(option).unwrap_err().to_string();
            assert!(error.contains("not supported on Windows"), "{error}");
        }
        let options = AgentOptions::from_arg_matches(&parse("--control=none").unwrap());
        assert_eq!(options.unwrap().control, Some("none".into()));
    }
}
