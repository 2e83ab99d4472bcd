// SPDX-License-Identifier: CC0-1.0
//! Tests of the library in virtual time, and of the service as real processes.

mod bad_input;
mod bandwidth;
mod cluster;
mod convergence;
mod entries;
mod host;
mod large_queries;
mod on_smol;
mod restarts;
#[cfg(unix)]
mod service;
mod warnings;
