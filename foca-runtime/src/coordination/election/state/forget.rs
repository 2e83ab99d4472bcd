//! The events of `foca-agent forget`, which end the wait of a majority (MAJ-2).
//!
//! They change only who counts. An application decides itself how long a departed member stays in
//! its view, because that member's keys in a ring depend on it.

use std::sync::Arc;

use foca_meta::UserEvent;

use super::ElectionState;
use crate::coordination::election::voters::describe;
use crate::metadata::NamedEvent;
use crate::{Addressable, MemberView};

/// The agent and Python select these lines by their target.
const LOG_TARGET: &str = "foca_runtime::coordination::election::forget";

impl<I: Addressable> ElectionState<I> {
    /// Stops counting the failed candidates that `is_meant` accepts.
    pub(crate) fn forget(&mut self, is_meant: impl Fn(&MemberView<I>) -> bool) {
        self.stop_counting(is_meant, "because it was forgotten");
    }

    /// Stops counting the failed candidates that a forget event names. Ignores other events.
    pub(crate) fn on_user_event(&mut self, event: &UserEvent<I>) {
        let named = postcard::from_bytes(&event.bytes).ok();
        let Some(list) = named.as_ref().and_then(ForgetList::parse) else {
            return;
        };

        let reason = format!("at the request of {}", event.from.endpoint());
        self.stop_counting(|voter| list.contains(&voter.id), &reason);

        // The event can overtake the gossip about the failure.
        for peer in Arc::make_mut(&mut self.records).peers.values_mut() {
            peer.is_forgotten |= peer.is_suspect && list.contains(&peer.id);
        }
    }

    fn stop_counting(&mut self, is_meant: impl Fn(&MemberView<I>) -> bool, reason: &str) {
        for campaign in self.campaigns.iter_mut() {
            for voter in campaign.voters.failed().filter(|it| is_meant(it)) {
                let voter = describe(voter);
                tracing::info!(target: LOG_TARGET, "the election stops counting {voter}, {reason}");
            }
            self.is_dirty |= campaign.voters.forget(&is_meant);
        }
    }
}

/// The address and generation of each member in a forget event.
struct ForgetList<'a>(Vec<(&'a str, u64)>);

impl<'a> ForgetList<'a> {
    /// Parses either event of `docs/PROTOCOL.md`, and skips malformed entries.
    fn parse(event: &'a NamedEvent) -> Option<Self> {
        let payload = str::from_utf8(&event.payload).ok()?;
        let ids = match &*event.name {
            "_forget" => vec![payload],
            "_forget_members" => {
                // An identity follows `["`. A name cannot imitate that, because JSON escapes its
                // quotes. A JSON parser would add four crates to every application.
                let pairs = payload.split('"').zip(payload.split('"').skip(1));
                let ids = pairs.filter(|(before, _)| before.trim_end().ends_with('['));
                ids.map(|(_, id)| id).collect()
            }
            _ => return None,
        };
        let entries = ids.iter().filter_map(|id| {
            let (addr, generation) = id.rsplit_once('#')?;
            Some((addr, generation.parse().ok()?))
        });
        Some(Self(entries.collect()))
    }

    /// Returns whether it has this address, with this generation or a later one.
    fn contains(&self, id: &impl Addressable) -> bool {
        let addr = id.endpoint().to_string();
        self.0
            .iter()
            .any(|&(listed, generation)| listed == addr && id.generation() <= generation)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::NodeId;

    fn id(host: u8, generation: u64) -> NodeId {
        NodeId::new(([10, 0, 0, host], 7946).into(), generation)
    }

    #[test]
    fn event_lists_an_address_up_to_a_generation() {
        let members = "_forget_members";
        for (name, payload, expected) in [
            ("_forget", "10.0.0.2:7946#50", true),
            ("_forget", "10.0.0.2:7946#51", true),
            ("_forget", "10.0.0.2:7946#49", false),
            ("_forget", "110.0.0.2:7946#50", false),
            ("_forget", "10.0.0.2:7946#", false),
            ("_forget", "", false),
            ("forget", "10.0.0.2:7946#50", false),
            (members, "10.0.0.2:7946#50", false),
            (members, r#"[["x","a["], [ "10.0.0.2:7946#50", ""]]"#, true),
            (members, r#"[["10.0.0.2:7946#49","db2"]]"#, false),
            (members, r#"[["10.0.0.3:7946#51","db2"]]"#, false),
            (members, r#"[["x","10.0.0.2:7946#50"]]"#, false),
        ] {
            let event = NamedEvent::new(name, payload);
            let is_listed = ForgetList::parse(&event).is_some_and(|it| it.contains(&id(2, 50)));
            assert_eq!(is_listed, expected, "{name} {payload}");
        }
    }

    #[test]
    fn list_can_have_ipv6_addresses() {
        let id = NodeId::new("[fd00::2]:7946".parse().unwrap(), 50);
        let event = NamedEvent::new("_forget_members", r#"[["[fd00::2]:7946#50","db2"]]"#);
        assert!(ForgetList::parse(&event).unwrap().contains(&id));
    }

    proptest! {
        #[test]
        fn hostile_names_neither_add_nor_hide_a_member(
            names in prop::collection::vec(r##"(["\\,\[\]\nné]|10\.0\.0\.99:7946#9){0,6}"##, 1..5),
        ) {
            let entries = (0..).zip(&names).map(|(host, name)| (id(host, 9).to_string(), name));
            let payload = serde_json::to_vec(&Vec::from_iter(entries)).unwrap();
            let event = NamedEvent::new("_forget_members", payload);
            let list = ForgetList::parse(&event).unwrap();

            prop_assert!(!list.contains(&id(99, 1)));
            for (host, _) in (0..).zip(&names) {
                prop_assert!(list.contains(&id(host, 9)));
            }
        }
    }
}
