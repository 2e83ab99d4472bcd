//! Simulates mixed-version clusters, in which half of the members run a released version.
#![allow(
    clippy::duplicate_mod,
    reason = "members of both versions have the same source"
)]

mod current;
#[cfg(feature = "queries")]
mod election;
mod features;
mod mixed;
mod outcomes;
#[cfg(feature = "quorum")]
mod quorum;
mod released;
mod scenarios;
mod short_challenge;
mod upgrade;

use std::process::ExitCode;

use crate::features::Features;

fn main() -> ExitCode {
    let mut passed = scenarios::all_pass();
    passed &= short_challenge::passes();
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
        passed &= quorum::passes(Features::Metadata);
    }
    #[cfg(feature = "fast")]
    {
        passed &= upgrade::passes(Features::Fast);
        passed &= upgrade::bursts_pass();
        passed &= upgrade::history_passes();
        passed &= quorum::passes(Features::Fast);
    }
    ExitCode::from(u8::from(!passed))
}
