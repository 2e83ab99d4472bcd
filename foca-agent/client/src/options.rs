//! Arguments of the subcommands that use the control socket.

#![expect(missing_docs, reason = "clap would show a doc comment as help")]

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use clap::{Args, Subcommand};
use foca_agent_api::tag::parse_tag;
use foca_agent_os::time::parse_time;

const AGENT_HELP: &str = "Control socket of the agent. Defaults to the FOCA_AGENT environment \
    variable, then to the only agent on this host";

const FILTER_HELP: &str = "Select members by name, address or tag: role=web, role!=web, drain= for \
    an unset tag, role~web,db for alternatives, and 'name~web*' or 'name!~web*' for patterns";

#[derive(Debug, Subcommand)]
#[command(defer = true)]
pub enum ClientAction {
    /// List cluster members and their tags.
    Members(MembersOptions),
    /// Show the cluster events that a running agent has recorded.
    Log(LogOptions),
    /// Show the status of a running agent, or diagnose one member.
    Info(InfoOptions),
    /// Check that members respond and have the same member list.
    Ping(PingOptions),
    /// Send a query to members and print the responses.
    Query(QueryOptions),
    /// Broadcast a user event, such as a deployment, to all members.
    Event(EventOptions),
    /// Remove failed or departed members from the member lists of all agents.
    ///
    /// Elections by majority stop counting them, also in applications, so forget only hosts that
    /// are gone. Agents still try to reconnect to a failed member's address for a day, and it can
    /// rejoin.
    Forget(ForgetOptions),
    /// Show or change the tags of a running agent.
    Tags(TagsOptions),
    /// Wait until enough members are alive, or until the agent is ready.
    Wait(WaitOptions),
    /// Run a command if this agent is the leader, for a crontab that is the same on all hosts.
    ///
    /// The agent needs --election. During a handover this waits up to 30 s for the new leader. The
    /// command is never stopped or retried, so use `foca-agent standby` for a service.
    Lead(LeadOptions),
    /// Add seeds to a running agent, and report whether they respond.
    Join(JoinOptions),
    /// Make a running agent leave the cluster gracefully and exit.
    Leave(ClientOptions),
    /// Make a running agent reload its tags and secret, and fail on any other change.
    Reload(ReloadOptions),
}

/// The types of the events in the agent's history.
pub(crate) const EVENT_TYPES: [&str; 12] = [
    "up",
    "suspect",
    "refuted",
    "down",
    "left",
    "restarted",
    "replaced",
    "tags",
    "silent",
    "user",
    "accused",
    "stalled",
];

/// Pairs of an alias, which is the term that serf and handlers use, and the HTTP API's name for the
/// same member state or event type.
const ALIASES: [(&str, &str); 3] = [("failed", "down"), ("join", "up"), ("leave", "left")];

/// Translates an alias of a member state or event type into the HTTP API's name for it. Returns any
/// other word unchanged.
pub(crate) fn resolve_alias(word: &str) -> &str {
    let entry = ALIASES.iter().find(|(alias, _)| *alias == word);
    entry.map_or(word, |(_, name)| name)
}

