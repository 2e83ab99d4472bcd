//! `foca-agent members`: the member list.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::Failure;
use crate::cli::client_args::MembersOptions;
use crate::client::connection::{Agent, parse};
use crate::client::format::tags;
use crate::client::output::{print_json, print_text, warn};
use crate::client::selector::Words;
use crate::util::names::{ALSO_LEFT, NOBODY_CHOSEN, called, nobody, nobody_here};
use crate::util::time::{age, now};

#[derive(Deserialize)]
pub(crate) struct List {
    pub(crate) members: Vec<Member>,
}

#[derive(Deserialize, Serialize)]
pub(crate) struct Member {
    pub(crate) addr: String,
    /// Start time of the member's process, in milliseconds since the Unix epoch.
    pub(crate) generation: u64,
    pub(crate) state: String,
    pub(crate) tags: BTreeMap<String, String>,
    pub(crate) name: String,
    pub(crate) since: f64,
}

/// Fetches all members that have not left.
pub(crate) fn present(agent: &Agent) -> Result<Vec<Member>, Failure> {
    let List { members } = parse(&agent.text("GET /v1/members?state=alive,suspect,down", "")?)?;
    Ok(members)
}

pub(crate) fn members(options: &MembersOptions) -> Result<(), Failure> {
    let words = Words::parse(&options.words)?;
    let agent = Agent::find(&options.asked)?;
    if words.filters.iter().any(|filter| filter.accepts(|_| "")) {
        // A mistaken filter is harmless in a listing, but a script may act on the result.
        let List { members } = parse(&agent.text("GET /v1/members", "")?)?;
        let findings = words.check_filters(&members);
        findings
            .iter()
            .filter(|finding| finding.is_error())
            .for_each(warn);
    }
    let states: &[_] = if options.all {
        &[]
    } else {
        &[("state", "alive,suspect,down")]
    };
    let text = agent.text(&words.route("/v1/members", states), "")?;
    let mut list: List = parse(&text)?;
    let known = list.members.iter().map(|it| (&*it.name, &*it.addr));
    if let Some(word) = words.unknown(known) {
        return Err(Failure::WhichMember(match options.all {
            _ if !words.filters.is_empty() => format!("{} and has such tags", nobody(word)),
            true => nobody(word),
            false => nobody_here(word),
        }));
    }
    list.members.retain(|it| words.choose(&it.name, &it.addr));
    match options.asked.json {
        true if !words.has_names() => print_json(&text)?,
        true => print_json(&format!("{}\n", chosen(&text, &words)?))?,
        false => print_text(&table(&list.members, now()))?,
    }
    // A misspelt filter must not look like success.
    match list.members.is_empty() && !words.filters.is_empty() {
        true => Err(Failure::WhichMember(match options.all {
            true => NOBODY_CHOSEN.to_owned(),
            false => NOBODY_CHOSEN.to_owned() + ALSO_LEFT,
        })),
        false => Ok(()),
    }
}

/// Removes the members that are not selected by name from the agent's JSON response.
fn chosen(text: &str, words: &Words<'_>) -> Result<Value, Failure> {
    let mut list: Value = parse(text)?;
    if let Some(members) = list["members"].as_array_mut() {
        let field = |it: &Value, key| it[key].as_str().unwrap_or_default().to_owned();
        members.retain(|it| words.choose(&field(it, "name"), &field(it, "addr")));
    }
    Ok(list)
}

/// Renders one line per member: name, address, state, time in that state, and tags. The first three
/// columns match `serf members`.
fn table(members: &[Member], now: f64) -> String {
    let row = |it: &Member| {
        let (addr, state) = (it.addr.clone(), it.state.clone());
        [
            called(&it.name, &it.addr).to_owned(),
            addr,
            state,
            age(now - it.since),
            tags(&it.tags),
        ]
    };
    let rows: Vec<[String; 5]> = members.iter().map(row).collect();
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max();
    let widths = [0, 1, 2, 3].map(|column| width(column).unwrap_or_default());
    let mut lines = String::new();
    for [name, addr, state, age, tags] in &rows {
        let [a, b, c, d] = widths;
        let line = format!("{name:a$}  {addr:b$}  {state:c$}  {age:d$}  {tags}");
        lines += line.trim_end();
        lines.push('\n');
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_begin_like_those_of_serf() {
        let member = |name: &str, addr: &str, state: &str, since, tags: &[(&str, &str)]| Member {
            addr: addr.to_owned(),
            generation: 0,
            state: state.to_owned(),
            tags: tags
                .iter()
                .map(|(k, v)| ((*k).to_owned(), (*v).to_owned()))
                .collect(),
            name: name.to_owned(),
            since,
        };
        let members = [
            member(
                "db1",
                "10.0.0.1:7946",
                "alive",
                0.0,
                &[("name", "db1"), ("role", "db"), ("zone", "a")],
            ),
            member("", "10.0.0.12:7946", "suspect", 259_100.0, &[]),
        ];
        let expected = "db1             10.0.0.1:7946   alive    3d   role=db zone=a\n\
                        10.0.0.12:7946  10.0.0.12:7946  suspect  100s\n";
        assert_eq!(
            table(&members, 259_200.0),
            expected.replace("100s", "1m").replace("3d   ", "3d  ")
        );
    }
}
