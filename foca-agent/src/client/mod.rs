//! Commands that ask a running agent through its control socket.

mod about;
mod agent;
mod answers;
mod gaps;
mod info;
mod log;
mod members;
mod options;
mod output;
mod ping;
mod query;
mod tags;
mod tell;
mod text;
mod wait;
mod words;

pub(crate) use info::info;
pub(crate) use log::log;
pub(crate) use members::members;
pub(crate) use options::{
    EventOptions, ForgetOptions, InfoOptions, LogOptions, MembersOptions, PingOptions,
    QueryOptions, TagsOptions, WaitOptions,
};
pub(crate) use ping::ping;
pub(crate) use query::query;
pub(crate) use tags::tags;
pub(crate) use tell::{event, forget};
pub(crate) use wait::wait;
