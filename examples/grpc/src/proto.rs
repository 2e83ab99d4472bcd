// SPDX-License-Identifier: CC0-1.0
//! The gRPC messages, and the service that `build.rs` generates.
#![allow(
    clippy::too_many_lines,
    missing_docs,
    unused_qualifications,
    reason = "partly generated"
)]

use std::collections::BTreeMap;

use prost::Message;

include!(concat!(env!("OUT_DIR"), "/kv.Kv.rs"));

pub type Empty = ();

/// Reads a key, or writes it if there is a value.
#[derive(Clone, Message)]
pub struct Command {
    #[prost(string, tag = "1")]
    pub key: String,
    #[prost(string, optional, tag = "2")]
    pub value: Option<String>,
    #[prost(bool, tag = "3")]
    pub is_forwarded: bool,
    /// The servers in the client's view.
    #[prost(string, repeated, tag = "4")]
    pub servers: Vec<String>,
}

/// The key's value after a command, and the identity of the bucket's primary.
#[derive(Clone, Message)]
pub struct Reply {
    #[prost(string, optional, tag = "1")]
    pub value: Option<String>,
    #[prost(string, tag = "2")]
    pub primary: String,
}

/// A copy of a bucket. Its version is the number of writes so far.
#[derive(Clone, Message)]
pub struct Bucket {
    #[prost(uint64, tag = "1")]
    pub version: u64,
    #[prost(btree_map = "string, string", tag = "2")]
    pub entries: BTreeMap<String, String>,
}

/// Asks a server to stop serving a bucket and to return its copy.
#[derive(Clone, Message)]
pub struct FetchRequest {
    #[prost(uint32, tag = "1")]
    pub bucket: u32,
    /// The servers in the sender's view.
    #[prost(string, repeated, tag = "2")]
    pub servers: Vec<String>,
    /// The identity of the sender, which takes itself for the bucket's owner.
    #[prost(string, tag = "3")]
    pub owner: String,
}

/// Asks a bucket's owner whether the sender may delete its copy.
#[derive(Clone, Message)]
pub struct ReleaseRequest {
    #[prost(uint32, tag = "1")]
    pub bucket: u32,
    #[prost(uint64, tag = "2")]
    pub version: u64,
}
