//! The built-in queries and events that agents send to each other.
//!
//! Their names start with `_`, which is reserved. The queries are `_status`, `_keys`, `_leading`,
//! `_standby` and `_lease`, and the events are `_forget` and `_forget_members`. Responses are JSON,
//! so that agents of different versions can read them.

pub(crate) mod dispatcher;
pub(crate) mod forget;
#[cfg(all(test, unix))]
mod golden;
