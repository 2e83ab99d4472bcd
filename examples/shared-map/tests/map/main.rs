// SPDX-License-Identifier: CC0-1.0
//! Tests of the library in virtual time, and of the service as real processes.

mod bad_input;
mod bandwidth;
mod bulk;
mod cluster;
mod convergence;
mod entries;
mod formats;
mod host;
mod large_queries;
mod load;
#[cfg(target_os = "linux")]
mod namespaces;
mod on_smol;
mod restarts;
#[cfg(unix)]
mod service;
#[cfg(unix)]
mod snapshot_file;
mod warnings;
