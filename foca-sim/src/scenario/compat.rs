//! Deprecated names from earlier releases.

#[doc(hidden)]
#[deprecated(since = "0.1.6", note = "renamed to `EventLog`")]
pub use super::participant::EventLog as Diary;

#[doc(hidden)]
#[deprecated(since = "0.1.6", note = "renamed to `RuntimeLayer`")]
pub use super::runtime_member::RuntimeLayer as Around;

#[doc(hidden)]
#[deprecated(since = "0.1.6", note = "renamed to `RuntimeMember`")]
pub use super::runtime_member::RuntimeMember as Deployed;
