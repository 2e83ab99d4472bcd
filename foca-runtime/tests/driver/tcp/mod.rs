//! The TCP transport.

mod lost_flows;
mod streams;
