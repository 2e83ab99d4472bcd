//! All integration tests in one binary, so that each codec is compiled once.

mod allocation;
mod golden;
mod golden_bincode;
mod golden_postcard;
mod roundtrip;
mod sealed;
mod support;
