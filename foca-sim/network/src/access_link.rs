//! Per-machine access links: loss, bandwidth limit and TTL.

use std::num::NonZeroU32;

use foca_core::Instant;

/// Properties of the access link that connects one machine to the network.
///
/// These properties apply in addition to the [`Link`](crate::Link) between two machines. Fields may
/// be added in the future, so construct this struct with `..Access::default()`.
#[derive(Clone, Debug, Eq, PartialEq)]
#[doc(alias("AccessLink", "bandwidth"))]
pub struct Access {
    /// Loss rate of inbound datagrams, in parts per million.
    pub loss_in_per_million: u32,
    /// Loss rate of outbound datagrams, in parts per million.
    pub loss_out_per_million: u32,
    /// Outbound bandwidth in payload bytes per second, or `None` for no limit. Excess datagrams
    /// wait in the send queue.
    pub bytes_per_second_out: Option<NonZeroU32>,
    /// Capacity of the send queue in bytes, including the datagram being sent. A datagram that does
    /// not fit is dropped and counted in
    /// [`Stats::datagrams_congested`](crate::Stats::datagrams_congested). An empty queue accepts a
    /// datagram of any size.
    pub queue_bytes_max: usize,
    /// TTL of outbound datagrams. A datagram whose link has at least this many hops is dropped and
    /// counted in [`Stats::datagrams_expired`](crate::Stats::datagrams_expired).
    pub ttl: u8,
}

impl Default for Access {
    /// Returns a lossless link with unlimited bandwidth, a 256 KiB send queue and a TTL of 64.
    fn default() -> Self {
        Self {
            loss_in_per_million: 0,
            loss_out_per_million: 0,
            bytes_per_second_out: None,
            queue_bytes_max: 256 * 1_024,
            ttl: 64,
        }
    }
}

/// A machine's network interface: its access link and the state of its send queue.
#[derive(Clone, Debug, Default)]
pub(crate) struct Interface {
    pub(crate) access: Access,
    /// Time at which the send queue will be empty. It is in nanoseconds, because sending a byte can
    /// take less than a microsecond.
    empty_at_ns: u64,
}

impl Interface {
    pub(crate) const fn new(access: Access) -> Self {
        Self {
            access,
            empty_at_ns: 0,
        }
    }

    /// Replaces the link properties. Queued datagrams keep their departure times.
    pub(crate) fn set(&mut self, access: Access) {
        self.access = access;
    }

    /// Queues a datagram of `bytes` bytes and returns its departure time, or `None` if the send
    /// queue is full.
    pub(crate) fn enqueue(&mut self, now: Instant, bytes: usize) -> Option<Instant> {
        let Some(bytes_per_second) = self.access.bytes_per_second_out else {
            return Some(now);
        };
        let rate = u64::from(bytes_per_second.get());
        let now_ns = now.as_micros().saturating_mul(1_000);
        let wait_ns = self.empty_at_ns.saturating_sub(now_ns);
        let queued = u128::from(wait_ns) * u128::from(rate) / u128::from(SECOND_NS);
        if wait_ns > 0 && queued + bytes as u128 > self.access.queue_bytes_max as u128 {
            return None;
        }
        let transmit_ns = (bytes as u64).saturating_mul(SECOND_NS).div_ceil(rate);
        self.empty_at_ns = now_ns.saturating_add(wait_ns).saturating_add(transmit_ns);
        Some(now.max(Instant::from_micros(self.empty_at_ns.div_ceil(1_000))))
    }
}

const SECOND_NS: u64 = 1_000_000_000;
