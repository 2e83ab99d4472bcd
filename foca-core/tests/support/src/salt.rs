//! Other random seeds for all nodes and networks, selected by `FOCA_SALT`.

use std::sync::OnceLock;
use std::{env, panic};

/// Mixes `FOCA_SALT` into a seed. Returns the seed unchanged if the variable is unset or 0.
///
/// # Panics
///
/// Panics if the variable is not a `u32`.
pub fn salted(seed: u64) -> u64 {
    // Tests number their seeds in the low bits, so no two salts share a seed.
    seed ^ (u64::from(salt()) << 32)
}

/// Returns the salt. The first call allocates, and makes all later panics print the salt.
pub(crate) fn salt() -> u32 {
    static SALT: OnceLock<u32> = OnceLock::new();
    *SALT.get_or_init(|| {
        let Some(value) = env::var_os("FOCA_SALT") else {
            return 0;
        };
        let Ok(salt) = value.to_string_lossy().parse() else {
            panic!(
                "FOCA_SALT must be a number from 0 to {}, not {value:?}",
                u32::MAX
            );
        };

        let report = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            report(info);
            eprintln!("note: run with `FOCA_SALT={salt}` to repeat this failure");
        }));
        salt
    })
}