/// Returns a parser that accepts each of `names` and their aliases.
fn one_of(names: &[&'static str]) -> impl TypedValueParser<Value = String> + use<> {
    let values = names.iter().map(|name| {
        let aliases = ALIASES.iter().filter(|(_, ours)| ours == name);
        PossibleValue::new(name).aliases(aliases.map(|(alias, _)| *alias))
    });
    PossibleValuesParser::new(values).map(|word| resolve_alias(&word).to_owned())
}

// Options shared by all client commands. A doc comment would replace each command's description.
#[derive(Args, Clone, Debug)]
pub struct ClientOptions {
    #[arg(long, value_name = "PATH", help = AGENT_HELP)]
    pub(crate) agent: Option<PathBuf>,

    /// Print the agent's response as JSON.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Args, Debug)]
pub struct MembersOptions {
    #[arg(value_name = "FILTER", help = FILTER_HELP)]
    pub(crate) selectors: Vec<String>,

    /// Include members that have left.
    #[arg(long)]
    pub(crate) all: bool,

    /// List only members in one of these comma-separated states.
    #[arg(long, value_delimiter = ',')]
    #[arg(value_parser = one_of(&["alive", "suspect", "down", "left"]))]
    pub(crate) state: Vec<String>,

    #[command(flatten)]
    pub(crate) client: ClientOptions,
}

#[derive(Args, Debug)]
pub struct LogOptions {
    #[arg(value_name = "FILTER", help = FILTER_HELP)]
    pub(crate) selectors: Vec<String>,

    /// Comma-separated types to show (silent: a probe failed; accused: this agent was suspected;
    /// replaced: a name moved).
    #[arg(long = "type", value_name = "TYPE", value_delimiter = ',')]
    #[arg(value_parser = one_of(&EVENT_TYPES))]
    pub(crate) types: Vec<String>,

    /// Show only events newer than this, such as 10m, 2h or 1d.
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub(crate) since: Option<Duration>,

    /// Keep printing events as they occur.
    #[arg(short, long)]
    pub(crate) follow: bool,

    #[command(flatten)]
    pub(crate) client: ClientOptions,
}

#[derive(Args, Debug)]
pub struct InfoOptions {
    /// Name or address of a member to diagnose from the reports of all members. If omitted, shows
    /// the agent's own status.
    #[arg(value_name = "MEMBER")]
    pub(crate) member: Option<String>,

    #[command(flatten)]
    pub(crate) client: ClientOptions,
}

#[derive(Args, Debug)]
#[command(after_help = "Exits with 1 if a member does not respond.")]
pub struct PingOptions {
    #[arg(value_name = "FILTER", help = FILTER_HELP)]
    pub(crate) selectors: Vec<String>,

    #[command(flatten)]
    pub(crate) client: ClientOptions,
}

#[derive(Args, Debug)]
#[command(after_help = "Exits with 1 if a member does not respond or its handler fails.")]
pub struct QueryOptions {
    /// Query name.
    #[arg(value_name = "NAME")]
    pub(crate) name: String,

    #[arg(value_name = "FILTER", help = FILTER_HELP)]
    pub(crate) selectors: Vec<String>,

    /// Payload to send with the query.
    #[arg(
        long,
        value_name = "TEXT",
        default_value = "",
        hide_default_value = true
    )]
    pub(crate) payload: String,

    /// How long to wait for responses, such as 10s or 5m. The maximum is 10m.
    #[arg(long, value_name = "TIME", value_parser = parse_time, default_value = "15s")]
    pub(crate) timeout: Duration,

    /// List the members that would receive the query, and send nothing.
    #[arg(long)]
    pub(crate) dry_run: bool,

    #[command(flatten)]
    pub(crate) client: ClientOptions,
}

#[derive(Args, Debug)]
pub struct EventOptions {
    /// Event name, such as deploy.
    #[arg(value_name = "NAME")]
    pub(crate) name: String,

    /// Payload of up to about 1,000 bytes, or - to read it from stdin. It is not a filter: every
    /// member receives the event.
    #[arg(value_name = "PAYLOAD", default_value = "", hide_default_value = true)]
    pub(crate) payload: String,

    #[command(flatten)]
    pub(crate) client: ClientOptions,
}

#[derive(Args, Debug)]
pub struct ForgetOptions {
    /// Names or addresses of members that are down or have left, or filters such as role=worker to
    /// select all such members that match.
    #[arg(value_name = "MEMBER|FILTER", required_unless_present = "state")]
    pub(crate) selectors: Vec<String>,

    /// Forget all members in this state that match the filters.
    #[arg(long, value_name = "STATE", value_parser = one_of(&["down", "left"]))]
    pub(crate) state: Option<String>,

    #[command(flatten)]
    pub(crate) client: ClientOptions,
}

