//! What members tell, send and ask each other.

pub(crate) mod codec;
pub(crate) mod named_event;
pub(crate) mod tags;
pub(crate) mod user_events;
pub(crate) mod value;
