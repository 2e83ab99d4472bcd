// SPDX-License-Identifier: CC0-1.0
//! A sharded key-value service. foca finds the servers and assigns the shards, and gRPC carries
//! the data.

pub mod client;
pub mod cluster;
pub mod proto;
pub mod server;

/// The result of an operation that is not a request.
pub type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;
