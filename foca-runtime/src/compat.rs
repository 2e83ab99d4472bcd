//! Deprecated names and paths of earlier versions.
//!
//! rustc ignores `#[deprecated]` on `pub use`, so the re-exports never warn. Type aliases would, but
//! cannot name traits, or import variants and constructors.

use std::net::{SocketAddr, UdpSocket};
use std::time::Duration;

use crate::join::readiness::list_seeds;
use crate::{
    Addressable, Event, Handle, Identity, NodeConfig, ProbeFailures, Queries, Query, QueryError,
    io, limits, metadata,
};

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "moved to the `crypto` module")]
pub use crate::crypto::{
    CheckedEnvelope, ClusterTag, Envelope, KeyId, KeyUse, Plaintext, SealedEnvelope, SealingKey,
};

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "moved to the `error` module")]
pub use crate::error::{
    AdvertisedError, AnnounceError, BroadcastError, ConfigError, EventError, FlushError,
    IdentityError, KeysError, LeaveError, MetaError, SecretError, SeedError, StartError,
};

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "moved to the `io` module")]
pub use crate::io::{
    Clock, Instant, Io, SocketError, SocketErrors, advertised, bind_udp, poll_nonblocking,
    suspended,
};

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "moved to the `limits` module")]
pub use crate::limits::{
    ADDRS_PER_NAME_MAX, EVENT_BYTES_MAX, EVENTS_MAX, EVENTS_MAX_DEFAULT, GONE_BYTES_MAX, GONE_MAX,
    LOOKUPS_MAX, PASSPHRASE_CHARS_MIN, POLL_TIME_MAX, RECEIVE_ERRORS_MAX, RECEIVE_PAUSE,
    RECEIVES_PER_ROUND_MAX, ROUNDS_PER_POLL_MAX, SECRET_FILE_BYTES_MAX, SEED_PERIOD_DEFAULT,
    SEEDS_PER_ROUND_MAX, SENDS_PER_ROUND_MAX, VALUE_BYTES_MAX,
};

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "moved to the `metadata` module")]
pub use crate::metadata::{AnyEvent, MetaSettings, NamedEvent, Received, UserEvent, UserEvents};

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "moved to the `metrics` module")]
pub use crate::metrics::{DriverStats, MetaStats, Metric, Reading, Rejects, Stats};

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "moved to the `protocol` module")]
pub use crate::protocol::{
    Accept, Accepted, Broadcasts, Check, Codec, Damping, Decay, Detector, LocalHealth, Member,
    MissedNacks, NoBroadcasts, Node, Pace, Periodic, Reject, Rules, Scaled, Settings, Timer,
    Unsent, Verdict, Wire,
};

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `GoneReason`")]
pub use crate::GoneReason as Why;

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `QueryError`")]
pub use crate::QueryError as AskError;

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `Query`")]
pub use crate::Query as Question;

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `Queries`")]
pub use crate::Queries as Questions;

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `ProbeFailures`")]
pub type Silent<I> = ProbeFailures<I>;

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `metadata::UserQuery`")]
pub type UserQuestion<I> = metadata::UserQuery<I>;

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `limits::PROBE_FAILURES_MAX`")]
pub const SILENT_MAX: usize = limits::PROBE_FAILURES_MAX;

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `limits::LOG_INTERVAL`")]
pub const NOTICE_INTERVAL: Duration = limits::LOG_INTERVAL;

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `limits::QUERY_BYTES_MAX`")]
pub const QUESTION_BYTES_MAX: usize = limits::QUERY_BYTES_MAX;

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `limits::QUERY_NAME_BYTES_MAX`")]
pub const QUESTION_NAME_BYTES_MAX: usize = limits::QUERY_NAME_BYTES_MAX;

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `limits::QUERY_TIME_MAX`")]
pub const QUESTION_TIME_MAX: Duration = limits::QUERY_TIME_MAX;

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `limits::RESPONSE_BYTES_MAX`")]
pub const ANSWER_BYTES_MAX: usize = limits::RESPONSE_BYTES_MAX;

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `limits::OUTGOING_QUERIES_MAX`")]
pub const ASKED_MAX: usize = limits::OUTGOING_QUERIES_MAX;

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `limits::INCOMING_QUERIES_MAX`")]
pub const QUESTIONS_MAX: usize = limits::INCOMING_QUERIES_MAX;

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `limits::QUERIES_PER_MEMBER_MAX`")]
pub const QUESTIONS_PER_MEMBER_MAX: usize = limits::QUERIES_PER_MEMBER_MAX;

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `limits::EVENTS_PENDING_MAX`")]
pub const EVENTS_UNTOLD_MAX: usize = limits::EVENTS_PENDING_MAX;

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `io::enable_icmp_errors`")]
pub fn hear_refusals(socket: &UdpSocket) {
    io::enable_icmp_errors(socket);
}

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `io::retry_on_icmp_error`")]
pub fn despite_reports<T>(operation: impl FnMut() -> std::io::Result<T>) -> std::io::Result<T> {
    io::retry_on_icmp_error(operation)
}

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `io::recv_icmp_error`")]
#[must_use]
pub fn take_refusal(socket: &UdpSocket, quoted: &mut [u8]) -> Option<(usize, SocketAddr)> {
    io::recv_icmp_error(socket, quoted)
}

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Handle<I, C, B> {
    #[doc(hidden)]
    #[deprecated(since = "0.1.2", note = "use `leave_gracefully`")]
    pub async fn shut_down(&self, timeout: Duration) -> bool {
        let _ = self.leave_gracefully(timeout).await;
        self.members_count() == 0 || self.leave_recipients() > 0
    }

    #[doc(hidden)]
    #[deprecated(since = "0.1.2", note = "use `watch`, or `events().next()`")]
    pub async fn next_event(&self) -> Option<Event<I>> {
        self.events().next().await
    }

    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "use `query`")]
    pub async fn ask(
        &self,
        member: &I,
        name: &str,
        payload: &[u8],
        within: Duration,
    ) -> Result<Vec<u8>, QueryError> {
        self.query(member, name, payload, within).await
    }

    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "use `queries`")]
    #[must_use]
    pub fn questions(&self) -> Queries<I, C, B> {
        self.queries()
    }

    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "use `probe_failures`")]
    #[must_use]
    pub fn silent(&self) -> Vec<ProbeFailures<I>> {
        self.probe_failures()
    }

    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "use `leave_recipients`")]
    #[must_use]
    pub fn told_goodbye(&self) -> usize {
        self.leave_recipients()
    }

    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "use `readiness`")]
    #[must_use]
    pub fn not_ready(&self) -> Option<String> {
        let readiness = self.readiness();
        (!readiness.is_ready()).then(|| readiness.to_string())
    }

    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "use `unreachable_seeds`")]
    #[must_use]
    pub fn unanswered(&self) -> Option<String> {
        let state = self.shared().lock();
        let progress = state.engine.node.join_progress();
        (!progress.unreachable_seeds().is_empty()).then(|| list_seeds(progress.seeds()))
    }
}

