//! The documented ways to deploy an agent.

mod kubernetes;
mod sidecar;
#[cfg(target_os = "linux")]
mod systemd;
