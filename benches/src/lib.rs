#![doc = include_str!("../README.md")]

#[cfg(feature = "peers")]
mod chitchat;
mod identity;
#[cfg(feature = "peers")]
mod kinship;
mod implementation;
mod metadata;
mod ours;
mod bench_node;
mod published;
pub mod report;
pub mod workload;

pub use implementation::Make;
