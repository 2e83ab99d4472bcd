//! `POST /v1/event` and `/v1/forget`: what all members are told.

use std::net::SocketAddr;

use foca_http::{Body, Filter, Problem, json};
use foca_runtime_tokio::{EventError, Handle, NamedEvent, NodeId, State};
use http::{Response, StatusCode};
use serde::{Deserialize, Serialize};

use super::request::{bad, check_name, read, unknown_member};
use crate::answering::OWN;
use crate::forgetting::{address_event, forget, member_events};
use crate::names::{is_called, name, nobody, with_name};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Event {
    name: String,
    #[serde(default)]
    payload: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Forget {
    member: Option<String>,
    /// Filters, which must all accept a member.
    #[serde(default)]
    tag: Vec<String>,
    state: Option<Departure>,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Departure {
    Down,
    Left,
}

#[derive(Serialize)]
struct Done {}

#[derive(Serialize)]
struct Forgot {
    /// Whether this agent had the member in its list.
    listed: bool,
    /// How many members it had.
    forgotten: usize,
}

/// What to add if a name is unknown.
const ONLY_OTHERS: &str = "; if others list it, `foca-agent forget IP:PORT` makes them forget it";

pub(super) fn tell_event(handle: &Handle, body: &[u8]) -> Result<Response<Body>, Problem> {
    let Event { name, payload } = read(body)?;
    check_name(&name)?;
    if name.starts_with(OWN) {
        let message =
            format!("{name} is no name for you: agents tell each other what begins like that");
        return Err(bad("bad_name", message));
    }
    send(handle, &NamedEvent::new(name, payload))?;
    let mut response = json(&Done {});
    *response.status_mut() = StatusCode::ACCEPTED;
    Ok(response)
}

pub(super) fn tell_to_forget(handle: &Handle, body: &[u8]) -> Result<Response<Body>, Problem> {
    let request: Forget = read(body)?;
    let (events, forgotten) = match &request {
        Forget {
            member: Some(word),
            tag,
            state: None,
        } if tag.is_empty() => forget_one(handle, word)?,
        Forget {
            member: None,
            tag,
            state,
        } if !tag.is_empty() || state.is_some() => forget_matching(handle, tag, *state)?,
        Forget { .. } => {
            return Err(bad(
                "bad_json",
                "give either one member, or filters and a state",
            ));
        }
    };
    for event in &events {
        send(handle, event)?;
        // This agent answers the next command already without them.
        forget(handle, event, &handle.identity());
    }
    Ok(json(&Forgot {
        listed: forgotten > 0,
        forgotten,
    }))
}

/// The events that forget a member, and how many this agent lists.
fn forget_one(handle: &Handle, word: &str) -> Result<(Vec<NamedEvent>, usize), Problem> {
    let addr = word.parse::<SocketAddr>();
    // An address can be written in several ways.
    let word = addr
        .as_ref()
        .map_or_else(|_| word.to_owned(), SocketAddr::to_string);
    let called = handle
        .view()
        .roster()
        .filter(|member| is_called(&word, member));
    let (active, departed): (Vec<_>, Vec<_>) = called.partition(|member| member.state.is_active());
    let conflict = |code, message| Problem::new(StatusCode::CONFLICT, code, message);
    match (&departed[..], addr) {
        ([_], _) => Ok((member_events(&departed), 1)),
        ([], _) if !active.is_empty() => {
            let message =
                format!("{word} is active: only members that are down or left can be forgotten");
            Err(conflict("is_active", message))
        }
        // Peers may still list it: those that were off when it was forgotten.
        ([], Ok(addr)) => Ok((vec![address_event(&NodeId::starting_now(addr))], 0)),
        ([], Err(_)) => Err(unknown_member(nobody(&word) + ONLY_OTHERS)),
        (several, _) => {
            let labels = several
                .iter()
                .map(|member| with_name(member.id.socket_addr(), &name(member)));
            let labels: Vec<String> = labels.collect();
            let message = format!("several members are called {word}: {}", labels.join(", "));
            Err(conflict("ambiguous_member", message))
        }
    }
}

fn forget_matching(
    handle: &Handle,
    filters: &[String],
    state: Option<Departure>,
) -> Result<(Vec<NamedEvent>, usize), Problem> {
    let view = handle.view();
    for (key, _) in filters.iter().filter_map(|text| text.split_once("!=")) {
        // A misspelt key would select every departed member, and hide real crashes.
        if !view.roster().any(|member| member.tags().contains_key(key)) {
            return Err(bad("bad_filter", format!("no member has the tag {key:?}")));
        }
    }
    let filters: Result<Vec<_>, _> = filters.iter().map(|text| Filter::read(text)).collect();
    let filters = filters.map_err(|problem| bad("bad_filter", problem))?;
    let has_state = |member: State| match state {
        Some(Departure::Down) => member == State::Down,
        Some(Departure::Left) => member == State::Left,
        None => !member.is_active(),
    };
    let members: Vec<_> = view
        .roster()
        .filter(|member| has_state(member.state) && Filter::all_match(&filters, member))
        .collect();
    match members.len() {
        // A misspelt filter must not look like success.
        0 => Err(unknown_member("no departed member matches")),
        count => Ok((member_events(&members), count)),
    }
}

fn send(handle: &Handle, event: &NamedEvent) -> Result<(), Problem> {
    handle.send_event(event).map_err(|error| {
        let (status, code) = match error == EventError::TooLong {
            true => (StatusCode::PAYLOAD_TOO_LARGE, "too_long"),
            false => (StatusCode::SERVICE_UNAVAILABLE, "busy"),
        };
        Problem::new(status, code, error.to_string())
    })
}
