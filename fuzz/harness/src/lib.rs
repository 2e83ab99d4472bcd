//! Implementations of the fuzz targets in `fuzz/fuzz_targets/`.
//!
//! They live in a library so that `tests/corpus.rs` can replay the corpus without libFuzzer.

#![forbid(unsafe_code)]

mod decoders;
mod extension;
mod identities;
mod input;
mod packet;
mod schedule;
mod subject;

use foca_core::Stats;

/// A fuzz target: its name, which is also its corpus directory, and its entry point.
pub type Target = (&'static str, fn(&[u8]));

/// All fuzz targets.
pub const TARGETS: &[Target] = &[
    ("identity", decoders::identity),
    ("foca2_header", decoders::foca2_header),
    ("foca2_member", decoders::foca2_member),
    ("envelope", decoders::envelope),
    ("sealed", decoders::sealed),
    ("extension", extension::extension),
    ("patch", extension::patch),
    ("native_datagram", subject::native_datagram),
    ("foca2_datagram", subject::foca2_datagram),
    ("schedule", schedule::schedule),
];

/// Runs the fuzz target `name` on `input`.
///
/// # Panics
///
/// Panics if an invariant is violated or the target does not exist.
pub fn drive(name: &str, input: &[u8]) {
    let target = TARGETS.iter().find(|(known, _)| *known == name);
    let (_, target) = target.unwrap_or_else(|| panic!("unknown fuzz target {name}"));
    target(input);
}

/// Runs the `schedule` target on `input` and returns each node's counters, which show what the
/// input covers.
///
/// # Panics
///
/// Panics if an invariant is violated.
#[must_use]
pub fn schedule_stats(input: &[u8]) -> Vec<Stats> {
    schedule::run(input)
}
