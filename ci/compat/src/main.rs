//! Runs clusters in which half of the members are of a released version, and checks them against fixed limits.
#![allow(
    clippy::duplicate_mod,
    reason = "members of both versions have the same source"
)]

mod current;
#[cfg(feature = "queries")]
mod election;
mod mixed;
mod released;
mod scenarios;
mod upgrade;

use std::process::ExitCode;

use crate::mixed::Uses;

fn main() -> ExitCode {
    let mut all_hold = scenarios::hold();
    all_hold &= upgrade::holds(Uses::Metadata);
    if released::Host::HAS_METADATA {
        all_hold &= upgrade::holds(Uses::MetadataAndSecret);
    }
    #[cfg(feature = "queries")]
    {
        all_hold &= election::holds();
    }
    ExitCode::from(u8::from(!all_hold))
}
