//! `POST /v1/event` and `/v1/forget`: what all members are told.

use std::net::SocketAddr;
use std::sync::Arc;

use foca_http::{Body, Filter, Problem, json};
use foca_runtime_tokio::{EventError, Handle, MemberView, NamedEvent, NodeId, State};
use http::{Response, StatusCode};
use serde::{Deserialize, Serialize};

use crate::control::filter_check::check_filters;
use crate::control::query::{Who, parse_filters};
use crate::control::request::{bad, check_name, read, unknown_member};
use crate::daemon::forget::{address_event, forget, member_events};
use crate::daemon::internal_queries::OWN;
use crate::util::names::{is_called, name, nobody, with_name};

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
    members: Vec<Who>,
}

/// The events to broadcast, and the members of the local roster that they remove.
struct Removal {
    events: Vec<NamedEvent>,
    members: Vec<Who>,
}

impl Removal {
    fn new(members: &[Arc<MemberView>]) -> Self {
        Self {
            events: member_events(members),
            members: members.iter().map(|member| Who::new(member)).collect(),
        }
    }
}

/// What to add if a name is unknown.
const ONLY_OTHERS: &str = "; if others list it, `foca-agent forget IP:PORT` makes them forget it";

pub(crate) fn tell_event(handle: &Handle, body: &[u8]) -> Result<Response<Body>, Problem> {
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

pub(crate) fn tell_to_forget(handle: &Handle, body: &[u8]) -> Result<Response<Body>, Problem> {
    let request: Forget = read(body)?;
    let Removal { events, members } = match &request {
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
        listed: !members.is_empty(),
        forgotten: members.len(),
        members,
    }))
}

fn forget_one(handle: &Handle, word: &str) -> Result<Removal, Problem> {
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
        ([_], _) => Ok(Removal::new(&departed)),
        ([], _) if !active.is_empty() => {
            let message =
                format!("{word} is active: only members that are down or left can be forgotten");
            Err(conflict("is_active", message))
        }
        // Peers may still list it: those that were off when it was forgotten.
        ([], Ok(addr)) => Ok(Removal {
            events: vec![address_event(&NodeId::starting_now(addr))],
            members: Vec::new(),
        }),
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
) -> Result<Removal, Problem> {
    let filters = parse_filters(filters)?;
    let roster: Vec<_> = handle.view().roster().collect();
    // Stricter than a query, because forgetting every departed member would hide real crashes.
    if let Some(finding) =
        check_filters(&filters, roster.iter().map(|member| member.tags())).first()
    {
        return Err(bad("bad_filter", finding.to_string()));
    }
    let has_state = |member: State| match state {
        Some(Departure::Down) => member == State::Down,
        Some(Departure::Left) => member == State::Left,
        None => !member.is_active(),
    };
    let members: Vec<_> = roster
        .into_iter()
        .filter(|member| has_state(member.state) && Filter::all_match(&filters, member))
        .collect();
    match members.len() {
        // A misspelt filter must not look like success.
        0 => Err(unknown_member("no departed member matches")),
        _ => Ok(Removal::new(&members)),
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
