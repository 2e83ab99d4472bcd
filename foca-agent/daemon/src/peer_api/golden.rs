//! The examples of built-in queries and events in `docs/PROTOCOL.md`.

use std::cell::Cell;
use std::time::{Duration, SystemTime};

use foca_agent_api::forget::address_event;
use foca_agent_api::forget::member_events;
use foca_agent_api::keys::{KEY_IDS, KEYS, Keys, key_name};
use foca_agent_api::status::{STATUS, Status};
use foca_agent_support::{alone, started, with_timeout};
use foca_runtime_tokio::NodeId;
use foca_runtime_tokio::metadata::NamedEvent;

use crate::election::lease_exchange::{LEASE_QUERY, LeaseExchange};
use crate::peer_api::forget::forget;

/// Returns the example for a query or event.
fn example(name: &str) -> &'static str {
    let mut lines = include_str!("../../../../docs/PROTOCOL.md").lines();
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
async fn key_ids_are_reported_as_documented() {
    let handle = started(|config| config.secret(&*["1", "2"].map(|it| it.repeat(64)).join("\n")));
    let mut expected = example(KEY_IDS).to_owned();
    for (documented, key) in ["ad1ed7dc", "6026a0fc"].into_iter().zip(handle.keys()) {
        expected = expected.replace(documented, &key_name(key.id));
    }
    let me = handle.identity();
    let report = handle.query(&me, KEY_IDS, b"", Duration::from_secs(60));
    assert_eq!(report.await, Ok(expected.into_bytes()));
}

/// Rule: 2.7
#[tokio::test]
async fn forget_sends_the_documented_events() {
    let handle = started(|config| config.retain_departed(Duration::from_secs(600)));
    let id = NodeId::new(([10, 0, 0, 2], 7_946).into(), 1_800_000_000_250);
    let departed = || {
        handle
            .view()
            .roster()
            .filter(|member| !member.is_me)
            .collect::<Vec<_>>()
    };
    let events = ["_forget_members", "_forget"].map(|name| NamedEvent::new(name, example(name)));
    assert!(handle.remember(&id, SystemTime::now(), [("name", "db2")]));
    assert_eq!(member_events(&departed(), true), events[..1]);
    assert_eq!(address_event(&id), events[1]);

    forget(&handle, &events[0], &handle.identity());
    assert_eq!(departed(), []);
}

thread_local! {
    static CLOCK: Cell<Duration> = const { Cell::new(Duration::from_secs(80)) };
}

/// Rule: 2.7
#[tokio::test(start_paused = true)]
async fn lease_is_sent_as_documented_and_a_delay_shortens_it() {
    let (offer, response) = example(LEASE_QUERY).split_once(" -> ").expect("two parts");
    let handle = alone();
    let (me, mut queries) = (handle.identity(), handle.queries());

    // The lease is 100 ms old, and the heir's clock takes 149.5 ms to arrive.
    let exchange = LeaseExchange::new(|| CLOCK.get());
    let send = exchange.send(&handle, &me, Duration::from_millis(79_900));
    let heir = async {
        for payload in ["", offer] {
            let query = with_timeout(queries.next()).await.expect("a query");
            assert_eq!(
                (&*query.name, &*query.payload),
                (LEASE_QUERY, payload.as_bytes())
            );
            CLOCK.set(CLOCK.get() + Duration::from_micros(149_500));
            query.respond(response).expect("within the size limit");
        }
    };
    assert_eq!(tokio::join!(send, heir).0, Ok(()));
}

/// Rule: 2.7
#[tokio::test]
async fn malformed_or_repeated_lease_does_nothing() {
    let (offer, response) = example(LEASE_QUERY).split_once(" -> ").expect("two parts");
    let handle = alone();
    let (me, mut queries) = (handle.identity(), handle.queries());
    let exchange = LeaseExchange::new(|| CLOCK.get());
    CLOCK.set(Duration::from_secs(90));

    for (payload, expected) in [
        ("", None),
        ("89750", None),
        ("{}", None),
        (r#"{"confirmed_at":89750"#, None),
        (r#"{"confirmed_at":-1}"#, None),
        (r#"{"confirmed_at":"89750"}"#, None),
        // From the future.
        (r#"{"confirmed_at":90001}"#, None),
        (r#"{"confirmed_at":18446744073709551615}"#, None),
        (offer, Some(89_750)),
        (offer, None),
        (r#"{"confirmed_at":89749}"#, None),
        (r#"{"confirmed_at":90000,"unknown":1}"#, Some(90_000)),
    ] {
        let ask = handle.query(
            &me,
            LEASE_QUERY,
            payload.as_bytes(),
            Duration::from_secs(60),
        );
        let heir = async { exchange.handle_query(queries.next().await.expect("a query")) };
        assert_eq!(tokio::join!(ask, heir).0, Ok(response.into()));
        assert_eq!(
            exchange.claim(),
            expected.map(Duration::from_millis),
            "{payload}"
        );
        assert_eq!(exchange.claim(), None);
    }
}
