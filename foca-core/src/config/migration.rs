//! Configurations for a rolling migration from the published `foca` crate.

use crate::config::presets::{RECONCILIATION_PERIODS, scaled};
use crate::config::settings::{Accept, Config, Rules, Settings, Wire};

/// A step of the migration from the published `foca` crate, for [`Config::migration_step`].
///
/// Complete each step on every member before starting the next.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub enum MigrationStep {
    /// Step 1: interoperates with the published crate, and also accepts `Wire::Native`.
    AcceptBoth,
    /// Step 2: sends `Wire::Native`.
    SendNative,
    /// Step 3: applies `Rules::Native`.
    NativeRules,
    /// Step 4: rejects `Wire::Foca2`, and enables anti-entropy.
    Complete,
}

impl Config {
    /// Returns this configuration, adapted to a step of the migration from the published crate.
    ///
    /// `self` may be the configuration of any other step. The default `datagram_bytes_max` becomes
    /// that crate's 1,400; any other size is kept. Anti-entropy is off until the last step, which
    /// uses the interval of [`lan`](Self::lan), in probe periods, if `self` has none.
    #[must_use]
    pub fn migration_step(&self, step: MigrationStep) -> Self {
        let mut settings = self.foca2().0;
        settings.accept = Accept::Both;
        // Published members reject datagrams above their limit, so keep one that was carried over.
        if self.datagram_bytes_max != Settings::default().datagram_bytes_max {
            settings.datagram_bytes_max = self.datagram_bytes_max;
        }
        if step >= MigrationStep::SendNative {
            settings.wire = Wire::Native;
            #[cfg(feature = "extensions")]
            {
                settings.extensions = self.extensions;
            }
        }
        if step >= MigrationStep::NativeRules {
            settings.rules = Rules::Native;
        }
        if step == MigrationStep::Complete {
            let interval = scaled(self.probe_period.saturating_mul(RECONCILIATION_PERIODS));
            settings.accept = Accept::Own;
            settings.reconciliation = self.reconciliation.or(Some(interval));
        }
        Self(settings)
    }
}

#[cfg(test)]
mod tests {
    use super::MigrationStep::{AcceptBoth, Complete, NativeRules, SendNative};
    use super::*;

    const STEPS: [MigrationStep; 4] = [AcceptBoth, SendNative, NativeRules, Complete];

    #[test]
    fn steps_are_valid_and_independent_of_the_previous_one() {
        for preset in [Config::lan(), Config::wan(), Config::local()] {
            for step in STEPS {
                let config = preset.migration_step(step);
                assert_eq!(Config::new(config.clone().into()).as_ref(), Ok(&config));
                assert_eq!(preset.foca2().migration_step(step), config);
                for previous in STEPS {
                    assert_eq!(preset.migration_step(previous).migration_step(step), config);
                }
            }
            let expected = preset.with(|settings| settings.datagram_bytes_max = 1_400);
            assert_eq!(Ok(preset.migration_step(Complete)), expected);
        }
    }

    #[test]
    fn carried_over_datagram_size_is_kept() {
        for size in [1_000, 1_450] {
            let config = Config::lan().with(|settings| settings.datagram_bytes_max = size);
            let config = config.expect("valid");
            let sizes = STEPS.map(|step| config.migration_step(step).datagram_bytes_max);
            assert_eq!(sizes, [size; 4]);
        }
    }
}
