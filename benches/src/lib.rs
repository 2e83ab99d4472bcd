#![doc = include_str!("../README.md")]

mod bench_node;
#[cfg(feature = "peers")]
mod chitchat;
mod identity;
mod implementation;
#[cfg(feature = "peers")]
mod kinship;
mod metadata;
mod ours;
mod published;
pub mod report;
pub mod stack;
pub mod workload;

pub use implementation::Implementation;
