#![doc = include_str!("../README.md")]

mod bench_node;
#[cfg(feature = "peers")]
mod chitchat_adapter;
mod foca2_adapter;
mod identity;
mod implementation;
#[cfg(feature = "peers")]
mod kinship_adapter;
mod metadata;
mod ours;
pub mod report;
pub mod stack;
mod tag_changes;
pub mod workload;

pub use implementation::Implementation;
