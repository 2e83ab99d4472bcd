#![doc = include_str!("../README.md")]
#![forbid(unsafe_code)]

mod config;
mod crypto;
mod driver;
mod election;
mod handle;
mod io;
mod join;
mod log_throttle;
mod macros;
mod metadata;
pub mod metrics;
mod node;
mod node_id;
mod notify;
mod peer;
#[cfg(all(debug_assertions, not(test)))]
mod precompile;
#[cfg(feature = "testing")]
pub mod testing;
pub mod text;
mod view;

pub use config::{EVENTS_MAX_DEFAULT, NodeConfig, SEED_PERIOD_DEFAULT};
pub use crypto::error::{PASSPHRASE_CHARS_MIN, SecretError};
pub use crypto::secret::{SECRET_FILE_BYTES_MAX, Secret};
pub use driver::event_queue::Events;
pub use driver::leave::LeaveError;
pub use driver::poll::{
    POLL_TIME_MAX, RECEIVE_ERRORS_MAX, RECEIVE_PAUSE, RECEIVES_PER_ROUND_MAX, SENDS_PER_ROUND_MAX,
};
pub use driver::start::start;
pub use driver::start_error::StartError;
pub use driver::stats::DriverStats;
pub use driver::watchdog::Liveness;
pub use driver::{Driver, ROUNDS_PER_POLL_MAX};
pub use foca_codec::{
    CheckedEnvelope, ClusterTag, KeyId, KeyUse, KeysError, Plaintext, PostcardCodec,
    SealedEnvelope, SealingKey,
};
pub use foca_core::{
    Accept, Accepted, AnnounceError, BroadcastError, Broadcasts, Check, Codec, Config, ConfigError,
    Damping, Decay, Detector, Envelope, Event, Identity, IdentityError, Instant, LocalHealth,
    Member, Metric, MissedNacks, NoBroadcasts, Pace, Periodic, Reading, Reject, Rejects, Rules,
    Scaled, Settings, State, Stats, Status, Timer, Unsent, Verdict, Wire,
};
pub use foca_meta::{
    ANSWER_BYTES_MAX, ASKED_MAX, AskError, EVENT_BYTES_MAX, EVENTS_MAX, EVENTS_UNTOLD_MAX,
    EventError, FlushError, MetaError, MetaSettings, MetaStats, QUESTION_BYTES_MAX,
    QUESTION_NAME_BYTES_MAX, QUESTION_TIME_MAX, QUESTIONS_MAX, QUESTIONS_PER_MEMBER_MAX, UserEvent,
    UserQuestion, VALUE_BYTES_MAX,
};
pub use handle::Handle;
pub use handle::leader::{Election, Leadership};
pub use handle::query::{Question, Questions};
pub use io::advertised_addr::{AdvertisedError, advertised};
pub use io::bind::bind_udp;
pub use io::clock::Clock;
pub use io::icmp::{despite_reports, hear_refusals, take_refusal};
pub use io::socket::{Io, poll_nonblocking};
pub use io::socket_error::{SocketError, SocketErrors};
pub use io::system_suspend::suspended;
pub use join::resolver::{ADDRS_PER_NAME_MAX, LOOKUPS_MAX};
pub use join::schedule::SEEDS_PER_ROUND_MAX;
pub use join::seed::{Seed, SeedError};
#[doc(hidden)]
pub use log_throttle::LogThrottle;
pub use log_throttle::NOTICE_INTERVAL;
pub use metadata::named_event::{AnyEvent, NamedEvent};
pub use metadata::user_events::{Received, UserEvents};
pub use node::Node;
pub use node::probe_failures::{SILENT_MAX, Silent};
pub use node_id::NodeId;
pub use peer::Peer;
pub use view::departed::{GONE_BYTES_MAX, GONE_MAX};
pub use view::member::{MemberView, Why};
pub use view::ring::Ring;
pub use view::roster::{ChangeKind, RosterChange};
pub use view::snapshot::{Change, View};
pub use view::subscription::{Ended, Update, Updates};
