//! Pacing of new queries, so that their responses fit into the socket's receive buffer.

use alloc::collections::VecDeque;
use core::time::Duration;

use foca_core::Instant;

/// Maximum number of new queries in flight.
const WINDOW: usize = 64;

/// How long a query without a response counts as in flight. Distant, slow and failed peers
/// therefore cannot lower the rate below [`WINDOW`] queries in this time.
const FLIGHT_TIME_MAX: Duration = Duration::from_millis(10);

#[derive(Default)]
pub(super) struct Pacer {
    /// The numbers of the queries that wait for the window.
    pub(super) queue: VecDeque<u32>,
    /// The queries in flight, and until when each counts.
    in_flight: VecDeque<(u32, Instant)>,
}

impl Pacer {
    /// Returns the next query to transmit, skipping those that no longer `need` it.
    pub(super) fn pop(&mut self, now: Instant, needs: impl Fn(u32) -> bool) -> Option<u32> {
        self.in_flight.retain(|(_, until)| *until > now);
        while self.in_flight.len() < WINDOW {
            let Some(number) = self.queue.pop_front() else {
                self.queue.shrink_to(WINDOW);
                break;
            };
            if needs(number) {
                self.in_flight.push_back((number, now + FLIGHT_TIME_MAX));
                return Some(number);
            }
        }
        None
    }

    pub(super) fn on_response(&mut self, number: u32) {
        self.in_flight.retain(|(other, _)| *other != number);
    }

    /// Returns when the window opens, after `pop` has returned `None`.
    pub(super) fn due(&self) -> Instant {
        let oldest = self.in_flight.front().filter(|_| !self.queue.is_empty());
        oldest.map_or(Instant::MAX, |(_, until)| *until)
    }
}
