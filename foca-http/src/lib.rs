#![doc = include_str!("../README.md")]
#![forbid(unsafe_code)]

mod body;
mod error;
mod filter;
mod history;
mod host_check;
mod json;
mod params;
mod process_stats;
mod rejections;
mod routes;
#[cfg(feature = "server")]
mod server;
mod service;

pub use body::{Body, json};
pub use error::Problem;
pub use filter::{Filter, FilterError};
pub use json::to_json;
pub use rejections::{Refused, Why};
pub use routes::members::member_list;
#[cfg(feature = "server")]
pub use server::{Bounds, HEAD_BYTES_MAX, Listener, serve};
pub use service::Board;
