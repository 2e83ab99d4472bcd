//! `foca-agent keys` without addresses: the keys of all members, and the progress of a rotation.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use foca_agent_api::keys::{
    KEY_IDS, KEYS, KEYS_UNKNOWN, Keys, PLAINTEXT, RESPONSE_TOO_LONG, cluster_tag,
};
use foca_agent_api::member_names::{few, members, printable};
use foca_agent_api::secret_source::Source;
use foca_agent_os::error::Failure;
use foca_runtime_tokio::text::sanitize;
use serde::Serialize;
use serde_json::{Value, json};

use crate::connection::Agent;
use crate::options::ClientOptions;
use crate::output::{print_json, print_text};
use crate::responses::Query;
use crate::schema::{Info, Response};

const TIMEOUT: Duration = Duration::from_secs(5);

/// One member's keys, or the reason why they are unknown.
#[derive(Serialize)]
struct Row {
    name: String,
    addr: String,
    #[serde(flatten)]
    report: Report,
}

#[derive(Serialize)]
#[serde(untagged)]
enum Report {
    Keys(Keys),
    /// The member is running, but cannot report its keys.
    Unable {
        error: String,
    },
    /// The member is down, or did not respond.
    Unresponsive {
        error: String,
    },
}

/// The progress of a key rotation across the cluster.
struct Progress {
    summary: String,
    /// The next step of the key rotation, if all members have completed the current one.
    next: Option<String>,
}

/// Prints the keys of all members, and compares them with the secret file `expect`.
pub fn cluster_keys(options: &ClientOptions, expect: Option<&Path>) -> Result<(), Failure> {
    let agent = Agent::find(options)?;
    let info = agent.info()?;
    let expected = expect
        .map(|path| key_ids(path, &info.cluster))
        .transpose()?;

    let query = Query::internal(KEYS, &[], TIMEOUT);
    let mut rows = Vec::new();
    query.send(&agent, |_, response| {
        rows.push(Row::new(response, &info));
        Ok(())
    })?;
    if rows.iter().any(|row| row.keys().is_none()) {
        query_applications(&agent, &info, &mut rows)?;
    }
    rows.sort_by(|a, b| a.name.cmp(&b.name));

    let known: Vec<&Keys> = rows.iter().filter_map(Row::keys).collect();
    let Progress { mut summary, next } = progress(&known);
    if next.is_some() && known.len() < rows.len() {
        summary += ", on these members only";
    }

    // The next step is only recommended if nothing speaks against it.
    let mut problems = problems(&rows, next.is_some(), expected.as_deref());
    if let Some(reason) = info.not_ready.or(info.unanswered) {
        problems.push(format!("the agent may not know all members: {reason}"));
    }
    let next = next
        .filter(|_| problems.is_empty())
        .ok_or_else(|| problems.join("; "));

    if options.json {
        let report = json!({"members": rows, "summary": summary, "safe": next.is_ok()});
        print_json(&format!("{report}\n"))?;
    } else {
        let mut text: String = rows.iter().map(Row::describe).collect();
        text += &format!(
            "{} of {} reported: {summary}\n",
            known.len(),
            members(rows.len())
        );
        if let Ok(next) = &next {
            text += &format!("safe to continue: {next}\n");
        }
        print_text(&text)?;
    }

    next.map(drop)
        .map_err(|reason| Failure::Running(format!("not safe to continue: {reason}")))
}

/// Completes the rows without keys from the responses of the members' runtimes.
fn query_applications(agent: &Agent, info: &Info, rows: &mut [Row]) -> Result<(), Failure> {
    let unknown = rows.iter_mut().filter(|row| row.keys().is_none());
    // A failed member keeps its row after another has taken its address.
    let mut unknown: BTreeMap<_, _> = unknown.map(|row| (row.name_and_addr(), row)).collect();

    Query::internal(KEY_IDS, &[], TIMEOUT).send(agent, |_, response| {
        // An agent whose first response was lost may know of a failure, so it stays unknown.
        let json = serde_json::from_str::<Value>(response.output.as_deref().unwrap_or_default());
        let may_be_agent = response.is_declined() || json.is_ok_and(|json| json["agent"] == true);

        let completed = Row::new(response, info);
        if !may_be_agent && let Some(row) = unknown.remove(&completed.name_and_addr()) {
            *row = completed;
        }
        Ok(())
    })?;
    Ok(())
}

