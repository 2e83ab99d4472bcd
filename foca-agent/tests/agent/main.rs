//! End-to-end tests of the agent binary, with real processes, loopback sockets and signals.

#![cfg(unix)]

#[cfg(target_os = "linux")]
mod addresses;
mod cluster;
mod command_line;
mod config;
mod control;
mod demo;
#[cfg(target_os = "linux")]
mod dns;
mod doc_examples;
mod embedded;
mod faults;
#[cfg(target_os = "linux")]
mod full_socket;
mod generated;
mod handlers;
mod harness;
mod http;
#[cfg(target_os = "linux")]
mod icmp;
mod invalid_options;
mod kubernetes;
mod lead;
mod member_file;
#[cfg(target_os = "linux")]
mod namespace;
mod operating;
#[cfg(target_os = "linux")]
mod pause;
mod query;
mod query_results;
mod roster;
#[cfg(target_os = "linux")]
mod routing;
mod secrets;
#[cfg(target_os = "linux")]
mod seed_aliases;
mod serf;
#[cfg(target_os = "linux")]
mod serf_manual;
mod shutdown;
mod sidecar;
#[cfg(target_os = "linux")]
mod socket_directory;
#[cfg(target_os = "linux")]
mod srv;
#[cfg(target_os = "linux")]
mod stalled_log;
mod state_file;
#[cfg(target_os = "linux")]
mod systemd;
mod tags;
#[cfg(target_os = "linux")]
mod task_limit;
mod tcp;
mod untrusted_input;
mod wait;
