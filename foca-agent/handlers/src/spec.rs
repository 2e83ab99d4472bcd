//! Parsing and validation of `--handler` options and `[[handler]]` tables.

use std::time::Duration;

use foca_agent_api::reserved_names::RESERVED_PREFIX;
use foca_agent_os::time::parse_time;
use foca_http::Filter;
use foca_http::filter_check::{Finding, check_handler_filters, find_conflict};
use foca_runtime_tokio::limits::QUERY_NAME_BYTES_MAX;
use foca_runtime_tokio::{MemberView, View};
use serde::Deserialize;
use tracing::warn;

/// The event pattern that matches all events, as in serf.
const ALL: &str = "*";

/// The event whose handler receives the full member list instead of individual changes.
pub(crate) const MEMBERS: &str = "members";

pub(crate) const JOIN: &str = "member-join";
pub(crate) const LEAVE: &str = "member-leave";
pub(crate) const FAILED: &str = "member-failed";
pub(crate) const REAP: &str = "member-reap";
pub(crate) const UPDATE: &str = "member-update";

/// The names of serf's member events. The events of one membership update are handled in this
/// order, so that a handler sees an address released before it is reused.
pub(crate) const MEMBER_EVENTS: [&str; 5] = [LEAVE, FAILED, REAP, JOIN, UPDATE];

/// The event pattern that matches every user event. `user:NAME` matches only those called NAME.
pub(crate) const USER: &str = "user";

/// The event pattern that matches every query. `query:NAME` matches only those called NAME. The
/// handler's stdout becomes the response.
pub(crate) const QUERY: &str = "query";

/// Timeout of a handler's command, unless the handler specifies its own.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);

/// A shell command and the events that trigger it.
#[derive(Clone, Debug)]
pub struct Handler {
    pub(crate) on: Vec<String>,
    /// Tag filters, all of which must match the member that an event concerns or comes from.
    pub(crate) filters: Vec<Filter>,
    pub(crate) command: String,
    pub(crate) time_limit: Duration,
}

/// A handler written as a `[[handler]]` table. Unlike `EVENTS=COMMAND`, this form allows filters
/// and a timeout.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Table {
    #[serde(default)]
    on: OneOrMany,
    #[serde(default, rename = "where")]
    filters: OneOrMany,
    run: String,
    timeout: Option<String>,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum OneOrMany {
    One(String),
    Many(Vec<String>),
}

impl Default for OneOrMany {
    fn default() -> Self {
        Self::Many(Vec::new())
    }
}

impl OneOrMany {
    fn as_slice(&self) -> &[String] {
        match self {
            Self::One(text) => std::slice::from_ref(text),
            Self::Many(texts) => texts,
        }
    }
}

/// Parses serf's `[EVENTS=]COMMAND` syntax, or a handler table encoded as JSON.
pub fn parse_handler(text: &str) -> Result<Handler, String> {
    if text.starts_with('{') {
        let table: Table = serde_json::from_str(text).map_err(|error| error.to_string())?;
        return Handler::from_table(table);
    }
    let (on, run) = text.split_once('=').unwrap_or((ALL, text));
    Handler::from_table(Table {
        on: OneOrMany::One(on.to_owned()),
        filters: OneOrMany::default(),
        run: run.to_owned(),
        timeout: None,
    })
}

impl Handler {
    fn from_table(table: Table) -> Result<Self, String> {
        let events = table.on.as_slice().iter().flat_map(|text| text.split(','));
        let mut on: Vec<String> = events.map(|event| event.trim().to_owned()).collect();
        on.retain(|event| !event.is_empty());
        if on.is_empty() {
            on.push(ALL.to_owned());
        }
        on.iter().try_for_each(|event| check_event(event))?;
        if on.len() > 1 && on.iter().any(|event| event == MEMBERS) {
            return Err("`members` cannot be combined with other events".to_owned());
        }
        if table.run.trim().is_empty() {
            return Err("the command is empty".to_owned());
        }
        let filters = table
            .filters
            .as_slice()
            .iter()
            .map(|text| Filter::read(text));
        let time_limit = table.timeout.as_deref().map(parse_time).transpose()?;
        if time_limit.is_some_and(|time| time.is_zero()) {
            return Err("the timeout must be at least 1s".to_owned());
        }
        Ok(Self {
            on,
            filters: filters.collect::<Result<_, String>>()?,
            command: table.run,
            time_limit: time_limit.unwrap_or(DEFAULT_TIMEOUT),
        })
    }

    pub(crate) fn accepts(&self, member: &MemberView) -> bool {
        Filter::all_match(&self.filters, member)
    }

    /// Returns a warning if no member can ever match the handler's filters.
    pub fn conflict_warning(&self) -> Option<String> {
        let conflict = find_conflict(&self.filters)?;
        Some(format!("handler {self} never runs: {conflict}"))
    }

