//! The options of these commands.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use crate::tags::parse::parse_tag;
use crate::util::time::parse_time;

/// Which agent is asked, and how it answers.
#[derive(Args, Clone, Debug)]
pub(crate) struct Asked {
    /// Control socket of the agent. Without it, the variable FOCA_AGENT counts, or the only agent on this host.
    #[arg(long, value_name = "PATH")]
    pub(crate) agent: Option<PathBuf>,

    /// Print what the agent answers, as JSON.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Args, Debug)]
pub(crate) struct MembersOptions {
    /// Which members: role=web, role!=web, drain= (without such a tag), names or addresses.
    #[arg(value_name = "FILTER")]
    pub(crate) words: Vec<String>,

    /// Also list members that left.
    #[arg(long)]
    pub(crate) all: bool,

    #[command(flatten)]
    pub(crate) asked: Asked,
}

#[derive(Args, Debug)]
pub(crate) struct LogOptions {
    /// Which members: role=web, role!=web, names or addresses.
    #[arg(value_name = "FILTER")]
    pub(crate) words: Vec<String>,

    /// Only the latest part, such as 10m, 2h or 1d.
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub(crate) since: Option<Duration>,

    /// Go on with what happens from now on.
    #[arg(short, long)]
    pub(crate) follow: bool,

    #[command(flatten)]
    pub(crate) asked: Asked,
}

#[derive(Args, Debug)]
pub(crate) struct InfoOptions {
    /// Name or address of a member: shows what all members know of it. Without it, the agent tells about itself.
    #[arg(value_name = "MEMBER")]
    pub(crate) member: Option<String>,

    #[command(flatten)]
    pub(crate) asked: Asked,
}

#[derive(Args, Debug)]
#[command(after_help = "Exit code 1 if a member does not answer.")]
pub(crate) struct PingOptions {
    /// Which members: role=web, role!=web, drain= (without such a tag), names or addresses.
    #[arg(value_name = "FILTER")]
    pub(crate) words: Vec<String>,

    #[command(flatten)]
    pub(crate) asked: Asked,
}

#[derive(Args, Debug)]
#[command(after_help = "Exit code 1 if a member does not answer, or its handler fails.")]
pub(crate) struct QueryOptions {
    /// What is asked.
    #[arg(value_name = "NAME")]
    pub(crate) name: String,

    /// Which members: role=web, role!=web, drain= (without such a tag), names or addresses.
    #[arg(value_name = "FILTER")]
    pub(crate) words: Vec<String>,

    /// What else the members are told.
    #[arg(
        long,
        value_name = "TEXT",
        default_value = "",
        hide_default_value = true
    )]
    pub(crate) payload: String,

    /// How long to wait for answers, such as 10s or 5m, at most ten minutes.
    #[arg(long, value_name = "TIME", value_parser = parse_time, default_value = "15s")]
    pub(crate) timeout: Duration,

    /// List the members that would receive the query, and send nothing.
    #[arg(long)]
    pub(crate) dry_run: bool,

    #[command(flatten)]
    pub(crate) asked: Asked,
}

#[derive(Args, Debug)]
pub(crate) struct EventOptions {
    /// What happened, such as deploy.
    #[arg(value_name = "NAME")]
    pub(crate) name: String,

    /// Data of up to about 1,000 bytes; - reads it from stdin. It is not a filter: every member gets the event.
    #[arg(value_name = "PAYLOAD", default_value = "", hide_default_value = true)]
    pub(crate) payload: String,

    #[command(flatten)]
    pub(crate) asked: Asked,
}

#[derive(Args, Debug)]
pub(crate) struct ForgetOptions {
    /// Name or address of a member that is down or left, or filters such as role=worker for all such members that match.
    #[arg(value_name = "MEMBER|FILTER", required_unless_present = "state")]
    pub(crate) words: Vec<String>,

    /// All members in this state that match the filters.
    #[arg(long, value_name = "STATE", value_parser = ["down", "left"])]
    pub(crate) state: Option<String>,

    #[command(flatten)]
    pub(crate) asked: Asked,
}

#[derive(Args, Debug)]
pub(crate) struct TagsOptions {
    /// Tags to set; KEY= removes one. They stay until the agent restarts, and with its --state also after that.
    #[arg(value_name = "KEY=VALUE", value_parser = parse_tag)]
    pub(crate) tags: Vec<(String, String)>,

    #[command(flatten)]
    pub(crate) asked: Asked,
}

#[derive(Args, Debug)]
#[command(after_help = "Exit code 12 if the time is over, and 10 if no agent has answered.")]
pub(crate) struct WaitOptions {
    /// How many members have to be alive, the agent itself included, and filters that choose them. Without both, the
    /// agent has to be ready. One that nobody answers for ten seconds counts as ready.
    #[arg(value_name = "COUNT|FILTER")]
    pub(crate) words: Vec<String>,

    /// How long to wait, such as 10s or 5m.
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub(crate) timeout: Option<Duration>,

    #[command(flatten)]
    pub(crate) asked: Asked,
}
