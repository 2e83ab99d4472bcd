//! Rate-limited logging of rejected datagrams.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt::Display;

use foca_codec::KeyId;
use foca_core::{Instant, Reject};

use crate::log_throttle::LogThrottle;

/// Logs the first rejected datagram immediately, then one summary per
/// [`LOG_INTERVAL`](crate::limits::LOG_INTERVAL). Rejections that occur in normal operation are not
/// logged.
pub(crate) struct RejectLog<A> {
    /// Rejections not logged yet, by the index of their reason in [`Reject::all`].
    waiting: BTreeMap<usize, Rejected<A>>,
    /// The summary that was logged last.
    summary: String,
    throttle: LogThrottle,
}

/// The number of datagrams rejected for one reason, with the sender and encryption key ID of the
/// most recent one.
struct Rejected<A> {
    datagrams: u64,
    from: Option<A>,
    key: Option<KeyId>,
}

impl<A: Display> Rejected<A> {
    fn describe(&self, reason: Reject) -> String {
        let (verb, last) = match self.datagrams {
            1 => ("was", ""),
            _ => ("were", " the last one"),
        };
        let mut line = format!("{} {verb} {reason}", self.datagrams);
        if let Some(from) = &self.from {
            line += &format!(",{last} from {from}");
        }
        if let Some(key) = self.key {
            line += &format!(", under key {key}");
        }
        line
    }
}

impl<A: Display> RejectLog<A> {
    pub(crate) fn new() -> Self {
        Self {
            waiting: BTreeMap::new(),
            summary: String::new(),
            throttle: LogThrottle::default(),
        }
    }

    pub(crate) fn record(
        &mut self,
        now: Instant,
        reject: Reject,
        from: Option<A>,
        datagram: &[u8],
    ) {
        // These are normal: members restart and leave while datagrams are in flight, and networks
        // duplicate packets.
        if matches!(
            reject,
            Reject::NotForMe | Reject::Stopped | Reject::Replayed
        ) {
            return;
        }
        let earlier = self.waiting.get(&(reject as usize));
        let rejected = Rejected {
            datagrams: earlier.map_or(0, |earlier| earlier.datagrams) + 1,
            from,
            key: KeyId::of(datagram),
        };
        self.waiting.insert(reject as usize, rejected);
        self.handle_timeout(now);
    }

    pub(crate) fn handle_timeout(&mut self, now: Instant) {
        if self.waiting.is_empty() || !self.throttle.admit(now) {
            return;
        }
        let mut rejected: Vec<_> = self.waiting.iter().collect();
        rejected.sort_by_key(|(_, entry)| Reverse(entry.datagrams));
        let reasons = rejected
            .iter()
            .map(|(reason, entry)| entry.describe(Reject::all()[**reason]));
        let reasons: Vec<String> = reasons.collect();
        self.summary = reasons.join("; ");
        tracing::warn!("datagrams were rejected; {}", self.summary);
        self.waiting.clear();
    }

    /// Returns the last summary until the next one is due.
    pub(crate) fn recent(&self, now: Instant) -> Option<String> {
        (now < self.throttle.window_end()).then(|| self.summary.clone())
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        (!self.waiting.is_empty()).then_some(self.throttle.window_end())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use foca_runtime_support::log::Log;

    fn logged(scenario: impl FnOnce(&mut RejectLog<std::net::SocketAddr>)) -> Vec<String> {
        let log = Log::with_max_level(tracing::Level::TRACE);
        scenario(&mut RejectLog::new());
        log.take()
    }

    const fn second(seconds: u64) -> Instant {
        Instant::from_micros(seconds * 1_000_000)
    }

    #[test]
    fn flood_is_logged_at_once_and_then_every_minute() {
        let sender = "192.0.2.7:8000".parse().unwrap();
        let lines = logged(|reject_log| {
            reject_log.record(second(10), Reject::TooShort, None, &[]);
            for _ in 0..1_000 {
                reject_log.record(second(11), Reject::BadChecksum, None, &[]);
                reject_log.record(second(12), Reject::ForeignCluster, None, &[]);
                reject_log.record(second(13), Reject::BadChecksum, Some(sender), &[]);
            }
            assert_eq!(reject_log.poll_timeout(), Some(second(70)));
            reject_log.handle_timeout(second(69));
            reject_log.handle_timeout(second(70));
            assert_eq!(reject_log.poll_timeout(), None);
        });
        assert_eq!(lines.len(), 2, "{lines:?}");
        let said = |text: &str| format!("WARN datagrams were rejected; {text}");
        assert_eq!(lines[0], said("1 was too short"));
        assert_eq!(
            lines[1],
            said(
                "2000 were damaged (checksum does not match), the last one from 192.0.2.7:8000; 1000 were of another \
                 cluster"
            )
        );
    }

    #[test]
    fn expected_rejections_are_not_logged() {
        let lines = logged(|reject_log| {
            for reject in [Reject::NotForMe, Reject::Stopped, Reject::Replayed] {
                reject_log.record(second(1), reject, None, &[]);
            }
            assert_eq!(reject_log.poll_timeout(), None);
        });
        assert_eq!(lines, Vec::<String>::new());
    }
}
