//! Counters of the driver, beside those of the protocol.

use crate::SocketErrors;

foca_core::counters! {
    /// Counters of one driver since its start. They are never reset.
    #[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
    #[non_exhaustive]
    pub struct DriverStats {
        /// Datagrams that the socket delivered, junk included.
        pub datagrams_received: u64,
        /// Datagrams that the socket took.
        pub datagrams_sent: u64,
        /// Datagrams that had to wait for the socket.
        pub sends_blocked: u64,
        /// Errors on receiving that did not end the driver.
        pub receive_errors: SocketErrors,
        /// Errors on sending. None of them ends the driver, because destinations come from the
        /// network.
        pub send_errors: SocketErrors,
        /// Send errors of the local host, such as `ENOBUFS`, that were treated as packet loss because they had persisted
        /// for ten probe periods.
        pub send_errors_as_loss: u64,
        /// Datagrams that the host at their destination refused, as far as the system reports it.
        pub datagrams_refused: u64,
        /// How often receiving was suspended because of `RECEIVE_ERRORS_MAX` consecutive errors.
        pub receive_pauses: u64,
        /// How often the driver yielded to other tasks although there was more to do.
        pub yields: u64,
        /// How often this process stood still for so long that others may have declared this member down.
        pub stalls: u64,
        /// For how many seconds it stood still then, all times together.
        pub stalled_seconds: u64,
        /// Names of seeds that waited because `LOOKUPS_MAX` others were being looked up. One that still waits counts again
        /// at each attempt.
        pub lookups_delayed: u64,
        /// Addresses of names ignored beyond `ADDRS_PER_NAME_MAX`.
        pub seed_addrs_ignored: u64,
        /// Sealed datagrams that were forgotten because more than 8,192 came within three minutes. The latest of them
        /// could be played back.
        pub sealed_forgotten: u64,
        /// Events lost because the queue was full, as in programs that only watch.
        pub events_lost: u64,
        /// Members that went and were forgotten before the time of `keep_gone`, because they were more than `GONE_MAX`
        /// or had more metadata than `GONE_BYTES_MAX`.
        pub gone_dropped: u64,
        /// Members that were silent and are not in `Handle::silent` any more, because more than `SILENT_MAX` were.
        pub silent_forgotten: u64,
        /// Metadata and events of members that had another type than the application asked for.
        pub undecodable: u64,
        /// Changes of members that were forgotten because more than 1,024 came within seconds, as they do when this member
        /// joins a larger cluster or makes its first view of one. An election may have no leader for two seconds more, and
        /// a member that another one replaced may stay in `View::gone`.
        pub changes_forgotten: u64,
        /// Times that this member became ready although some metadata was missing, because none had arrived for five seconds.
        pub metadata_timeouts: u64,
        /// Members that were taken to have no metadata, because none had arrived after 15 seconds.
        pub pending_timeouts: u64,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Reading, SocketError};

    #[test]
    fn all_counters_are_listed() {
        let mut stats = DriverStats {
            yields: 5,
            ..DriverStats::default()
        };
        stats.send_errors.count(SocketError::Refused);
        let value = |name, kind| {
            let mut metrics = stats.iter();
            metrics
                .find(|it| it.name == name && it.kind == kind)
                .map(|it| it.value)
        };
        assert_eq!(value("yields", None), Some(Reading::Count(5)));
        let refused = Some("refused");
        assert_eq!(value("send_errors", refused), Some(Reading::Count(1)));
        assert_eq!(value("receive_errors", refused), Some(Reading::Count(0)));
    }
}
