//! Cluster queries sent through the agent, which streams back the responses.

use std::collections::BTreeSet;
use std::io::{self, BufRead as _};
use std::time::Duration;

use foca_agent_api::member_names::{few, with_name};
use foca_agent_api::member_ref::MemberRef;
use foca_agent_os::error::Failure;
use foca_agent_os::time::seconds_rounded_up;
use foca_runtime_tokio::text::sanitize;
use serde_json::{Value, json};

use crate::connection::{Agent, incomplete, parse};
use crate::output::warn;
use crate::schema::{Member, Response};
use crate::selector::{Selector, reject_split_filter};

pub(crate) struct Query<'a> {
    pub(crate) name: &'a str,
    pub(crate) payload: &'a str,
    /// Tag filters, names and addresses that select the target members.
    pub(crate) selectors: &'a [String],
    pub(crate) timeout: Duration,
}

/// The outcome of a query: how many members it targeted, which of them did not respond, and whose
/// handlers failed.
#[derive(Default)]
pub(crate) struct QueryOutcome {
    total: usize,
    unresponsive: Vec<String>,
    /// Members that have no handler for the query.
    declined: Vec<String>,
    failed: Vec<String>,
}

impl<'a> Query<'a> {
    /// Creates a query that agents handle themselves. Those have no payload.
    pub(crate) const fn internal(
        name: &'a str,
        selectors: &'a [String],
        timeout: Duration,
    ) -> Self {
        Self {
            name,
            payload: "",
            selectors,
            timeout,
        }
    }

    /// Validates the query's filters against the tags of `members`, and returns the JSON body for
    /// `POST /v1/query`.
    fn request_body(&self, agent: &Agent, members: &[Member]) -> Result<Value, Failure> {
        let selector = Selector::parse(self.selectors, agent)?;
        reject_split_filter(self.selectors, members)?;
        // The agent checks too, but reports no warnings.
        for finding in selector.check_filters(members) {
            if finding.is_error() {
                return Err(Failure::Running(finding.to_string()));
            }
            warn(finding);
        }
        Ok(json!({
            "name": self.name,
            "payload": self.payload,
            "tag": selector.filter_texts(),
            "member": selector.names,
            "timeout": seconds_rounded_up(self.timeout),
        }))
    }

    /// Returns one line of JSON for each member that the query would go to, without sending it.
    pub(crate) fn dry_run(&self, agent: &Agent) -> Result<String, Failure> {
        let mut body = self.request_body(agent, &agent.current_members()?)?;
        // An agent that does not know this field rejects the request.
        body["dry_run"] = true.into();
        agent.request_text("POST /v1/query", &body.to_string())
    }

    /// Sends the query, and calls `on_response` with each response, both as raw JSON and parsed.
    pub(crate) fn send(
        &self,
        agent: &Agent,
        mut on_response: impl FnMut(&str, &Response) -> Result<(), Failure>,
    ) -> Result<QueryOutcome, Failure> {
        let members = agent.current_members()?;
        let body = self.request_body(agent, &members)?;
        let request = "POST /v1/query";
        let stopped = |error| incomplete(request, error);
        let shared = shared_names(&members);
        let agent = agent.with_timeout(self.timeout);

        let mut outcome = QueryOutcome::default();
        let mut received = 0;
        for line in agent.request(request, &body.to_string())?.lines() {
            let line = line.map_err(stopped)?;
            let mut response: Response = parse(&line)?;
            let MemberRef { addr, name } = &mut response.member;
            if shared.contains(name.as_str()) {
                *name = with_name(&addr, name);
            }
            on_response(&line, &response)?;

            received += 1;
            outcome.total = response.total;
            let label = || sanitize(response.member.label());
            match response.code {
                None if response.is_declined() => outcome.declined.push(label()),
                None => outcome.unresponsive.push(label()),
                Some(0) => {}
                Some(_) => outcome.failed.push(label()),
            }
        }

        // Every query has at least one target, so an empty stream was cut short.
        if received > 0 && received == outcome.total {
            Ok(outcome)
        } else {
            Err(stopped(io::ErrorKind::UnexpectedEof.into()))
        }
    }
}

/// Returns the names that more than one member has.
fn shared_names(members: &[Member]) -> BTreeSet<&str> {
    let mut seen = BTreeSet::new();
    let names = members.iter().map(|member| member.name.as_str());
    names
        .filter(|name| !name.is_empty() && !seen.insert(*name))
        .collect()
}

impl QueryOutcome {
    /// Returns an error unless every target responded successfully.
    pub(crate) fn check(&self) -> Result<(), Failure> {
        let unanswered = [&self.unresponsive[..], &self.declined].concat();
        self.report(&[(&unanswered, "did not respond"), (&self.failed, "failed")])
    }

    /// Returns an error unless every target responded, even if it declined or failed.
    pub(crate) fn check_responded(&self) -> Result<(), Failure> {
        self.report(&[(&self.unresponsive, "did not respond")])
    }

    fn report(&self, groups: &[(&[String], &str)]) -> Result<(), Failure> {
        let groups = groups.iter().filter(|(names, _)| !names.is_empty());
        let problems: Vec<String> = groups
            .map(|&(names, what)| {
                let count = names.len();
                let total = self.total;
                let names = few(names, ", ");
                format!("{count} of {total} members {what}: {names}")
            })
            .collect();
        if problems.is_empty() {
            Ok(())
        } else {
            Err(Failure::Running(problems.join("; ")))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_repeated_names_are_shared() {
        let members = ["db", "", "web", "", "db", "db"].map(|name| Member {
            addr: String::new(),
            generation: 0,
            state: String::new(),
            tags: [].into(),
            name: name.to_owned(),
            since: 0.0,
            pending: false,
        });
        assert_eq!(shared_names(&members), ["db"].into());
    }
}
