//! Messages and their wire encoding.

pub(crate) mod accuser;
pub(crate) mod address_token;
pub(crate) mod addressing;
pub(crate) mod anti_entropy;
pub(crate) mod encode;
pub(crate) mod encoded_address;
pub(crate) mod evidence;
pub(crate) mod join_handshake;
pub(crate) mod local_identity;
pub(crate) mod message;
pub(crate) mod native;
pub(crate) mod probe_timer;
pub(crate) mod round_trip;
