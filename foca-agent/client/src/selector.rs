//! Member selection on the command line: tag filters, names and addresses.

use std::collections::BTreeSet;

use foca_agent_api::member_names::is_name_of;
use foca_agent_os::error::Failure;
use foca_http::Filter;
use foca_http::filter_check::{Finding, check_filters, explain_no_match, find_conflict};
use form_urlencoded::Serializer;

use crate::connection::Agent;
use crate::output::warn;
use crate::schema::Member;

pub(crate) struct Selector<'a> {
    pub(crate) filters: Vec<Filter>,
    pub(crate) names: BTreeSet<&'a str>,
}

impl<'a> Selector<'a> {
    /// Splits arguments into tag filters and member names. An argument with `~` can be either: it
    /// counts as a name if `agent` lists a member of that name.
    pub(crate) fn parse(args: &'a [String], agent: &Agent) -> Result<Self, Failure> {
        let is_ambiguous = |arg: &String| arg.contains('~') && !arg.contains('=');
        let members = if args.iter().any(is_ambiguous) {
            agent.all_members()?
        } else {
            Vec::new()
        };
        let is_name = |arg: &str| members.iter().any(|member| member.name == arg);
        let is_filter = |arg: &&str| arg.contains('=') || arg.contains('~') && !is_name(arg);
        let args = args.iter().map(String::as_str);
        let (filters, names): (Vec<&str>, Vec<&str>) = args.partition(is_filter);
        let filters: Result<_, _> = filters.into_iter().map(Filter::read).collect();
        Ok(Self {
            filters: filters.map_err(Failure::Running)?,
            names: names.into_iter().collect(),
        })
    }

    /// Returns the filters as strings.
    pub(crate) fn filter_texts(&self) -> Vec<String> {
        self.filters.iter().map(Filter::to_string).collect()
    }

    pub(crate) fn check_filters(&self, members: &[Member]) -> Vec<Finding> {
        check_filters(&self.filters, members.iter().map(Member::iter_tags))
    }

    /// Warns if no member can ever match, for a command that would wait for one in silence.
    pub(crate) fn warn_about_conflict(args: &[String]) {
        let filters: Vec<_> = args.iter().filter_map(|arg| arg.parse().ok()).collect();
        if let Some(conflict) = find_conflict(&filters) {
            warn(conflict);
        }
    }

    /// Returns the error text for filters that match no member: the corrected filter if two
    /// conflict or one uses another tool's syntax, and otherwise `message`.
    pub(crate) fn explain_no_match(&self, message: &str, members: &[Member]) -> String {
        explain_no_match(
            message,
            &self.filters,
            members.iter().map(Member::iter_tags),
        )
    }

    /// Builds a `GET` request for `path`, with `parameters` and the filters as its query string.
    pub(crate) fn route(&self, path: &str, parameters: &[(&str, &str)]) -> String {
        let mut query = Serializer::new(String::new());
        query.extend_pairs(parameters);
        query.extend_pairs(self.filter_texts().iter().map(|filter| ("tag", filter)));
        format!("GET {path}?{}", query.finish())
    }

    /// Returns whether the selector lists this member's name or address. A selector without names
    /// or addresses matches every member.
    pub(crate) fn matches_name(&self, name: &str, addr: &str) -> bool {
        self.names.is_empty() || self.names.iter().any(|arg| is_name_of(arg, name, addr))
    }

    /// Returns the first name or address in the selector that matches none of `members`.
    pub(crate) fn first_unknown_name(&self, members: &[Member]) -> Option<&'a str> {
        let is_known = |arg: &str| {
            let is_named = |member: &Member| is_name_of(arg, &member.name, &member.addr);
            members.iter().any(is_named)
        };
        self.names.iter().copied().find(|arg| !is_known(arg))
    }
}

/// Rejects `role!= db` passed as two arguments, which would select the member named `db` instead of
/// excluding the role.
pub(crate) fn reject_split_filter(args: &[String], members: &[Member]) -> Result<(), Failure> {
    for (arg, next) in args.iter().zip(args.iter().skip(1)) {
        if let Some(key) = arg.strip_suffix("!=")
            && members
                .iter()
                .any(|member| member.tags.get(key) == Some(next))
        {
            return Err(Failure::Running(format!(
                "`{arg} {next}` is ambiguous: write `{arg}{next}` to exclude that value, or \
                 `{next} {arg}` to select that member"
            )));
        }
    }
    Ok(())
}
