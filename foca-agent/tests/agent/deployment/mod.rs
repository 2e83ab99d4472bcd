//! The documented ways to deploy an agent.

#[cfg(target_os = "linux")]
mod compose;
#[cfg(target_os = "linux")]
mod container;
mod kubernetes;
mod sidecar;
#[cfg(target_os = "linux")]
pub(crate) mod systemd;
