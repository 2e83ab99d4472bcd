//! Dispatch of incoming queries and named events. Those with reserved names are handled here, by
//! the agent itself.

use std::time::Duration;

use foca_agent_api::election::LEADING;
use foca_agent_api::keys::KEYS;
use foca_agent_api::reserved_names::RESERVED_PREFIX;
use foca_agent_api::status::{ActiveTuning, STATUS, Status};
use foca_runtime_tokio::limits::EVENTS_MAX;
use foca_runtime_tokio::metadata::{AnyEvent, NamedEvent, UserEvents};
use foca_runtime_tokio::{Handle, NodeId, Queries, Query};
use serde_json::json;
use tokio::time::Instant;
use tracing::warn;

use crate::election::Election;
#[cfg(unix)]
use crate::election::lease_exchange::LEASE_QUERY;
use crate::election::standby_check::STANDBY;
use crate::keyring::report::KeyReporter;
use crate::peer_api::forget::forget;

/// How long a status response is cached, because building one visits every member.
const STATUS_TTL: Duration = Duration::from_millis(200);

/// The only consumer of the node's queries and named events.
pub(crate) struct Dispatcher {
    handle: Handle,
    queries: Queries,
    events: UserEvents<NodeId, AnyEvent>,
    status: Option<CachedStatus>,
    keys: KeyReporter,
    tuning: ActiveTuning,
    election: Option<Election>,
}

/// A response to the status query, which is reused until it expires.
struct CachedStatus {
    json: Vec<u8>,
    expiry: Instant,
}

impl Dispatcher {
    /// Creates a dispatcher. It subscribes to queries and events immediately, so that those
    /// arriving before [`Self::run`] are not lost.
    pub(crate) fn new(
        handle: &Handle,
        keys: KeyReporter,
        tuning: ActiveTuning,
        election: Option<Election>,
    ) -> Self {
        Self {
            handle: handle.clone(),
            queries: handle.queries(),
            events: handle.user_events(),
            status: None,
            keys,
            tuning,
            election,
        }
    }

    /// Handles queries and events with reserved names, and passes all others to `on_query` or
    /// `on_event`. Returns when the node stops.
    ///
    /// `on_event` receives the sender, the Lamport time and the event. Neither callback may block.
    /// If `on_query` drops a query, the query's sender is told that there is no handler.
    pub(crate) async fn run(
        mut self,
        mut on_query: impl FnMut(Query),
        mut on_event: impl FnMut(NodeId, u32, NamedEvent),
    ) {
        loop {
            let missed = self.events.missed();
            tokio::select! {
                Some(query) = self.queries.next() => if query.name.starts_with(RESERVED_PREFIX) {
                    self.handle_query(query);
                } else {
                    on_query(query);
                },
                received = self.events.next() => {
                    // Only this stream ends the loop, so that the last events are passed on.
                    let Some(received) = received else { return };
                    match received.value.0 {
                        Some(event) if event.name.starts_with(RESERVED_PREFIX) => {
                            forget(&self.handle, &event, &received.from);
                        }
                        Some(event) => on_event(received.from, received.time, event),
                        None => {}
                    }
                }
            }
            if let lost @ 1.. = self.events.missed() - missed {
                let noun = if lost == 1 { "event" } else { "events" };
                warn!("handlers missed {lost} {noun}, because over {EVENTS_MAX} arrived at once");
            }
        }
    }

    fn handle_query(&mut self, query: Query) {
        match (query.name.as_str(), &self.election) {
            (KEYS, _) => {
                // Strings always serialise, and eight key IDs and addresses fit in a response.
                let json = serde_json::to_vec(&self.keys.report(&self.handle)).unwrap_or_default();
                let _ = query.respond(&json);
            }
            (LEADING, election) => {
                let is_leading = election.as_ref().is_some_and(|it| it.status().leading);
                let _ = query.respond(json!({ "leading": is_leading }).to_string());
            }
            (STANDBY, Some(election)) => election.on_standby(query),
            #[cfg(unix)]
            (LEASE_QUERY, Some(election)) => election.leases.handle_query(query),
            (STATUS, _) => self.respond_with_status(query),
            _ => {}
        }
    }

