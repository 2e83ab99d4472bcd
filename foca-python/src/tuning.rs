//! The arguments of `join` that adjust the protocol settings of a profile.

use std::fmt::Display;
use std::ops::RangeInclusive;
use std::time::Duration;

use foca_runtime_tokio::Config;
use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;

use crate::arguments::{self, Options};

/// Returns the protocol configuration of the chosen profile, adjusted by the `pause_tolerance`,
/// `probe_interval` and `datagram_size` arguments. These have the same valid ranges as the agent's
/// options.
pub(crate) fn config(options: &Options) -> PyResult<Config> {
    let profile = arguments::profile(&options.profile)?;
    let tolerance = match options.pause_tolerance {
        Some(time) => {
            Duration::from_secs_f64(within("pause_tolerance", time, 0.0..=3_600.0, "seconds")?)
        }
        None => profile.pause_tolerance,
    };
    let period = match options.probe_interval {
        Some(time) => {
            Duration::from_secs_f64(within("probe_interval", time, 0.1..=60.0, "seconds")?)
        }
        None => profile.probe_period,
    };
    let bytes = match options.datagram_size {
        Some(size) => within("datagram_size", size, 1_172..=9_000, "bytes")? as usize,
        None => profile.datagram_bytes_max,
    };
    let config = profile.with_probe_period(period).and_then(|config| {
        config.with(|settings| {
            settings.pause_tolerance = tolerance;
            settings.datagram_bytes_max = bytes;
        })
    });
    config.map_err(|error| PyValueError::new_err(error.to_string()))
}

fn within<T: Display + PartialOrd>(
    argument: &str,
    value: T,
    range: RangeInclusive<T>,
    unit: &str,
) -> PyResult<T> {
    if range.contains(&value) {
        return Ok(value);
    }
    let (min, max) = range.into_inner();
    Err(PyValueError::new_err(format!(
        "{argument} must be from {min} to {max} {unit}, not {value}"
    )))
}
