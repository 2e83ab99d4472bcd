//! `foca-agent info MEMBER`: diagnosis of one member from the reports of all members.

use std::collections::BTreeMap;

use foca_agent_api::member_names::{few, is_name_of, printable, unknown_name, with_name};
use foca_agent_api::member_ref::MemberRef;
use foca_agent_api::status::{STATUS, Status};
use foca_agent_os::error::Failure;
use foca_agent_os::time::{age, now};
use serde::Serialize;

use crate::commands::log;
use crate::commands::ping::STATUS_TIMEOUT;
use crate::connection::Agent;
use crate::format::{tags, times};
use crate::probe_failures::{FailureReports, HOUR, ProbeFailure};
use crate::responses::Query;
use crate::schema::Member;

/// Events that indicate a problem with a member, as pairs of event name and display label.
const PROBLEM_EVENTS: [(&str, &str); 4] = [
    ("suspect", "suspected"),
    ("down", "down"),
    ("restarted", "restarted"),
    ("left", "left"),
];

#[derive(Serialize)]
pub(crate) struct Diagnosis {
    member: Member,
    /// Start time of the local agent, in seconds since the Unix epoch. Its event history begins
    /// then.
    agent_started: f64,
    /// Number of problem events, such as `suspect` or `down`, that the local agent recorded for the
    /// member in the past hour, by event name.
    last_hour: BTreeMap<String, u64>,
    /// Peers whose probes the diagnosed member did not answer.
    no_answer_to: Vec<ProbeFailure>,
    /// Peers that did not answer the diagnosed member's probes.
    no_answer_from: Vec<ProbeFailure>,
    /// Number of times that the diagnosed member's process stalled, or `None` if it did not report
    /// its status.
    stalls: Option<u64>,
    /// Peers that failed to probe the diagnosed member, but may be at fault themselves. Each maps
    /// to the other members that only this peer failed to probe.
    look_at: BTreeMap<String, Vec<String>>,
    /// Names of the members, other than the diagnosed one, that did not report their status.
    unknown: Vec<String>,
}

pub(crate) fn diagnose(agent: &Agent, word: &str) -> Result<Diagnosis, Failure> {
    let member = find_unique(agent.all_members()?, word)?;
    let subject = member.to_ref();
    let addr = &subject.addr;

    let mut reports = FailureReports::default();
    let queried = now();
    let unknown = collect_statuses(agent, addr, &mut reports.statuses)?;
    // Fetch the list again, because members may have departed during the query.
    let members = agent.all_members()?;
    let last_hour = read_history(agent, &subject, &members, &mut reports)?;
    reports.add_members(&members, now());
    reports.remove_inherited(queried);

    // The reports from and about a reused address are those of the successor.
    if !reports.member_ref(addr).is_same_member(&subject) {
        reports.statuses.clear();
    }

    // A peer that alone fails to reach other members too is more likely the one at fault.
    let no_answer_to = reports.to(addr);
    let look_at = no_answer_to.iter().filter_map(|failure| {
        let mut others = reports.unreachable_only_from(&failure.member.addr);
        others.retain(|name| name != subject.label());
        (!others.is_empty()).then(|| (failure.member.label().to_owned(), others))
    });

    // Match the address too, because the member may have rejoined at another one.
    let listed = members.into_iter().find(|other| other.to_ref() == subject);
    Ok(Diagnosis {
        member: listed.unwrap_or(member),
        agent_started: agent.info()?.started,
        last_hour,
        look_at: look_at.collect(),
        no_answer_to,
        no_answer_from: reports.from(addr),
        stalls: reports.statuses.get(addr).map(|status| status.stalls),
        unknown,
    })
}

fn find_unique(mut members: Vec<Member>, word: &str) -> Result<Member, Failure> {
    members.retain(|member| is_name_of(word, &member.name, &member.addr));
    // Only its address can select a member without a name, even if a departed one shares it.
    if members.iter().any(|member| member.to_ref().label() == word) {
        members.retain(|member| member.to_ref().label() == word);
    }

    let labels = members
        .iter()
        .map(|member| with_name(&member.addr, &printable(&member.name)));
    let message = match &labels.collect::<Vec<_>>()[..] {
        [] => unknown_name(word),
        labels => format!("several members are called {word}: {}", labels.join(", ")),
    };
    match (members.pop(), &members[..]) {
        (Some(member), []) => Ok(member),
        _ => Err(Failure::WhichMember(message)),
    }
}

/// Queries the status of all members, and stores the responses in `statuses`. Returns the names of
/// the members that reported no status, except for the member at `addr` and members that are down.
fn collect_statuses(
    agent: &Agent,
    addr: &str,
    statuses: &mut BTreeMap<String, Status>,
) -> Result<Vec<String>, Failure> {
    let mut unknown = Vec::new();
    let query = Query::internal(STATUS, &[], STATUS_TIMEOUT);
    query.send(agent, |_, response| {
        let member_ref = &response.member;
        let text = response.output.as_deref();
        if let Some(status) = text.and_then(|text| serde_json::from_str(text).ok()) {
            statuses.insert(member_ref.addr.clone(), status);
        } else if member_ref.addr != addr && !response.is_down() {
            unknown.push(member_ref.label().to_owned());
        }
        Ok(())
    })?;
    Ok(unknown)
}

