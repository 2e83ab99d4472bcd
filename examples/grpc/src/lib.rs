// SPDX-License-Identifier: CC0-1.0
//! A key-value service. foca finds the servers and assigns buckets of keys to them, and gRPC
//! carries the data.

pub mod client;
pub mod cluster;
pub mod proto;
pub mod server;

/// The result of an operation that is not a request.
pub type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;
