//! `/v1/targets`: members as Prometheus discovers them, with its `http_sd_configs`.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use foca_runtime::{MemberView, Peer, State, View};
use http::Response;
use serde::Serialize;

use crate::body::{Body, answer};
use crate::json::to_json;
use crate::params::Query;
use crate::routes::members::state_name;
use crate::{Filter, Problem};

#[derive(Serialize)]
struct Group {
    targets: [String; 1],
    labels: BTreeMap<String, String>,
}

/// Where a member is asked for its metrics.
enum Place {
    /// At this port of its address.
    Port(u16),
    /// Where this tag says.
    Tag(String),
}

/// Members that are down are targets: if they vanished, Prometheus would not notice that they do not answer.
pub(crate) fn targets<I>(view: &View<I>, mut query: Query) -> Result<Response<Body>, Problem>
where
    I: Peer<Addr: Send + Sync> + Send + Sync + 'static,
{
    let place = match (query.take("port"), query.take("addr")) {
        (Some(port), None) => {
            let bad = |_| Problem::bad_filter(format!("{port:?} is no port"));
            Place::Port(port.parse().map_err(bad)?)
        }
        (None, Some(key)) => Place::Tag(key),
        _ => {
            let message = "say where members have their metrics: port=PORT, or addr=TAG";
            return Err(Problem::bad_filter(message));
        }
    };
    let filters = query.end()?;
    let active = view.clone();
    let groups = view
        .roster()
        // The labels of a pending member would change a moment later.
        .filter(|member| member.state != State::Left && !member.is_pending())
        .filter(move |member| Filter::all_match(&filters, member))
        .filter_map(move |member| {
            let own = group(&member, &place)?;
            // Prometheus would scrape the member that has taken over the address, under the name of the failed one.
            let successor = active
                .get(member.id.addr())
                .filter(|next| next.id != member.id && !next.is_pending());
            let is_taken = successor
                .and_then(|next| group(next, &place))
                .is_some_and(|next| next.targets == own.targets);
            (!is_taken).then(|| to_json(&own))
        });
    Ok(answer("application/json", Body::list("[", groups, "]\n")))
}

fn group<I: Peer>(member: &MemberView<I>, place: &Place) -> Option<Group> {
    let addr = member.id.peer_addr();
    let target = match place {
        Place::Port(port) => SocketAddr::new(addr.ip(), *port).to_string(),
        Place::Tag(key) => member.tag(key).to_owned(),
    };
    let own = [
        ("addr", addr.to_string()),
        ("name", member.name().to_owned()),
        ("state", state_name(member.state).to_owned()),
    ];
    let own = own.map(|(key, value)| (format!("__meta_foca_{key}"), value));
    let tags = member.tags().iter().map(|(key, value)| {
        let allowed = |char: char| {
            if char.is_ascii_alphanumeric() {
                char
            } else {
                '_'
            }
        };
        let key: String = key.chars().map(allowed).collect();
        (format!("__meta_foca_tag_{key}"), value.clone())
    });
    (!target.is_empty()).then(|| Group {
        targets: [target],
        labels: own.into_iter().chain(tags).collect(),
    })
}
