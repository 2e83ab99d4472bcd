//! A thin downlink. The simulated network limits only uplinks.

use std::collections::VecDeque;
use std::num::NonZeroU32;
use std::time::Duration;

use foca_core::Instant;

/// A datagram that would wait longer than this is dropped.
const WAIT_MAX: Duration = Duration::from_secs(3);

pub(crate) struct Downlink {
    kbit: NonZeroU32,
    /// The queued datagrams, with their times of arrival.
    queue: VecDeque<(Instant, Vec<u8>)>,
}

impl Downlink {
    pub(crate) fn new(kbit: NonZeroU32) -> Self {
        let queue = VecDeque::new();
        Self { kbit, queue }
    }

    pub(crate) fn push(&mut self, now: Instant, datagram: &[u8]) {
        let free_at = self.queue.back().map_or(now, |(at, _)| now.max(*at));
        if free_at <= now + WAIT_MAX {
            let time = Duration::from_millis(8 * datagram.len() as u64) / self.kbit.get();
            self.queue.push_back((free_at + time, datagram.to_vec()));
        }
    }

    pub(crate) fn next_arrival(&self) -> Option<Instant> {
        self.queue.front().map(|(at, _)| *at)
    }

    pub(crate) fn pop(&mut self, now: Instant) -> Option<Vec<u8>> {
        if self.next_arrival()? > now {
            return None;
        }
        self.queue.pop_front().map(|(_, datagram)| datagram)
    }
}
