//! What `--handler` says: a command, and when it runs.

use std::time::Duration;

use foca_http::Filter;
use foca_runtime_tokio::{MemberView, QUESTION_NAME_BYTES_MAX, View};
use serde::Deserialize;
use tracing::warn;

use crate::control::filter_check::{Finding, check_filters};
use crate::daemon::internal_queries::OWN;
use crate::util::time::parse_time;

/// Stands for all events, as in serf.
const ALL: &str = "*";

/// The members have changed. Unlike all others, it is for a command that wants to know the list, and not what happened.
pub(crate) const MEMBERS: &str = "members";

pub(crate) const LEAVE: &str = "member-leave";

/// The member events of serf. Those of one update run in this order, so an address is released before it is reused.
pub(crate) const OF_MEMBERS: [&str; 5] = [
    LEAVE,
    "member-failed",
    "member-reap",
    "member-join",
    "member-update",
];

/// A member has told all others something. `user:NAME` stands for one kind of event.
pub(crate) const USER: &str = "user";

/// A member asks this one, and the command answers. `query:NAME` stands for one kind of question.
pub(crate) const QUERY: &str = "query";

/// How long a command may run, if the option says nothing else.
const TIME_MAX: Duration = Duration::from_secs(60);

/// A command, and when it runs.
#[derive(Clone, Debug)]
pub(crate) struct Handler {
    pub(crate) on: Vec<String>,
    /// All of them must accept a member.
    pub(crate) filters: Vec<Filter>,
    pub(crate) command: String,
    pub(crate) time_max: Duration,
}

/// A handler in a configuration file, where it can say more.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Table {
    #[serde(default)]
    on: Texts,
    #[serde(default, rename = "where")]
    filters: Texts,
    run: String,
    timeout: Option<String>,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Texts {
    One(String),
    Many(Vec<String>),
}

impl Default for Texts {
    fn default() -> Self {
        Self::Many(Vec::new())
    }
}

impl Texts {
    fn as_slice(&self) -> &[String] {
        match self {
            Self::One(text) => std::slice::from_ref(text),
            Self::Many(texts) => texts,
        }
    }
}

/// Parses `[WHAT=]COMMAND` as serf does, or the JSON of a table.
pub(crate) fn parse_handler(text: &str) -> Result<Handler, String> {
    if text.starts_with('{') {
        let table: Table = serde_json::from_str(text).map_err(|error| error.to_string())?;
        return Handler::of(table);
    }
    let (on, run) = text.split_once('=').unwrap_or((ALL, text));
    Handler::of(Table {
        on: Texts::One(on.to_owned()),
        filters: Texts::default(),
        run: run.to_owned(),
        timeout: None,
    })
}

impl Handler {
    fn of(table: Table) -> Result<Self, String> {
        let words = table.on.as_slice().iter().flat_map(|text| text.split(','));
        let mut on: Vec<String> = words.map(|word| word.trim().to_owned()).collect();
        on.retain(|word| !word.is_empty());
        if on.is_empty() {
            on.push(ALL.to_owned());
        }
        on.iter().try_for_each(|word| check(word))?;
        if on.len() > 1 && on.iter().any(|word| word == MEMBERS) {
            return Err("members needs a handler of its own".to_owned());
        }
        if table.run.trim().is_empty() {
            return Err("there is no command".to_owned());
        }
        let filters = table.filters.as_slice().iter();
        let filters = filters.map(|text| Filter::read(text));
        let time_max = table.timeout.as_deref().map(parse_time).transpose()?;
        if time_max.is_some_and(|time| time.is_zero()) {
            return Err("a command needs some time: timeout is at least 1s".to_owned());
        }
        Ok(Self {
            on,
            filters: filters.collect::<Result<_, String>>()?,
            command: table.run,
            time_max: time_max.unwrap_or(TIME_MAX),
        })
    }

    pub(crate) fn accepts(&self, member: &MemberView) -> bool {
        Filter::all_match(&self.filters, member)
    }

    /// Logs a warning if a filter looks misspelt, and returns whether it did.
    ///
    /// The handler keeps running, because the tags of one peer must not be able to disable it.
    pub(crate) fn warn_about_filters(&self, view: &View) -> bool {
        if self.filters.is_empty() {
            return false;
        }
        let tags: Vec<_> = view.iter().map(MemberView::tags).collect();
        let findings = check_filters(&self.filters, tags.into_iter());
        let finding = findings.into_iter().find(Finding::is_error);
        finding
            .inspect(|finding| warn!("handler {self}: {finding}"))
            .is_some()
    }

