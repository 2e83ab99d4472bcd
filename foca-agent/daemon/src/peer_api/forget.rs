//! Events that remove departed members from the roster of every agent.

use std::sync::Arc;

use foca_runtime_tokio::MemberView;
use foca_runtime_tokio::metadata::NamedEvent;
use foca_runtime_tokio::{Handle, NodeId};
use tracing::info;

use crate::util::member_names::{name, with_name};

/// Name of the event that makes agents forget members that departed at an address, up to a given
/// generation. Its payload is `ADDR#GENERATION`.
const FORGET: &str = "_forget";

/// Name of the event that makes agents forget the members that it lists. Its payload is a JSON list
/// of `["ADDR#GENERATION", "NAME"]`.
const FORGET_MEMBERS: &str = "_forget_members";

/// Maximum payload size of one forget event. It leaves room in a datagram for the event's name and
/// the headers, including those for encryption.
const PAYLOAD_BYTES_MAX: usize = 900;

/// Maximum total size of the member entries that one `forget` command broadcasts, so that its
/// events fit in the node's queue. Member names are omitted as needed to stay within it.
const ENTRIES_BYTES_MAX: usize = 56 * PAYLOAD_BYTES_MAX;

pub(crate) fn address_event(id: &NodeId) -> NamedEvent {
    NamedEvent::new(FORGET, id.to_string())
}

/// Returns the events that make all agents forget `members`.
///
/// The events list members rather than a filter, because a filter that arrives late could also
/// match a member that has crashed since, and hide that crash.
pub(crate) fn member_events(members: &[Arc<MemberView>]) -> Vec<NamedEvent> {
    let entry_bytes_max = (ENTRIES_BYTES_MAX / members.len().max(1)).min(PAYLOAD_BYTES_MAX);
    let mut lists: Vec<String> = Vec::new();
    for member in members {
        let entry = |name| serde_json::json!([member.id.to_string(), name]).to_string();
        // Without the name, the identity still matches.
        let entry = Some(entry(member.name()))
            .filter(|entry| entry.len() < entry_bytes_max)
            .unwrap_or_else(|| entry(""));
        match lists.last_mut() {
            Some(list) if list.len() + entry.len() < PAYLOAD_BYTES_MAX => {
                *list += &format!(",{entry}")
            }
            Some(_) | None => lists.push(entry),
        }
    }
    lists
        .iter()
        .map(|list| NamedEvent::new(FORGET_MEMBERS, format!("[{list}]")))
        .collect()
}

/// Removes the departed members that a forget event names from the roster. Active members are never
/// removed, and other kinds of event are ignored.
pub(crate) fn forget(handle: &Handle, event: &NamedEvent, from: &NodeId) {
    let mut removed = Vec::new();
    if let Some(members) = parse_forget_members(&event.name, &event.payload) {
        for (id, name) in members {
            removed.extend(handle.forget_member(&name, &id));
        }
    } else if let Some(id) = forgotten(&event.name, &event.payload) {
        let view = handle.view();
        // Other members may have departed at that address before.
        let is_listed = view.gone().any(|member| member.id == id);
        let members = view.roster().chain(handle.diagnostics().expected_members);
        removed.extend(members.filter(|member| {
            member.id.socket_addr() == id.socket_addr()
                && member.id.generation() <= id.generation()
                && (member.id == id || !is_listed)
                && handle.forget(&member.id)
        }));
    }
    for member in removed {
        info!(
            "forgot {} at the request of {}",
            with_name(member.id.socket_addr(), &name(&member)),
            from.socket_addr()
        );
    }
}

/// Returns the member identity in a [`FORGET`] event. Returns `None` if the event has another name
/// or its payload is malformed.
pub(crate) fn forgotten(name: &str, payload: &[u8]) -> Option<NodeId> {
    parse_id(
        std::str::from_utf8(payload)
            .ok()
            .filter(|_| name == FORGET)?,
    )
}

/// Returns the identity and name of each member in a [`FORGET_MEMBERS`] event. Returns `None` if
/// the event has another name or its payload is malformed.
pub(crate) fn parse_forget_members(name: &str, payload: &[u8]) -> Option<Vec<(NodeId, String)>> {
    let payload = (name == FORGET_MEMBERS).then_some(payload)?;
    let members: Vec<(String, String)> = serde_json::from_slice(payload).ok()?;
    Some(
        members
            .into_iter()
            .filter_map(|(id, name)| Some((parse_id(&id)?, name)))
            .collect(),
    )
}

fn parse_id(text: &str) -> Option<NodeId> {
    let (addr, generation) = text.rsplit_once('#')?;
    Some(NodeId::new(addr.parse().ok()?, generation.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn forgetting_a_full_roster_fits_into_the_event_queue() {
        use std::time::{Duration, SystemTime};

        let handle =
            crate::daemon::node::started(|config| config.retain_departed(Duration::from_secs(60)));
        for n in 0..foca_runtime_tokio::limits::GONE_MAX as u16 {
            let id = NodeId::starting_now(([127, 0, 0, 1], n).into());
            assert!(handle.remember(
                &id,
                SystemTime::now(),
                [("name", format!("worker-{n:057}"))]
            ));
        }
        let departed = || {
            handle
                .view()
                .roster()
                .filter(|member| !member.is_me)
                .collect::<Vec<_>>()
        };
        for event in member_events(&departed()) {
            handle.send_event(&event).expect("short and few enough");
            forget(&handle, &event, &handle.identity());
        }
        assert_eq!(departed(), []);
    }

    #[test]
    fn forget_payload_is_address_and_generation() {
        for addr in ["10.0.0.3:7946", "[::1]:7946"] {
            let id = NodeId::new(addr.parse().expect(addr), 1_798_044_355_044);
            assert_eq!(forgotten(FORGET, id.to_string().as_bytes()), Some(id));
        }
        for bad in [
            "",
            "10.0.0.3:7946",
            "10.0.0.3#5",
            "10.0.0.3:7946#-1",
            "\u{1b}#5",
        ] {
            assert_eq!(forgotten(FORGET, bad.as_bytes()), None, "{bad}");
        }
    }
}
