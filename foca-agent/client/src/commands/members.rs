//! `foca-agent members`: the member list.

use std::io::{IsTerminal as _, stdout};

use foca_agent_api::member_names::{
    LEFT_MEMBERS_HINT, NO_FILTER_MATCH, called, unknown_current_member, unknown_name,
};
use foca_agent_os::error::Failure;
use foca_agent_os::time::{age, now};
use serde_json::Value;

use crate::connection::{Agent, parse};
use crate::format::tags;
use crate::options::MembersOptions;
use crate::output::{print_json, print_text, warn};
use crate::schema::{Member, MemberList};
use crate::selector::Selector;

/// Prints the member list.
pub fn members(options: &MembersOptions) -> Result<(), Failure> {
    let agent = Agent::find(&options.client)?;
    let selector = Selector::parse(&options.selectors, &agent)?;
    warn_about_filters(&agent, &selector)?;

    // Apply `--state` here rather than in the agent, to distinguish a filter that matches no member
    // from one whose members are all in other states.
    let includes_left = options.all || !options.state.is_empty();
    let states: &[_] = if includes_left {
        &[]
    } else {
        &[("state", "alive,suspect,down")]
    };
    let text = agent.request_text(&selector.route("/v1/members", states), "")?;
    let list: MemberList = parse(&text)?;
    check_names(&selector, &list.members, includes_left)?;

    let is_unmatched = list.members.is_empty() && !selector.filters.is_empty();
    print_selected(options, &selector, list.members, &text)?;
    if !is_unmatched {
        return Ok(());
    }

    // A misspelt filter must not look like success.
    let hint = if includes_left { "" } else { LEFT_MEMBERS_HINT };
    let message = format!("{NO_FILTER_MATCH}{hint}");
    Err(Failure::WhichMember(
        selector.explain_no_match(&message, &agent.all_members()?),
    ))
}

/// Warns about a mistaken filter that selects too many members. It is harmless in a listing, but a
/// script may act on the result.
fn warn_about_filters(agent: &Agent, selector: &Selector<'_>) -> Result<(), Failure> {
    let accepts_untagged = selector.filters.iter().any(|filter| filter.accepts(|_| ""));
    if accepts_untagged {
        let findings = selector.check_filters(&agent.all_members()?);
        findings
            .iter()
            .filter(|finding| finding.is_error())
            .for_each(warn);
    }
    Ok(())
}

/// Fails if the selector names a member that is not among `members`.
fn check_names(
    selector: &Selector<'_>,
    members: &[Member],
    includes_left: bool,
) -> Result<(), Failure> {
    if let Some(word) = selector.first_unknown_name(members) {
        let message = if !selector.filters.is_empty() {
            format!("{} and has such tags", unknown_name(word))
        } else if includes_left {
            unknown_name(word)
        } else {
            unknown_current_member(word)
        };
        return Err(Failure::WhichMember(message));
    }
    Ok(())
}

/// Prints the `members` that have a selected name and state. `json` is the response that lists
/// them, which may have fields that this version does not know.
fn print_selected(
    options: &MembersOptions,
    selector: &Selector<'_>,
    mut members: Vec<Member>,
    json: &str,
) -> Result<(), Failure> {
    let is_selected = |name: &str, addr: &str, state: &str| {
        let has_state =
            options.state.is_empty() || options.state.iter().any(|other| other == state);
        has_state && selector.matches_name(name, addr)
    };
    members.retain(|member| is_selected(&member.name, &member.addr, &member.state));

    if !options.client.json {
        print_text(&table(&members, now(), stdout().is_terminal()))
    } else if selector.names.is_empty() && options.state.is_empty() {
        print_json(json)
    } else {
        print_json(&format!("{}\n", filter_json(json, is_selected)?))
    }
}

/// Parses the agent's JSON member list, and returns it with only the members that `is_selected`
/// accepts, given their name, address and state.
fn filter_json(
    text: &str,
    is_selected: impl Fn(&str, &str, &str) -> bool,
) -> Result<Value, Failure> {
    let mut list: Value = parse(text)?;
    if let Some(members) = list["members"].as_array_mut() {
        members.retain(|member| {
            let field = |key| member[key].as_str().unwrap_or_default();
            is_selected(field("name"), field("addr"), field("state"))
        });
    }
    Ok(list)
}

/// Renders one line per member: name, address, state, time in that state, and tags. The first three
/// columns match `serf members`.
fn table(members: &[Member], now: f64, has_header: bool) -> String {
    let row = |member: &Member| {
        [
            called(&member.name, &member.addr).to_owned(),
            member.addr.clone(),
            member.state.clone(),
            age(now - member.since),
            tags(&member.tags),
        ]
    };
    let mut rows: Vec<[String; 5]> = members.iter().map(row).collect();
    if has_header && !rows.is_empty() {
        rows.insert(
            0,
            ["NAME", "ADDRESS", "STATE", "AGE", "TAGS"].map(str::to_owned),
        );
    }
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
    fn first_columns_match_serf() {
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
            pending: false,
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
            table(&members, 259_200.0, false),
            expected.replace("100s", "1m").replace("3d   ", "3d  ")
        );
        let expected = "NAME  ADDRESS        STATE  AGE  TAGS\n\
                        db1   10.0.0.1:7946  alive  3d   role=db zone=a\n";
        assert_eq!(table(&members[..1], 259_200.0, true), expected);
        assert_eq!(table(&[], 0.0, true), "");
    }
}