/// Returns the key ID of each secret in the file at `path`, in the order of the file.
fn key_ids(path: &Path, cluster: &str) -> Result<Vec<String>, Failure> {
    let cluster = cluster_tag(Some(cluster).filter(|name| !name.is_empty()));
    let keys = Source::File(path.to_owned()).keys(cluster)?;
    Ok(keys.iter().map(|key| key.id().to_string()).collect())
}

/// Returns the problems that make the next step of a key rotation unsafe, each with the affected
/// members.
fn problems(rows: &[Row], is_complete: bool, expected: Option<&[String]>) -> Vec<String> {
    let mut groups: BTreeMap<_, Vec<String>> = BTreeMap::new();
    let mut unexpected = Vec::new();
    for row in rows {
        let name = printable(&row.name);
        let Some(keys) = row.keys() else {
            continue;
        };
        let accepts = BTreeSet::from_iter(&keys.accepts);
        let is_expected = |ids: &[String]| {
            ids.first() == Some(&keys.sends) && accepts == BTreeSet::from_iter(ids)
        };
        if !expected.is_none_or(is_expected) {
            unexpected.push(name.clone());
        }
        groups.entry((&keys.sends, accepts)).or_default().push(name);
    }

    let mut problems = Vec::new();
    if !unexpected.is_empty() {
        let names = few(&unexpected, ", ");
        problems.push(format!("the expected keys are not in use on {names}"));
    } else if !is_complete && !groups.is_empty() {
        let groups = few(groups.values().map(|names| few(names, ", ")), " versus ");
        problems.push(format!("the members have different keys: {groups}"));
    }

    // These lists are separate, so that devices do not push a silent member out of the error.
    let unknown = rows.iter().filter(|row| row.keys().is_none());
    let (unable, silent): (Vec<_>, Vec<_>) =
        unknown.partition(|row| matches!(row.report, Report::Unable { .. }));
    for (rows, problem) in [(silent, "did not respond"), (unable, "cannot report keys")] {
        if !rows.is_empty() {
            let names = few(rows.iter().map(|row| printable(&row.name)), ", ");
            problems.push(format!("{} {problem}: {names}", members(rows.len())));
        }
    }

    // A departed member may return with its old keys, or may be unable to return with wrong ones.
    problems.extend(departed(rows, "down", |keys| &keys.failed));
    problems.extend(departed(rows, "left", |keys| &keys.left));
    problems
}

/// Describes the members that any report has in its `list` of those in `state`.
fn departed(rows: &[Row], state: &str, list: fn(&Keys) -> &[SocketAddr]) -> Option<String> {
    let addrs = rows.iter().filter_map(Row::keys).flat_map(list);
    let addrs = BTreeSet::from_iter(addrs.map(ToString::to_string));
    if addrs.is_empty() {
        return None;
    }

    // Only those members know the name. This agent may list a successor at that address.
    let reporters = rows
        .iter()
        .filter(|row| row.keys().is_some_and(|keys| !list(keys).is_empty()));
    Some(format!(
        "members list {} as {state}: bring each back, or remove it with `foca-agent forget` \
         (listed on {})",
        few(addrs, ", "),
        few(reporters.map(|row| printable(&row.name)), ", ")
    ))
}

/// Returns the command that tests the keys of the member at `addr` directly.
fn probe_command(addr: &str, info: &Info) -> String {
    let mut command = "foca-agent keys --secret-file FILE".to_owned();
    if !info.cluster.is_empty() {
        command += &format!(" --cluster={}", shell_quote(&info.cluster));
    }
    if let Some(tuning) = info.tuning.as_ref().filter(|it| it.transport != "udp") {
        command += &format!(" --transport={}", shell_quote(&tuning.transport));
    }
    format!("{command} {}", shell_quote(addr))
}

/// Quotes a word for a POSIX shell, unless that is unnecessary.
fn shell_quote(word: &str) -> String {
    let is_plain = |char: char| char.is_ascii_alphanumeric() || "-_.,:".contains(char);
    if word.chars().all(is_plain) {
        word.to_owned()
    } else {
        format!("'{}'", sanitize(word).replace('\'', r"'\''"))
    }
}

