//! Cluster queries sent through the agent, which streams back the responses.

use std::io::{self, BufRead as _};
use std::time::Duration;

use foca_runtime_tokio::text::sanitize;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::Failure;
use crate::client::connection::{Agent, parse};
use crate::client::output::warn;
use crate::client::selector::{Words, reject_split_filter};
use crate::commands::members::{Member, present};
use crate::util::names::{called, few, with_name};

pub(crate) struct Question<'a> {
    pub(crate) name: &'a str,
    pub(crate) payload: &'a str,
    /// Tag filters, names and addresses that select the target members.
    pub(crate) words: &'a [String],
    pub(crate) timeout: Duration,
}

#[derive(Deserialize)]
pub(crate) struct Answer {
    pub(crate) member: Who,
    /// Total number of members that the query targets.
    of: usize,
    pub(crate) seconds: f64,
    /// The exit code of the remote handler.
    pub(crate) code: Option<u8>,
    pub(crate) answer: Option<String>,
    /// Machine-readable reason for a missing response. `message` is the human-readable one.
    error: Option<String>,
    pub(crate) message: Option<String>,
}

impl Answer {
    pub(crate) fn is_down(&self) -> bool {
        self.error.as_deref() == Some("down")
    }
}

#[derive(Debug, Deserialize, PartialEq, Serialize)]
pub(crate) struct Who {
    pub(crate) addr: String,
    pub(crate) name: String,
}

impl Who {
    pub(crate) fn called(&self) -> &str {
        called(&self.name, &self.addr)
    }
}

/// The outcome of a query: the number of targets, and those that failed or did not respond.
#[derive(Default)]
pub(crate) struct Tally {
    of: usize,
    silent: Vec<String>,
    failed: Vec<String>,
}

impl Question<'_> {
    /// Checks the filters against the members, and returns the body of the request.
    fn request(&self, members: &[Member]) -> Result<Value, Failure> {
        let words = Words::parse(self.words)?;
        reject_split_filter(self.words, members)?;
        // The agent checks too, but it may be older than this command.
        for finding in words.check_filters(members) {
            if finding.is_error() {
                return Err(Failure::Running(finding.to_string()));
            }
            warn(finding);
        }
        Ok(json!({
            "name": self.name,
            "payload": self.payload,
            "tag": words.filter_texts(),
            "member": words.names,
            "timeout": crate::util::time::seconds_rounded_up(self.timeout),
        }))
    }

    /// Returns one line of JSON per target, without sending the query.
    pub(crate) fn dry_run(&self, agent: &Agent) -> Result<String, Failure> {
        let mut body = self.request(&present(agent)?)?;
        // An agent that does not know this field rejects the request.
        body["dry_run"] = true.into();
        agent.text("POST /v1/query", &body.to_string())
    }

    /// Sends the query, and calls `hear` with each response, both as raw JSON and parsed.
    pub(crate) fn ask(
        &self,
        agent: &Agent,
        mut hear: impl FnMut(&str, &Answer) -> Result<(), Failure>,
    ) -> Result<Tally, Failure> {
        let members = present(agent)?;
        let body = self.request(&members)?;
        let stopped = |error| Failure::NoAgent(format!("the agent stopped in the middle: {error}"));
        let is_shared = |name: &str| members.iter().filter(|it| it.name == name).count() > 1;
        let agent = agent.patient(self.timeout);
        let (mut tally, mut heard) = (Tally::default(), 0);
        for line in agent.ask("POST /v1/query", &body.to_string())?.lines() {
            let line = line.map_err(stopped)?;
            let mut answer: Answer = parse(&line)?;
            let Who { addr, name } = &mut answer.member;
            if !name.is_empty() && is_shared(name) {
                *name = with_name(&addr, name);
            }
            hear(&line, &answer)?;
            heard += 1;
            tally.of = answer.of;
            let called = || sanitize(answer.member.called());
            match answer.code {
                None => tally.silent.push(called()),
                Some(0) => {}
                Some(_) => tally.failed.push(called()),
            }
        }
        // Every query has at least one target, so an empty stream was cut short.
        match heard > 0 && heard == tally.of {
            true => Ok(tally),
            false => Err(stopped(io::ErrorKind::UnexpectedEof.into())),
        }
    }
}

impl Tally {
    /// Returns an error unless every target responded successfully.
    pub(crate) fn check(&self) -> Result<(), Failure> {
        let groups = [(&self.silent, "did not answer"), (&self.failed, "failed")];
        let groups = groups.into_iter().filter(|(names, _)| !names.is_empty());
        let problems: Vec<String> = groups
            .map(|(names, what)| {
                let (number, of, names) = (names.len(), self.of, few(names, ", "));
                format!("{number} of {of} members {what}: {names}")
            })
            .collect();
        match problems.is_empty() {
            true => Ok(()),
            false => Err(Failure::Running(problems.join("; "))),
        }
    }
}