impl<I: Identity, C: Codec<I>, B: Broadcasts<I>> NodeConfig<I, C, B> {
    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "use `join_timeout`")]
    pub fn patience(self, patience: Duration) -> Self {
        self.join_timeout(patience)
    }

    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "use `retain_departed`")]
    pub fn keep_gone(self, time: Duration) -> Self {
        self.retain_departed(time)
    }
}

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Node<I, C, B> {
    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "use `query`")]
    pub fn ask(
        &mut self,
        now: Instant,
        member: &I,
        question: (&str, &[u8]),
        within: Duration,
    ) -> Result<u32, QueryError> {
        self.query(now, member, question, within)
    }

    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "use `cancel_query`")]
    pub fn forget_question(&mut self, number: u32) {
        self.cancel_query(number);
    }

    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "use `poll_response`")]
    #[must_use]
    pub fn poll_answer(&mut self) -> Option<(u32, Result<Vec<u8>, QueryError>)> {
        self.poll_response()
    }

    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "use `poll_query`")]
    #[must_use]
    pub fn poll_question(&mut self) -> Option<metadata::UserQuery<I>> {
        self.poll_query()
    }

    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "use `respond`")]
    pub fn answer(
        &mut self,
        question: &metadata::UserQuery<I>,
        code: u8,
        bytes: &[u8],
    ) -> Result<(), QueryError> {
        self.respond(question, code, bytes)
    }
}

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Query<I, C, B> {
    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "use `respond`")]
    pub fn answer(self, bytes: impl AsRef<[u8]>) -> Result<(), QueryError> {
        self.respond(bytes)
    }
}

impl SocketError {
    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "use `is_local`")]
    #[must_use]
    pub const fn is_our_own(self) -> bool {
        self.is_local()
    }
}

#[cfg(test)]
#[expect(deprecated, reason = "tests the deprecated names")]
mod tests {
    use super::*;
    use crate::Readiness;
    use crate::driver::shared::Shared;
    use crate::{NodeId, PostcardCodec};

