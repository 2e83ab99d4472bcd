//! Simulates mixed-version clusters, in which half of the members run a released version.
#![allow(
    clippy::duplicate_mod,
    reason = "members of both versions have the same source"
)]

mod current;
#[cfg(feature = "queries")]
mod election;
mod mixed;
#[cfg(feature = "quorum")]
mod quorum;
mod released;
mod scenarios;
mod upgrade;

use std::process::ExitCode;

use crate::mixed::Features;

fn main() -> ExitCode {
    let mut passed = scenarios::all_pass();
    passed &= upgrade::passes(Features::Metadata);
    if released::Host::HAS_METADATA {
        passed &= upgrade::passes(Features::MetadataAndSecret);
    }
    #[cfg(feature = "queries")]
    {
        passed &= election::passes();
    }
    #[cfg(feature = "quorum")]
    {
        passed &= quorum::passes();
    }
    ExitCode::from(u8::from(!passed))
}
