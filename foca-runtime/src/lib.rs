#![doc = include_str!("../README.md")]
#![forbid(unsafe_code)]

#[cfg(all(debug_assertions, not(test)))]
mod compiled;
mod config;
mod driver;
mod election;
mod error;
mod events;
mod handle;
mod join;
mod leave;
mod liveness;
mod meta;
mod node;
mod node_id;
mod notice;
mod outage;
mod peer;
mod prometheus;
mod run;
mod secrets;
mod silent;
mod socket;
#[cfg(feature = "testing")]
pub mod testing;
pub mod text;
mod views;
mod watched;

pub use config::{EVENTS_MAX_DEFAULT, NodeConfig, SEED_PERIOD_DEFAULT};
pub use driver::{Driver, ROUNDS_PER_POLL_MAX};
pub use election::api::{Election, Leadership};
pub use events::Events;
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
pub use join::advertised::{AdvertisedError, advertised};
pub use join::lookup::{ADDRS_PER_NAME_MAX, LOOKUPS_MAX};
pub use join::seed::{Seed, SeedError};
pub use join::seeds::SEEDS_PER_ROUND_MAX;
pub use leave::LeaveError;
pub use meta::named_event::{AnyEvent, NamedEvent};
pub use meta::questions::{Question, Questions};
pub use meta::user_events::{Received, UserEvents};
pub use node::Node;
pub use node_id::NodeId;
pub use notice::NOTICE_INTERVAL;
pub use peer::Peer;
pub use run::rounds::{
    POLL_TIME_MAX, RECEIVE_ERRORS_MAX, RECEIVE_PAUSE, RECEIVES_PER_ROUND_MAX, SENDS_PER_ROUND_MAX,
};
pub use run::start::{StartError, start};
pub use run::stats::DriverStats;
pub use run::watchdog::Liveness;
pub use secrets::secret::{PASSPHRASE_CHARS_MIN, SECRET_FILE_BYTES_MAX, Secret, SecretError};
pub use silent::{SILENT_MAX, Silent};
pub use socket::bind::bind_udp;
pub use socket::clock::Clock;
pub use socket::io::{Io, poll_nonblocking};
pub use socket::refusals::{despite_reports, hear_refusals, take_refusal};
pub use socket::socket_error::{SocketError, SocketErrors};
pub use socket::suspension::suspended;
pub use views::gone::{GONE_BYTES_MAX, GONE_MAX};
pub use views::member::MemberView;
pub use views::ring::Ring;
pub use views::roster::{ChangeKind, RosterChange};
pub use views::updates::{Ended, Update, Updates};
pub use views::view::{Change, View, Why};