impl Report {
    fn new(response: &Response, info: &Info) -> Self {
        let output = response.output.as_deref();
        if let Some(keys) = output.and_then(|text| serde_json::from_str::<Keys>(text).ok()) {
            return Self::Keys(Keys {
                accepts: keys.accepts.iter().map(|id| printable(id)).collect(),
                sends: printable(&keys.sends),
                ..keys
            });
        }
        if response.is_down() {
            let error = "down: bring it back, or remove it with `foca-agent forget`".to_owned();
            return Self::Unresponsive { error };
        }
        // The handler of an application may respond to any query.
        if response.code.is_none() && !response.is_declined() {
            let error = response.message.clone().unwrap_or_default();
            return Self::Unresponsive { error };
        }

        let cause = match (response.code, output) {
            (Some(KEYS_UNKNOWN), Some("")) => {
                "it has a custom envelope, or runs without the runtime"
            }
            (Some(RESPONSE_TOO_LONG), Some("")) => "its datagrams are too small for the report",
            _ => "a device, or an application without queries",
        };
        let command = probe_command(&response.member.addr, info);
        Self::Unable {
            error: format!("{cause}: check it with `{command}`"),
        }
    }
}

impl Row {
    fn new(response: &Response, info: &Info) -> Self {
        Self {
            name: response.member.label().to_owned(),
            addr: response.member.addr.clone(),
            report: Report::new(response, info),
        }
    }

    fn name_and_addr(&self) -> (String, String) {
        (self.name.clone(), self.addr.clone())
    }

    const fn keys(&self) -> Option<&Keys> {
        match &self.report {
            Report::Keys(keys) => Some(keys),
            Report::Unable { .. } | Report::Unresponsive { .. } => None,
        }
    }

    fn describe(&self) -> String {
        let status = match &self.report {
            Report::Keys(keys) => {
                format!("accepts {}, sends {}", keys.accepts.join(" "), keys.sends)
            }
            Report::Unable { error } | Report::Unresponsive { error } => error.clone(),
        };
        format!("{}  {status}\n", self.name)
    }
}

fn progress(all: &[&Keys]) -> Progress {
    let incomplete = |summary: &str| Progress {
        summary: summary.to_owned(),
        next: None,
    };
    let Some(first) = all.first() else {
        return incomplete("the step is unknown");
    };
    let sent: BTreeSet<&String> = all.iter().map(|keys| &keys.sends).collect();
    let accepted: BTreeSet<&String> = all.iter().flat_map(|keys| &keys.accepts).collect();
    let all_accept = |id: &&String| all.iter().all(|keys| keys.accepts.contains(id));
    // Ignore members with only one key, because their `newest` key stems from an earlier rotation.
    let rotating = all.iter().filter(|keys| keys.accepts.len() > 1);
    let newest: BTreeSet<&String> = rotating.filter_map(|keys| keys.newest.as_ref()).collect();
    let sends_newest = (newest.len() == 1).then(|| newest == sent);
    if !sent.iter().all(all_accept) {
        incomplete("a step was skipped, and some members reject the key that others send with")
    } else if sent.len() == 1 && accepted.iter().all(all_accept) {
        completed_step(first, sends_newest)
    } else if accepted.iter().any(|id| *id == PLAINTEXT) {
        incomplete("a step of enabling encryption is in progress")
    } else {
        incomplete(match sends_newest {
            _ if sent.len() > 1 => "step 2 is in progress",
            Some(false) => "step 1 is in progress",
            Some(true) => "step 3 is in progress",
            None => "step 1 or 3 is in progress",
        })
    }
}

