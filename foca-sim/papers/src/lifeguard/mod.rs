//! Lifeguard: Dadgar, Phillips, Currey, "Lifeguard: Local Health Awareness for More Accurate
//! Failure Detection", arXiv 1707.00788v2.

mod agent;
mod anomaly;
mod bootstrap;
mod closed_form;
mod configuration;
mod datagram;
pub(super) mod false_positives;
mod interval;
pub(super) mod latency;
mod relay;
mod send_queue;
mod tcp_message;
mod threshold;
pub(super) mod tuning;
