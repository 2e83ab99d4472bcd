//! Events that remove departed members from the roster of every agent.

use foca_agent_api::forget::{forgotten, parse_forget_members};
use foca_agent_api::member_names::{name, with_name};
use foca_runtime_tokio::metadata::NamedEvent;
use foca_runtime_tokio::{Handle, NodeId};
use tracing::info;

/// Removes the departed members that a forget event names from the roster. Active members are never
/// removed, and other kinds of event are ignored.
pub(crate) fn forget(handle: &Handle, event: &NamedEvent, from: &NodeId) {
    let mut removed = Vec::new();
    if let Some(members) = parse_forget_members(&event.name, &event.payload) {
        for (id, name) in members {
            removed.extend(handle.forget_member(&name, &id));
        }
    } else if let Some(id) = forgotten(&event.name, &event.payload) {
        let view = handle.view().with_departed();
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

#[cfg(test)]
mod tests {
    use foca_agent_api::forget::member_events;

    use super::*;

    #[tokio::test]
    async fn forgetting_a_full_roster_fits_into_the_event_queue() {
        use std::time::{Duration, SystemTime};

        let handle =
            foca_agent_support::started(|config| config.retain_departed(Duration::from_secs(60)));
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
        for event in member_events(&departed(), true) {
            handle.send_event(&event).expect("short and few enough");
            forget(&handle, &event, &handle.identity());
        }
        assert_eq!(departed(), []);
    }
}
