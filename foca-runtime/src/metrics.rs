//! Counters of a node, and a writer for the Prometheus text format.
//!
//! [`Handle::prometheus`](crate::Handle::prometheus) renders all counters. For other metrics
//! libraries, [`Stats`], [`DriverStats`] and [`MetaStats`] list theirs by name with `iter()`.

pub use foca_core::{Metric, Reading, Rejects, Stats};
pub use foca_meta::MetaStats;

pub use crate::driver::stats::DriverStats;
pub use crate::prometheus::{MetricKind, PrometheusWriter};
