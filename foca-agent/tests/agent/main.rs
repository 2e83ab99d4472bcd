//! Tests of the agent as its users run it: real processes, real sockets on loopback, real signals.

#![cfg(unix)]

mod cluster;
mod command_line;
mod config;
mod control;
mod demonstration;
mod doc_examples;
mod file;
#[cfg(target_os = "linux")]
mod full_socket;
mod handlers;
mod hostile;
mod manifest;
#[cfg(target_os = "linux")]
mod names;
#[cfg(target_os = "linux")]
mod namespace;
mod parting;
mod process;
mod questions;
mod refusals;
#[cfg(target_os = "linux")]
mod refused;
mod roster;
#[cfg(target_os = "linux")]
mod routes;
mod secrets;
#[cfg(target_os = "linux")]
mod seed_aliases;
mod serf;
mod state_file;
#[cfg(target_os = "linux")]
mod systemd;
mod tags;
mod web;