#[derive(Args, Debug)]
pub struct TagsOptions {
    /// Tags to set; KEY= removes a tag. Changes are lost on restart unless the agent runs with
    /// --state.
    #[arg(value_name = "KEY=VALUE", value_parser = parse_tag_change)]
    pub(crate) tags: Vec<(String, String)>,

    #[command(flatten)]
    pub(crate) client: ClientOptions,
}

#[derive(Args, Debug)]
#[command(after_help = "Exits with 12 on timeout, or with 10 if no agent has responded.")]
pub struct WaitOptions {
    /// Number of members that must be alive, including the agent itself, followed by optional
    /// filters. Then waits up to a second for tags that have not arrived. If omitted, waits until
    /// the agent is ready. An agent that gets no response from any peer for ten seconds counts as
    /// ready.
    #[arg(value_name = "COUNT|FILTER")]
    pub(crate) selectors: Vec<String>,

    /// How long to wait, such as 10s or 5m, even if the agent starts late or restarts. Without
    /// this, the agent must respond within ten seconds and keep running.
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub(crate) timeout: Option<Duration>,

    #[command(flatten)]
    pub(crate) client: ClientOptions,
}

#[derive(Args, Debug)]
#[command(
    after_help = "Exits with the command's code, or with 0 if another member leads, with 12 if there \
                  is no leader, with 10 if the agent does not respond, and with 1 if it has no \
                  --election."
)]
pub struct LeadOptions {
    /// Program to run, and its arguments. No shell is involved.
    #[arg(value_name = "COMMAND", required = true, trailing_var_arg = true)]
    pub(crate) command: Vec<OsString>,

    /// If the command fails, make the agent step down, which moves all jobs to another host. Use it
    /// only with a single job.
    #[arg(long)]
    pub(crate) step_down: bool,

    /// Stay the leader if the command fails. This is the default.
    #[arg(long, conflicts_with = "step_down")]
    keep_leading: bool,

    #[arg(long, value_name = "PATH", help = AGENT_HELP)]
    pub(crate) agent: Option<PathBuf>,
}

#[derive(Args, Debug)]
#[command(
    after_help = "Exits with 1 if no seed responds within 5 s. A long list takes up to 8 s for every 64 \
    seeds. The agent keeps retrying."
)]
pub struct JoinOptions {
    /// Seeds to add, as HOST, HOST:PORT or dnssrv+NAME.
    #[arg(value_name = "ADDR", required = true)]
    pub(crate) seeds: Vec<String>,

    #[command(flatten)]
    pub(crate) client: ClientOptions,
}

#[derive(Args, Debug)]
pub struct ReloadOptions {
    /// Process ID of the agent, for ExecReload= in a systemd unit. If RUNTIME_DIRECTORY has no link
    /// to its control socket, the process gets SIGHUP instead, and errors are only logged.
    #[arg(long, conflicts_with_all = ["agent", "json"])]
    #[arg(value_parser = clap::value_parser!(i32).range(1..))]
    pub(crate) pid: Option<i32>,

    #[command(flatten)]
    pub(crate) client: ClientOptions,
}

/// Parses an argument of `foca-agent tags`, and rejects the filter syntax `KEY!=VALUE`. `KEY!=` is
/// allowed, so that an existing tag with such a key can be removed.
fn parse_tag_change(text: &str) -> Result<(String, String), String> {
    let (key, value) = parse_tag(text)?;
    if key.ends_with('!') && !value.is_empty() {
        return Err(
            "KEY!=VALUE is a filter; use KEY=VALUE to set a tag, or KEY= to remove it".to_owned(),
        );
    }
    Ok((key, value))
}

#[cfg(test)]
mod tests {
    use clap::Command;

    use super::*;

    #[test]
    fn tags_command_rejects_a_filter() {
        let root = || ClientAction::augment_subcommands(Command::new("foca-agent"));
        let parses = |tag| {
            root()
                .try_get_matches_from(["foca-agent", "tags", tag])
                .is_ok()
        };
        assert!(!parses("drain!=x"));
        assert!(parses("drain=x!") && parses("drain!="));
    }
}
