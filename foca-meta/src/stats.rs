//! Counters.

foca_core::counters! {
    /// Counters since the start, which are never reset.
    #[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
    #[non_exhaustive]
    pub struct MetaStats {
        /// Datagrams sent.
        pub datagrams_sent: u64,
        /// Bytes of the datagrams sent, without headers of lower layers.
        pub bytes_sent: u64,
        /// Datagrams that could not be read. Nothing in them was used.
        pub datagrams_malformed: u64,
        /// Versions of metadata learnt from other members.
        pub values_learnt: u64,
        /// Metadata refused because `values_bytes_max` was reached.
        pub values_refused: u64,
        /// Versions of this node's own metadata that were replaced before it was their turn to spread.
        pub changes_coalesced: u64,
        /// Comparisons started by this node.
        pub comparisons: u64,
        /// Requests for metadata or events that were repeated because nothing came.
        pub pulls_repeated: u64,
        /// Requests for metadata or events given up after the last attempt, or not sent because 16,384 others waited.
        pub pulls_dropped: u64,
        /// Answers not sent because of `answers_bytes_per_second` or `bytes_per_second_max`, because 65,536 others waited,
        /// or because the asking member has not proved its address.
        pub answers_limited: u64,
        /// Events learnt, those of this node included.
        pub events_learnt: u64,
        /// Events that arrived when 512 later ones were known, or that 512 later ones replaced before the application took
        /// them.
        pub events_missed: u64,
        /// Events delivered after later ones, because they took longer than `events_wait`.
        pub events_late: u64,
        /// Questions to other members that were sent again because no answer came.
        pub questions_repeated: u64,
        /// Questions of other members not heard because 4,096 were remembered, or because 32 of that member had no answer.
        pub questions_refused: u64,
        /// Queries dropped as late duplicates, or because they were overtaken by too many later ones of their sender.
        pub queries_stale: u64,
        /// Records of past queries evicted because more than 16,384 addresses, or more than 8 processes at one address,
        /// sent queries.
        pub query_windows_evicted: u64,
        /// Times that the path to a peer was found to drop full-size datagrams. Each limits metadata to datagrams of 1,024
        /// bytes for ten minutes.
        pub mtu_black_holes: u64,
    }
}
