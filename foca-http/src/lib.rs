#![doc = include_str!("../README.md")]
#![forbid(unsafe_code)]

mod board;
mod body;
mod events;
mod filter;
mod health;
mod history;
mod hosts;
mod info;
mod json;
mod members;
mod metrics;
mod note;
mod page;
mod problem;
mod process;
mod query;
mod recorder;
mod refused;
#[cfg(feature = "server")]
mod server;
mod targets;

pub use board::Board;
pub use body::{Body, json};
pub use filter::{Filter, FilterError};
pub use json::to_json;
pub use members::member_list;
pub use problem::Problem;
pub use refused::{Refused, Why};
#[cfg(feature = "server")]
pub use server::{Bounds, HEAD_BYTES_MAX, Listener, serve};