    /// Logs a warning if one of the handler's filters looks misspelt, and returns whether a warning
    /// was logged.
    ///
    /// The handler stays enabled, because otherwise a single peer could disable it through its
    /// tags.
    pub(crate) fn warn_about_filters(&self, view: &View) -> bool {
        if self.filters.is_empty() {
            return false;
        }
        let tags: Vec<_> = view.iter().map(MemberView::iter_tags).collect();
        let findings = check_handler_filters(&self.filters, tags.into_iter());
        let finding = findings.into_iter().find(Finding::is_error);
        finding
            .inspect(|finding| warn!("handler {self}: {finding}"))
            .is_some()
    }

    /// Returns whether this is a `members` handler, which receives the full member list.
    pub(crate) fn is_list_handler(&self) -> bool {
        self.on == [MEMBERS]
    }

    /// Returns whether the handler subscribes to `event`, explicitly or through `*`.
    pub(crate) fn subscribes_to(&self, event: &str) -> bool {
        self.has_pattern(event) || self.has_pattern(ALL)
    }

    /// Returns whether the handler lists exactly this event pattern.
    pub(crate) fn has_pattern(&self, pattern: &str) -> bool {
        self.on.iter().any(|listed| listed == pattern)
    }

    /// Returns whether the handler subscribes to exactly `event:name`, such as `user:deploy`.
    pub(crate) fn subscribes_to_name(&self, event: &str, name: &str) -> bool {
        let mut named = self.on.iter().filter_map(|pattern| pattern.split_once(':'));
        named.any(|pair| pair == (event, name))
    }

    /// Replaces a subscription to all events (`*`) with one to member events only, and logs a
    /// warning. This is for agents that do not authenticate their peers.
    pub fn restrict_to_member_events(mut self) -> Self {
        if self.has_pattern(ALL) {
            warn!(
                "handler {self} runs only for member events: user events and queries \
                 need a secret, from --secret-file"
            );
            self.on = MEMBER_EVENTS.map(str::to_owned).to_vec();
        }
        self
    }

    /// Returns whether the handler explicitly subscribes to user events or queries, which any peer
    /// can send.
    pub fn is_triggered_by_peers(&self) -> bool {
        let is_remote = |event: &String| event.starts_with(USER) || event.starts_with(QUERY);
        self.on.iter().any(is_remote)
    }
}

/// Returns whether `name` is valid for an event or a query.
///
/// `/`, whitespace and shell syntax are rejected, because the names come from peers, and handler
/// scripts build paths and commands from them.
pub fn is_valid_name(name: &str) -> bool {
    let is_allowed = |char: char| char.is_ascii_alphanumeric() || "._-:".contains(char);
    (1..=QUERY_NAME_BYTES_MAX).contains(&name.len()) && name.chars().all(is_allowed)
}

/// Returns whether `name` is a valid event or query name that is not reserved for the agent.
pub fn is_user_name(name: &str) -> bool {
    is_valid_name(name) && !name.starts_with(RESERVED_PREFIX)
}

/// Formats the handler as `EVENTS=COMMAND`.
impl std::fmt::Display for Handler {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}={}", self.on.join(","), self.command)
    }
}

fn check_event(event: &str) -> Result<(), String> {
    let others = [ALL, MEMBERS, USER, QUERY];
    if others.contains(&event) || MEMBER_EVENTS.contains(&event) {
        return Ok(());
    }
    if let Some((USER | QUERY, name)) = event.split_once(':') {
        let problem = || {
            format!(
                "invalid name {name:?}: use letters, digits, `.`, `:`, `-` and `_`, \
                 and do not start with `{RESERVED_PREFIX}`"
            )
        };
        return is_user_name(name).then_some(()).ok_or_else(problem);
    }
    Err(format!(
        "unknown event {event:?}: expected {}, {USER}, {QUERY} or {MEMBERS}; \
         prefix a command that contains `=` with `*=`",
        MEMBER_EVENTS.join(", ")
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_serf_syntax_and_tables() {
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
        assert_eq!(handler.time_limit, Duration::from_secs(300));
        assert!(handler.subscribes_to("member-join") && !handler.subscribes_to("member-leave"));
        for (text, problem) in [
            ("A=1 a.sh", "unknown event \"A\""),
            ("member-join=", "the command is empty"),
            ("query:a/b=a.sh", "invalid name \"a/b\""),
            ("user:_own=a.sh", "invalid name \"_own\""),
            ("members,member-join=a.sh", "cannot be combined"),
            (r#"{"run":"a","wher":"b=c"}"#, "unknown field `wher`"),
            (r#"{"run":"a","timeout":"0"}"#, "at least 1s"),
            (r#"{"run":"a","where":"b"}"#, "invalid filter \"b\""),
        ] {
            let error = parse_handler(text).expect_err(text);
            assert!(error.contains(problem), "{error}");
        }
    }
}
