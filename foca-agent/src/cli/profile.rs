//! The `fast` value of `--profile`.
//!
//! [`Profile`] is public and exhaustive, so it cannot gain a variant. The full command line
//! therefore accepts one more name for the option, and reads that name separately.

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser as _};
use clap::{Arg, ArgMatches, Args, Command, Error, FromArgMatches, ValueEnum as _};

use crate::Profile;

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

/// Whether `--profile` is `fast`. It declares no option of its own.
#[derive(Clone, Debug)]
pub(crate) struct IsFast(pub(crate) bool);

impl FromArgMatches for IsFast {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, Error> {
        let mut names = matches.get_raw(PROFILE).into_iter().flatten();
        Ok(Self(names.any(|name| name == FAST)))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl Args for IsFast {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}