    /// Whether it gets the list of members, and not events.
    pub(crate) fn is_for_list(&self) -> bool {
        self.on == [MEMBERS]
    }

    /// Whether it runs for an event.
    pub(crate) fn is_for(&self, event: &str) -> bool {
        self.on.iter().any(|word| word == ALL || word == event)
    }

    /// Whether it runs for events or questions of this very name.
    pub(crate) fn is_for_name(&self, event: &str, name: &str) -> bool {
        let mut named = self.on.iter().filter_map(|word| word.split_once(':'));
        named.any(|it| it == (event, name))
    }

    /// The same for an agent to which anybody can say something: only for what happens to members.
    pub(crate) fn of_members(mut self) -> Self {
        if self.on.iter().any(|word| word == ALL) {
            warn!(
                "handler {self} hears of members only: events and questions of others need a secret, or --plaintext send"
            );
            self.on = OF_MEMBERS.map(str::to_owned).to_vec();
        }
        self
    }

    /// Whether other members can make it run by what they say.
    pub(crate) fn obeys_others(&self) -> bool {
        let is_said = |word: &String| word.starts_with(USER) || word.starts_with(QUERY);
        self.on.iter().any(is_said)
    }
}

/// Whether `name` is valid for an event or a query.
///
/// Peers choose names and scripts build paths and commands from them, so `/`, whitespace and shell syntax are rejected.
pub(crate) fn is_name(name: &str) -> bool {
    let is_allowed = |char: char| char.is_ascii_alphanumeric() || "._-:".contains(char);
    (1..=QUESTION_NAME_BYTES_MAX).contains(&name.len()) && name.chars().all(is_allowed)
}

/// Whether handlers can have events and questions of this name, because it is none of the agent's own.
pub(crate) fn is_for_handlers(name: &str) -> bool {
    is_name(name) && !name.starts_with(OWN)
}

/// As the option has it.
impl std::fmt::Display for Handler {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}={}", self.on.join(","), self.command)
    }
}

fn check(word: &str) -> Result<(), String> {
    let others = [ALL, MEMBERS, USER, QUERY];
    if others.contains(&word) || OF_MEMBERS.contains(&word) {
        return Ok(());
    }
    if let Some((USER | QUERY, name)) = word.split_once(':') {
        let problem =
            || format!("{name:?} is no name: it has letters, digits, `.`, `:`, `-` and `_`");
        return is_for_handlers(name).then_some(()).ok_or_else(problem);
    }
    Err(format!(
        "{word:?} is no event: those are {}, {USER}, {QUERY} and {MEMBERS}; a command that has a `=` needs `*=` in front",
        OF_MEMBERS.join(", ")
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn handlers_are_read_as_serf_reads_them() {
        let cases = [
            ("a.sh -v", "*=a.sh -v"),
            ("=a.sh", "*=a.sh"),
            ("*=A=1 a.sh", "*=A=1 a.sh"),
            (
                "member-join,member-leave=a.sh",
                "member-join,member-leave=a.sh",
            ),
            ("user:deploy,query=a.sh", "user:deploy,query=a.sh"),
            (r#"{"run":"a.sh"}"#, "*=a.sh"),
        ];
        for (text, expected) in cases {
            assert_eq!(parse_handler(text).expect(text).to_string(), expected);
        }
        let table = r#"{"on":["member-join"],"where":"role=web","run":"a.sh","timeout":"5m"}"#;
        let handler = parse_handler(table).expect("valid");
        assert_eq!(handler.filters, ["role=web".parse().expect("valid")]);
        let spaced = parse_handler(r#"{"where":["role = web"],"run":"a.sh"}"#).expect("valid");
        assert_eq!(spaced.filters, handler.filters);
        assert_eq!(handler.time_max, Duration::from_secs(300));
        assert!(handler.is_for("member-join") && !handler.is_for("member-leave"));
        for (text, problem) in [
            ("A=1 a.sh", "\"A\" is no event"),
            ("member-join=", "there is no command"),
            ("query:a/b=a.sh", "\"a/b\" is no name"),
            ("user:_own=a.sh", "\"_own\" is no name"),
            ("members,member-join=a.sh", "a handler of its own"),
            (r#"{"run":"a","wher":"b=c"}"#, "unknown field `wher`"),
            (r#"{"run":"a","timeout":"0"}"#, "at least 1s"),
            (r#"{"run":"a","where":"b"}"#, "invalid filter \"b\""),
        ] {
            let refused = parse_handler(text).expect_err(text);
            assert!(refused.contains(problem), "{refused}");
        }
    }
}
