//! Datagram counters of the network and of each machine.

/// Cumulative counters of a whole network.
///
/// Every datagram is accounted for: sent + duplicated + injected = delivered + lost + blocked +
/// congested + expired + overflowed + unreachable +
/// [`Network::in_flight`](crate::Network::in_flight).
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
#[non_exhaustive]
pub struct Stats {
    /// Number of simulation events handled: datagram arrivals and timer expiries.
    pub events: u64,
    /// Datagrams sent by all machines.
    pub datagrams_sent: u64,
    /// Payload bytes sent by all machines, excluding UDP and IP headers.
    pub bytes_sent: u64,
    /// Duplicate datagrams created by links.
    pub datagrams_duplicated: u64,
    /// Datagrams passed to [`Network::inject`](crate::Network::inject).
    pub datagrams_injected: u64,
    /// Datagrams delivered to a machine.
    pub datagrams_delivered: u64,
    /// Datagrams lost on a link, or on the sender's or receiver's access link.
    pub datagrams_lost: u64,
    /// Datagrams dropped by a network partition, including a one-way partition.
    pub datagrams_blocked: u64,
    /// Datagrams dropped because the sender's queue was full
    /// ([`Access::queue_bytes_max`](crate::Access::queue_bytes_max)).
    pub datagrams_congested: u64,
    /// Datagrams dropped because their TTL ([`Access::ttl`](crate::Access::ttl)) expired.
    pub datagrams_expired: u64,
    /// Datagrams dropped because the socket buffer of a paused, blocked or slow machine was full.
    pub datagrams_overflowed: u64,
    /// Datagrams dropped because there was no machine at their destination, or the machine was
    /// removed before reading them.
    pub datagrams_unreachable: u64,
}

/// Counters of one machine since it was inserted.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
#[non_exhaustive]
pub struct NodeStats {
    /// Datagrams sent by this machine.
    pub datagrams_sent: u64,
    /// Payload bytes sent by this machine, excluding UDP and IP headers.
    pub bytes_sent: u64,
    /// Datagrams delivered to this machine.
    pub datagrams_delivered: u64,
    /// Datagrams dropped because this machine's socket buffer was full while it was paused, blocked
    /// or slow.
    pub datagrams_overflowed: u64,
}