/// Returns a summary of the step that the cluster has completed, and the step to take next, in a
/// key rotation or in enabling encryption. `keys` is the report that all members agree on.
fn completed_step(keys: &Keys, sends_newest: Option<bool>) -> Progress {
    let sends = &keys.sends;
    let others = keys.accepts.iter().filter(|id| *id != sends);
    let others = few(others, " and ");

    let (summary, next) = match sends_newest {
        _ if sends == PLAINTEXT && others.is_empty() => (
            "nothing is encrypted",
            "step 1 of enabling encryption".to_owned(),
        ),
        _ if sends == PLAINTEXT => (
            "step 1 of enabling encryption is complete",
            "step 2, --plaintext accept".to_owned(),
        ),
        _ if keys.accepts.iter().any(|id| id == PLAINTEXT) => (
            "step 2 of enabling encryption is complete",
            "step 3, remove --plaintext".to_owned(),
        ),
        _ if others.is_empty() => (
            "one key is in use, as before step 1 and after step 3",
            "after step 3, nothing is left to do".to_owned(),
        ),
        Some(false) => (
            "step 1 is complete",
            "step 2, move the new secret to the first line".to_owned(),
        ),
        Some(true) => ("step 2 is complete", format!("step 3, remove {others}")),
        None => (
            "step 1 or 2 is complete",
            format!("step 3 if {sends} is the new key, otherwise step 2"),
        ),
    };

    Progress {
        summary: summary.to_owned(),
        next: Some(next),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds a key report from one letter per accepted key. The first letter is the sending key, a
    /// capital marks the newest key, and `-` is plaintext.
    fn keys(letters: &str) -> Keys {
        let id = |letter: char| match letter {
            '-' => PLAINTEXT.to_owned(),
            letter => letter.to_ascii_lowercase().to_string(),
        };
        let accepts: Vec<String> = letters.chars().map(id).collect();
        Keys {
            sends: accepts[0].clone(),
            accepts,
            newest: letters.chars().find(char::is_ascii_uppercase).map(id),
            failed: Vec::new(),
            left: Vec::new(),
        }
    }

    fn row(name: &str, report: Report) -> Row {
        let (name, addr) = (name.to_owned(), String::new());
        Row { name, addr, report }
    }

    fn unable(name: &str) -> Row {
        let error = "why".to_owned();
        row(name, Report::Unable { error })
    }

    #[test]
    fn rows_have_either_keys_or_an_error() {
        let rows = json!([row("db", Report::Keys(keys("a"))), unable("old")]);
        let expected = json!([
            {"name": "db", "addr": "", "accepts": ["a"], "sends": "a", "newest": null,
             "failed": []},
            {"name": "old", "addr": "", "error": "why"},
        ]);
        assert_eq!(rows, expected);
    }

    #[test]
    fn lagging_and_unknown_members_are_both_named() {
        let rows = [
            row("db", Report::Keys(keys("a"))),
            unable("old"),
            row("web", Report::Keys(keys("aB"))),
        ];
        let unknown = "1 member cannot report keys: old";
        let different = "the members have different keys: db versus web";
        assert_eq!(problems(&rows, false, None), [different, unknown]);
        assert_eq!(problems(&rows[1..], true, None), [unknown]);
    }

    #[test]
    fn members_that_cannot_report_do_not_hide_a_silent_one() {
        let mut rows = Vec::from(["a", "b", "c", "d", "e"].map(unable));
        let error = String::new();
        rows.push(row("silent", Report::Unresponsive { error }));
        let silent = "1 member did not respond: silent";
        let unable = "5 members cannot report keys: a, b, c, d, e";
        assert_eq!(problems(&rows, false, None), [silent, unable]);
    }

    #[test]
    fn only_words_that_a_shell_would_change_are_quoted() {
        for (word, quoted) in [
            ("udp,tcp", "udp,tcp"),
            ("10.0.0.1:7946", "10.0.0.1:7946"),
            ("[::1]:7946", "'[::1]:7946'"),
            ("it's $HOME", r"'it'\''s $HOME'"),
            ("a\nb", "'a\u{fffd}b'"),
        ] {
            assert_eq!(shell_quote(word), quoted);
        }
    }

    #[test]
    fn only_a_completed_step_is_safe() {
        for (cluster, summary, is_safe) in [
            ("a a", "one key", true),
            ("A aB", "step 1 is in progress", false),
            ("ab aB", "step 1 is complete", true),
            ("Ba aB", "step 2 is in progress", false),
            ("Ba ba", "step 2 is complete", true),
            ("Ba B", "step 3 is in progress", false),
            ("ab ab", "step 1 or 2 is complete", true),
            ("A ab", "step 1 or 3 is in progress", false),
            ("a Ba", "a step was skipped", false),
            ("aB aC", "step 1 or 3 is in progress", false),
            ("- -", "nothing is encrypted", true),
            ("- -a", "a step of enabling", false),
            ("-a -a", "step 1 of enabling", true),
            ("a- a-", "step 2 of enabling", true),
            ("", "the step is unknown", false),
        ] {
            let all: Vec<Keys> = cluster.split_whitespace().map(keys).collect();
            let progress = progress(&all.iter().collect::<Vec<_>>());
            assert!(
                progress.summary.starts_with(summary),
                "{cluster}: {}",
                progress.summary
            );
            assert_eq!(progress.next.is_some(), is_safe, "{cluster}");
        }
    }
}