/// Adds the arrivals and names in the agent's history to `reports`. Returns the number of problem
/// events of `subject` in the past hour, by event name.
fn read_history(
    agent: &Agent,
    subject: &MemberRef,
    members: &[Member],
    reports: &mut FailureReports,
) -> Result<BTreeMap<String, u64>, Failure> {
    // Two listed members can share a name, and then only their addresses tell them apart.
    let mut duplicates: Vec<_> = members.iter().map(Member::to_ref).collect();
    duplicates.retain(|other| other.is_same_member(subject) && other.addr != subject.addr);

    let mut events = BTreeMap::new();
    let hour_ago = now() - HOUR as f64;
    let route = format!("GET /v1/events?since={}&follow=false", u32::MAX);
    log::read(agent, &route, |_, entry| {
        let Some(member) = &entry.member else {
            return Ok(());
        };
        match &*entry.event {
            "up" => reports.add_arrival(member, entry.time),
            // A member can get its name without departing.
            "restarted" | "tags" => reports.set_name(member),
            _ => {}
        }
        let is_problem = PROBLEM_EVENTS
            .iter()
            .any(|(event, _)| *event == entry.event);
        let is_own = member.is_same_member(subject)
            && duplicates.iter().all(|other| other.addr != member.addr);
        if is_problem && is_own && entry.time >= hour_ago {
            *events.entry(entry.event.clone()).or_default() += 1;
        }
        Ok(())
    })?;
    Ok(events)
}

impl Diagnosis {
    pub(crate) fn describe(&self, now: f64) -> String {
        let member = &self.member;
        let mut first = vec![member.addr.clone()];
        if !member.name.is_empty() {
            first.insert(0, member.name.clone());
        }
        first.push(format!("{} for {}", member.state, age(now - member.since)));
        first.extend(Some(tags(&member.tags)).filter(|tags| !tags.is_empty()));
        let mut lines = vec![first.join(", ")];

        let problems = PROBLEM_EVENTS.iter().filter_map(|(event, word)| {
            let count = self.last_hour.get(*event)?;
            Some(format!("{word} {}", times(*count)))
        });
        let problems: Vec<String> = problems.collect();
        let uptime = now - self.agent_started;
        let when = if uptime < HOUR as f64 {
            format!("since this agent started, {} ago", age(uptime))
        } else {
            "last hour".to_owned()
        };
        // Report "no problems" only for an alive member, because a failure may predate the history.
        if !problems.is_empty() {
            lines.push(format!("{when}: {}", problems.join(", ")));
        } else if member.state == "alive" && self.no_answer_to.is_empty() {
            lines.push(format!("{when}: no problems"));
        }
        if self.no_answer_to.is_empty() && member.state == "alive" {
            lines.push("no peer reports failed probes to it".to_owned());
        }
        for (direction, failures) in [("from", &self.no_answer_to), ("to", &self.no_answer_from)] {
            if !failures.is_empty() {
                let failures: Vec<String> = failures.iter().map(describe_failure).collect();
                lines.push(format!(
                    "failed probes {direction}: {}",
                    few(&failures, "; ")
                ));
            }
        }
        if let Some(stalls @ 1..) = self.stalls {
            lines.push(format!("its process stalled {}", times(stalls)));
        }
        for (name, others) in &self.look_at {
            let others = few(others, ", ");
            lines.push(format!("check {name}: it also failed to probe {others}"));
        }
        if !self.unknown.is_empty() {
            lines.push(format!("no status from: {}", few(&self.unknown, ", ")));
        }
        lines.join("\n") + "\n"
    }
}

/// Formats probe failures, such as `web1 6 times, last 2m ago`.
fn describe_failure(failure: &ProbeFailure) -> String {
    let last = if failure.times > 1 { "last " } else { "" };
    let name = failure.member.label();
    let count = times(failure.times);
    format!("{name} {count}, {last}{} ago", age(failure.ago as f64))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connection::parse;

    #[test]
    fn diagnosis_names_the_peer_at_fault() {
        let failure = |name: &str, times, ago| ProbeFailure {
            member: MemberRef {
                addr: "10.0.0.1:7946".to_owned(),
                name: name.to_owned(),
            },
            times,
            ago,
        };
        let member = r#"{"addr":"10.0.0.3:7946","generation":0,"name":"db3","state":"down","since":0,
            "tags":{"name":"db3","role":"db"}}"#;
        let mut diagnosis = Diagnosis {
            member: parse(member).expect("valid"),
            agent_started: -3_600.0,
            last_hour: [("down".to_owned(), 3), ("suspect".to_owned(), 7)].into(),
            no_answer_to: vec![failure("web1", 6, 120), failure("db1", 1, 500)],
            no_answer_from: vec![],
            stalls: Some(2),
            look_at: [("web1".to_owned(), vec!["db1".to_owned(), "db2".to_owned()])].into(),
            unknown: vec!["old1".to_owned()],
        };
        let expected = "db3, 10.0.0.3:7946, down for 2m, role=db\n\
            last hour: suspected 7 times, down 3 times\n\
            failed probes from: web1 6 times, last 2m ago; db1 once, 8m ago\n\
            its process stalled 2 times\n\
            check web1: it also failed to probe db1, db2\n\
            no status from: old1\n";
        assert_eq!(diagnosis.describe(130.0), expected);
        diagnosis.last_hour.clear();
        assert!(!diagnosis.describe(130.0).contains("no problems"));
        diagnosis.member.state = "alive".to_owned();
        assert!(!diagnosis.describe(130.0).contains("no problems"));
        diagnosis.no_answer_to.clear();
        assert!(diagnosis.describe(130.0).contains("last hour: no problems"));
        diagnosis.agent_started = 125.0;
        let short = "since this agent started, 5s ago: no problems";
        assert!(diagnosis.describe(130.0).contains(short));
    }
}