    #[expect(unused_imports, reason = "the old paths only have to resolve")]
    mod old_paths {
        use crate::{
            ADDRS_PER_NAME_MAX, ANSWER_BYTES_MAX, ASKED_MAX, Accept, Accepted, AdvertisedError,
            AnnounceError, AnyEvent, AskError, BroadcastError, Broadcasts, Check, CheckedEnvelope,
            Clock, ClusterTag, Codec, ConfigError, Damping, Decay, Detector, DriverStats,
            EVENT_BYTES_MAX, EVENTS_MAX, EVENTS_MAX_DEFAULT, EVENTS_UNTOLD_MAX, Envelope,
            EventError, FlushError, GONE_BYTES_MAX, GONE_MAX, IdentityError, Instant, Io, KeyId,
            KeyUse, KeysError, LOOKUPS_MAX, LeaveError, LocalHealth, Member, MetaError,
            MetaSettings, MetaStats, Metric, MissedNacks, NOTICE_INTERVAL, NamedEvent,
            NoBroadcasts, Node, PASSPHRASE_CHARS_MIN, POLL_TIME_MAX, Pace, Periodic, Plaintext,
            QUESTION_BYTES_MAX, QUESTION_NAME_BYTES_MAX, QUESTION_TIME_MAX, QUESTIONS_MAX,
            QUESTIONS_PER_MEMBER_MAX, Question, Questions, RECEIVE_ERRORS_MAX, RECEIVE_PAUSE,
            RECEIVES_PER_ROUND_MAX, ROUNDS_PER_POLL_MAX, Reading, Received, Reject, Rejects, Rules,
            SECRET_FILE_BYTES_MAX, SEED_PERIOD_DEFAULT, SEEDS_PER_ROUND_MAX, SENDS_PER_ROUND_MAX,
            SILENT_MAX, Scaled, SealedEnvelope, SealingKey, SecretError, SeedError, Settings,
            Silent, SocketError, SocketErrors, StartError, Stats, Timer, Unsent, UserEvent,
            UserEvents, UserQuestion, VALUE_BYTES_MAX, Verdict, Why, Wire, advertised, bind_udp,
            despite_reports, hear_refusals, poll_nonblocking, suspended, take_refusal,
        };
    }

    fn id(port: u16) -> NodeId {
        NodeId::new(([127, 0, 0, 1], port).into(), 1)
    }

    fn config() -> NodeConfig<NodeId, PostcardCodec> {
        NodeConfig::new(id(7000), PostcardCodec)
    }

    /// Returns the handle of a node without a driver, which sends nothing.
    fn handle(config: NodeConfig<NodeId, PostcardCodec>) -> Handle {
        let node = Node::new(config, Instant::ZERO).expect("a valid configuration");
        Handle::new(Shared::new(
            crate::engine::Engine::new(node, Default::default()),
            8,
            None,
            None,
        ))
    }

    #[test]
    fn old_methods_describe_unreachable_seeds() {
        let node = handle(config().seeds([id(7001).socket_addr()]));
        let seeds = vec!["127.0.0.1:7001".to_owned()];
        assert_eq!(node.unreachable_seeds(), seeds);
        assert_eq!(node.readiness(), Readiness::AwaitingPeer { seeds });
        assert_eq!(node.unanswered().unwrap(), "127.0.0.1:7001");
        assert_eq!(
            node.not_ready().unwrap(),
            "no answer yet from 127.0.0.1:7001"
        );
        node.stop();
        assert_eq!(node.readiness(), Readiness::Stopped);
    }

    #[test]
    fn saved_members_stand_in_for_seeds() {
        let node = handle(config().saved([Member::alive(id(7002))]));
        assert_eq!(node.unreachable_seeds(), ["127.0.0.1:7002"]);
        assert_eq!(node.unanswered().unwrap(), "the saved members");
    }

    #[test]
    fn first_member_is_ready_under_both_names() {
        let node = handle(config());
        assert_eq!(node.readiness().to_string(), "ready");
        assert!(node.unreachable_seeds().is_empty());
        assert_eq!((node.not_ready(), node.unanswered()), (None, None));
    }

    #[test]
    fn old_builder_methods_set_the_same_values() {
        let time = Duration::from_secs(3);
        let common = config().patience(time).keep_gone(2 * time).common;
        assert_eq!(common.join_timeout, time);
        assert_eq!(
            [common.retention.failed, common.retention.left],
            [2 * time; 2]
        );
    }
}