    fn respond_with_status(&mut self, query: Query) {
        let now = Instant::now();
        let status = self.status.take_if(|status| now < status.expiry);
        let status = status.unwrap_or_else(|| CachedStatus {
            json: Status::capture(&self.handle, self.tuning.clone()).into_json(),
            expiry: now + STATUS_TTL,
        });
        // If the response is too large, the runtime notifies the sender.
        let _ = query.respond(&status.json);
        self.status = Some(status);
    }
}

#[cfg(test)]
mod tests {
    use foca_agent_support::{alone, with_timeout};
    use foca_runtime_support::log::Log;
    use foca_runtime_tokio::QueryError;
    use tokio::sync::mpsc::unbounded_channel;

    use super::*;

    #[tokio::test]
    async fn missed_events_are_logged() {
        for (extra, expected) in [
            (0, None),
            (1, Some("handlers missed 1 event,")),
            (3, Some("handlers missed 3 events")),
        ] {
            let log = Log::begin();
            let handle = alone();
            let (keys, tuning) = Default::default();
            let dispatcher = Dispatcher::new(&handle, keys, tuning, None);
            let mut delivered = handle.user_events::<NamedEvent>();
            for _ in 0..EVENTS_MAX + extra {
                let event = NamedEvent::new("deploy", "");
                handle.send_event(&event).expect("room");
                with_timeout(delivered.next()).await;
            }

            let (sender, mut events) = unbounded_channel();
            let on_event = move |_, _, event| sender.send(event).expect("a reader");
            tokio::spawn(dispatcher.run(drop, on_event));
            for _ in 0..EVENTS_MAX {
                with_timeout(events.recv()).await;
            }
            let lines = log.take();
            let mut warnings = lines.iter().filter(|line| line.contains("handlers missed"));
            assert!(expected.is_none_or(|text| warnings.next().expect(text).contains(text)));
            assert_eq!(warnings.next(), None);
        }
    }

    #[tokio::test]
    async fn events_from_before_the_stop_are_passed_on() {
        let handle = alone();
        let (keys, tuning) = Default::default();
        let dispatcher = Dispatcher::new(&handle, keys, tuning, None);
        let mut delivered = handle.user_events::<NamedEvent>();
        for _ in 0..20 {
            let event = NamedEvent::new("deploy", "");
            handle.send_event(&event).expect("room");
            with_timeout(delivered.next()).await;
        }
        handle.stop();
        with_timeout(delivered.next()).await;

        let mut count = 0;
        with_timeout(dispatcher.run(drop, |_, _, _| count += 1)).await;
        assert_eq!(count, 20);
    }

    #[tokio::test]
    async fn only_unreserved_names_are_passed_on() {
        let handle = alone();
        let me = handle.identity();
        let (sender, mut events) = unbounded_channel();
        let on_query = |query: Query| {
            if query.name == "load" {
                query.respond("0.7").expect("within the size limit");
            }
        };
        let on_event = move |from, _, event| sender.send((from, event)).expect("a reader");
        tokio::spawn(
            Dispatcher::new(
                &handle,
                KeyReporter::default(),
                ActiveTuning::default(),
                None,
            )
            .run(on_query, on_event),
        );

        let timeout = Duration::from_secs(20);
        let ask = |name| handle.query(&me, name, b"", timeout);
        assert_eq!(ask("load").await, Ok(b"0.7".to_vec()));
        for name in ["other", "_other"] {
            assert_eq!(ask(name).await, Err(QueryError::Unanswered), "{name}");
        }
        let status = ask(STATUS).await.expect("a response");
        let status: Status = serde_json::from_slice(&status).expect("valid");
        assert_eq!((status.members, status.stalls), (1, 0));
        for name in ["_own", "deploy"] {
            let event = NamedEvent::new(name, "v2");
            handle.send_event(&event).expect("within the size limit");
        }
        let expected = (me, NamedEvent::new("deploy", "v2"));
        assert_eq!(with_timeout(events.recv()).await, Some(expected));
    }
}
