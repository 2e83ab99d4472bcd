//! End-to-end tests of the agent binary, with real processes, loopback sockets and signals.

#![cfg(unix)]

mod alone;
mod cluster;
mod commands;
mod config;
mod deployment;
mod files;
mod handlers;
mod monitoring;
mod network;
mod process;
mod secrets;
mod support;
mod tags;
