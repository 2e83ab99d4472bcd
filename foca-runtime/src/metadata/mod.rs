//! Types for member metadata, user events and queries.
//!
//! Start with [`Handle::set_meta`](crate::Handle::set_meta),
//! [`Handle::send_event`](crate::Handle::send_event) and [`Handle::query`](crate::Handle::query).

pub(crate) mod codec;
pub(crate) mod named_event;
pub(crate) mod tag_scan;
pub(crate) mod tags;
pub(crate) mod user_events;
pub(crate) mod value;

pub use foca_meta::{MetaSettings, UserEvent, UserQuery};

pub use crate::metadata::named_event::{AnyEvent, NamedEvent};
pub use crate::metadata::user_events::{Received, UserEvents};
