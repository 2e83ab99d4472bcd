//! The examples of built-in queries and events in `docs/PROTOCOL.md`.

use std::time::{Duration, SystemTime};

use foca_runtime_tokio::NodeId;
use foca_runtime_tokio::metadata::NamedEvent;

use crate::daemon::node::started;
use crate::keyring::report::{KEYS, Keys};
use crate::peer_api::forget::{forget, member_events};
use crate::peer_api::status::{STATUS, Status};

/// Returns the example for a query or event.
fn example(name: &str) -> &'static str {
    let mut lines = include_str!("../../../docs/PROTOCOL.md").lines();
    let text = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    text.expect(name).trim()
}

/// Rule: 2.7
#[test]
fn responses_have_exactly_the_documented_fields() {
    let status: Status = serde_json::from_str(example(STATUS)).expect("valid");
    assert_eq!(status.into_json(), example(STATUS).as_bytes());
    let keys: Keys = serde_json::from_str(example(KEYS)).expect("valid");
    assert_eq!(serde_json::to_string(&keys).expect("valid"), example(KEYS));
}

/// Rule: 2.7
#[tokio::test]
async fn forget_sends_the_documented_events() {
    let handle = started(|config| config.retain_departed(Duration::from_secs(600)));
    let id = NodeId::new(([10, 0, 0, 2], 7_946).into(), 1_800_000_000_250);
    assert!(handle.remember(&id, SystemTime::now(), [("name", "db2")]));
    let departed = || {
        handle
            .view()
            .roster()
            .filter(|member| !member.is_me)
            .collect::<Vec<_>>()
    };
    let events = ["_forget_members", "_forget"].map(|name| NamedEvent::new(name, example(name)));
    assert_eq!(member_events(&departed()), events);

    let [list, copy] = events;
    forget(&handle, &copy, &handle.identity());
    assert_eq!(departed().len(), 1);
    forget(&handle, &list, &handle.identity());
    assert_eq!(departed(), []);
}
