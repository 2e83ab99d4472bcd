//! The `fast` value of `--profile`.
//!
//! [`Profile`] is public and exhaustive, so it cannot gain a variant. The full command line
//! therefore accepts one more name for the option, and reads that name separately.

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser as _};
use clap::{Arg, ValueEnum as _};

use crate::Profile;
use crate::cli::effective_settings::Settings;

const PROFILE: &str = "profile";
const FAST: &str = "fast";

/// Lets `--profile` accept `fast`, for which it yields the default [`Profile`].
pub(crate) fn accept_fast(option: Arg) -> Arg {
    if option.get_id() != PROFILE {
        return option;
    }
    let fast =
        PossibleValue::new(FAST).help("One data centre, quick failover: ten probes per second");
    let names = option.get_possible_values().into_iter().chain([fast]);
    let parse = |name: String| Profile::from_str(&name, false).unwrap_or_default();
    option.value_parser(PossibleValuesParser::new(names).map(parse))
}

/// Returns whether `--profile` is `fast`.
pub(crate) fn is_fast(settings: &Settings) -> bool {
    settings.value(PROFILE) == Some(FAST)
}
