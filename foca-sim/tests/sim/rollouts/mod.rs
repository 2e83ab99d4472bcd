//! Rollouts of the guide's service on a healthy network, with real drivers in virtual time.
#![cfg(feature = "runtime")]

mod cluster;
mod devices;
mod guide;
#[path = "../../../src/check/runtime/lamport.rs"]
mod lamport;
mod log;
mod plans;
mod seed_restart;
