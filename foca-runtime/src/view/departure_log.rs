//! Log lines about members that fail or leave.

use foca_core::{Event, Instant};

use crate::log_throttle::LogThrottle;
use crate::{Addressable, View};

/// Maximum number of departures that are logged per minute. The next line counts the rest.
const LINES_MAX: u32 = 100;

pub(crate) struct DepartureLog(LogThrottle);

impl DepartureLog {
    pub(crate) const fn new() -> Self {
        Self(LogThrottle::new(LINES_MAX))
    }

    /// Logs `event` if it is a departure. `view` has the member's name if it predates the event.
    pub(crate) fn on_event<I: Addressable>(
        &mut self,
        now: Instant,
        event: &Event<I>,
        view: Option<&View<I>>,
    ) {
        let (Event::MemberDown(id) | Event::MemberLeft(id)) = event else {
            return;
        };
        if !self.0.admit(now) {
            return;
        }

        let mut member = id.endpoint().to_string();
        if let Some(known) = view.and_then(|view| view.get(id.addr()))
            && !known.name().is_empty()
        {
            member = format!("{member} ({})", known.short_name());
        }
        let suppressed = Some(self.0.take_suppressed()).filter(|count| *count > 0);
        if matches!(event, Event::MemberDown(_)) {
            tracing::warn!(suppressed, "member down {member}");
        } else {
            tracing::info!(suppressed, "member left {member}");
        }
    }
}
