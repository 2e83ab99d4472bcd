//! Log lines about membership events.
//!
//! The log follows the roster, because an agent without listeners keeps no history. The log and the
//! history both name the roster's changes with `foca_http::EventSink`.

use std::future::pending;

use foca_agent_api::member_names::{name, with_name};
use foca_agent_os::logging::LogFormat;
use foca_http::EventSink;
use foca_runtime_tokio::io::Instant as NodeInstant;
use foca_runtime_tokio::{Event, LogThrottle, MemberView, NodeId, Update};
use tokio::time::{Instant, sleep_until};
use tracing::{error, info, warn};

/// Maximum number of events logged per minute. The rest are counted in a summary line.
const LINES_MAX: u32 = 1_000;

/// A log of membership events, one per line.
///
/// It is rate limited because any host that can reach the node can invent members that join and
/// fail as fast as datagrams arrive.
pub struct EventLog {
    format: LogFormat,
    throttle: LogThrottle,
    /// The instant from which time is measured for the log's rate limit.
    start: Instant,
    has_roster: bool,
}

impl EventLog {
    /// Creates a log whose lines suit `format`.
    pub fn new(format: LogFormat) -> Self {
        Self {
            format,
            throttle: LogThrottle::new(LINES_MAX),
            start: Instant::now(),
            has_roster: false,
        }
    }

    /// Logs an event about the local node, and ignores events about peers. [`Self::log_update`]
    /// logs those, because it knows the peers' names.
    pub(crate) fn log(&mut self, event: &Event<NodeId>) {
        match event {
            Event::MemberUp(_)
            | Event::MemberSuspect(_)
            | Event::MemberRefuted(_)
            | Event::MemberDown(_)
            | Event::MemberLeft(_)
            | Event::Renamed { .. } => {}
            // Not rate limited: each occurs at most once and explains why the agent exits.
            Event::Conflict(id) => error!("unresolvable address conflict: {id}"),
            Event::Defunct => error!("permanently declared down"),
            _ if !self.admit() => {}
            Event::Joined => info!("joined the cluster"),
            Event::Alone => info!("no other member is active"),
            Event::Left => info!("left the cluster"),
            Event::Renewed(id) => {
                warn!("a peer knows a newer generation of this address: continuing as {id}");
            }
            Event::Lost(events) => warn!(
                "{events} events were dropped: the member list is correct, but its history has gaps"
            ),
            // Variants added by later versions of the runtime.
            other => info!("{other:?}"),
        }
    }

    pub(crate) fn log_update(&mut self, update: &Update) {
        // Departed members in the first update come from the state file.
        let is_first = !std::mem::replace(&mut self.has_roster, true);
        let is_logged =
            |member: &MemberView| !member.is_me && (!is_first || member.state.is_active());
        for change in update.roster_changes(is_logged) {
            for (event, member) in EventSink::Log.events(&change) {
                self.log_member(event, member);
            }
        }
    }

    fn log_member(&mut self, event: &str, member: &MemberView) {
        if !self.admit() {
            return;
        }
        let addr = member.id.socket_addr();
        let name = name(member);
        let line = format!("member {event} {}", with_name(addr, &name));
        match self.format {
            LogFormat::Text => info!("{line}"),
            LogFormat::Json => info!(event, %addr, name, "{line}"),
        }
    }

    /// Counts a line against the rate limit, and returns whether it may be logged.
    fn admit(&mut self) -> bool {
        let now = NodeInstant::ZERO + self.start.elapsed();
        if now >= self.throttle.window_end() {
            self.flush_summary();
        }
        self.throttle.admit(now)
    }

    /// Waits until it is time to log how many events the rate limit suppressed. Never completes if
    /// none were suppressed.
    pub(crate) async fn summary_due(&self) {
        match self.throttle.summary_due() {
            Some(due) => sleep_until(self.start + due.duration_since(NodeInstant::ZERO)).await,
            None => pending().await,
        }
    }

    /// Logs the number of suppressed events, if any.
    pub(crate) fn flush_summary(&mut self) {
        let suppressed = self.throttle.take_suppressed();
        if suppressed > 0 {
            warn!(
                "suppressed {suppressed} more events in the last minute; the member list is unaffected"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use foca_runtime_support::log::Log;
    use foca_runtime_tokio::View;
    use foca_runtime_tokio::limits::LOG_INTERVAL;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn flood_of_changes_is_rate_limited() {
        let log = Log::begin();

        let id = NodeId::new("127.0.0.1:8001".parse().expect("an address"), 7);
        let mut event_log = EventLog::new(LogFormat::Text);
        let view = View::from_iter([id]);
        let member = view.iter().next().expect("a member");
        for _ in 0..LINES_MAX {
            event_log.log_member("suspect", member);
            event_log.log_member("refuted", member);
        }
        event_log.log(&Event::Defunct);
        let lines = log.take();
        assert_eq!(lines.len(), LINES_MAX as usize + 1);
        assert!(lines[lines.len() - 1].contains("ERROR"), "{lines:?}");

        let start = Instant::now();
        event_log.summary_due().await;
        assert!(start.elapsed() >= LOG_INTERVAL);
        event_log.flush_summary();
        event_log.log_member("down", member);
        let lines = log.take();
        assert_eq!(lines.len(), 2, "{lines:?}");
        assert!(lines[0].contains(" 1000 more events"), "{lines:?}");
        assert!(lines[1].contains("member down"), "{lines:?}");
    }

    #[test]
    fn log_lines_have_the_member_address() {
        let log = Log::begin();

        let addr = "127.0.0.1:8001".parse().expect("an address");
        for (name, suffix) in [("", ""), ("db3", " (db3)")] {
            let tags =
                BTreeMap::from([("name", name)].map(|(key, tag)| (key.to_owned(), tag.to_owned())));
            let view =
                |generation| View::from_meta([(NodeId::new(addr, generation), tags.clone())]);
            let views = [View::from_iter([]), view(6), view(7), View::from_iter([])];
            let mut event_log = EventLog::new(LogFormat::Text);
            for (pair, event) in views.windows(2).zip(["up", "restarted", "down"]) {
                for change in pair[1].roster_changes_since(&pair[0], |_| true) {
                    for (event, member) in EventSink::Log.events(&change) {
                        event_log.log_member(event, member);
                    }
                }
                let lines = log.take();
                let expected = format!("member {event} 127.0.0.1:8001{suffix}");
                assert!(
                    matches!(&lines[..], [line] if line.ends_with(&expected)),
                    "{lines:?}"
                );
            }
        }
    }
}
