//! Export of counters to metrics libraries.

use alloc::vec::Vec;
use core::iter::once;
use core::time::Duration;

use crate::{Reject, Rejects};

/// A named counter or gauge, ready for export to a metrics library.
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub struct Metric {
    /// The metric's name, such as `probes_failed`.
    pub name: &'static str,
    /// The label value, for metrics that have several series, such as one per rejection reason.
    #[doc(alias = "label")]
    pub kind: Option<&'static str>,
    /// The metric's help text.
    #[doc(alias = "description")]
    pub help: &'static str,
    /// The metric's current value.
    pub value: Reading,
}

/// The value of a [`Metric`].
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub enum Reading {
    /// A monotonic counter.
    #[doc(alias = "counter")]
    Count(u64),
    /// A gauge. Durations are in seconds.
    Gauge(f64),
}

/// A field type that `counters!` can export, as one reading or one per label value.
#[doc(hidden)]
pub trait Listed {
    fn readings(&self) -> impl Iterator<Item = (Option<&'static str>, Reading)>;
}

impl Listed for u64 {
    fn readings(&self) -> impl Iterator<Item = (Option<&'static str>, Reading)> {
        once((None, Reading::Count(*self)))
    }
}

impl Listed for u8 {
    fn readings(&self) -> impl Iterator<Item = (Option<&'static str>, Reading)> {
        once((None, Reading::Gauge(f64::from(*self))))
    }
}

impl Listed for Duration {
    fn readings(&self) -> impl Iterator<Item = (Option<&'static str>, Reading)> {
        once((None, Reading::Gauge(self.as_secs_f64())))
    }
}

impl Listed for Rejects {
    fn readings(&self) -> impl Iterator<Item = (Option<&'static str>, Reading)> {
        let of = |reject| Reading::Count(self.of(reject));
        Reject::all()
            .iter()
            .map(move |reject| (Some(reject.label()), of(*reject)))
    }
}

/// Collects the metrics of a `counters!` struct.
#[doc(hidden)]
#[derive(Debug, Default)]
pub struct Metrics(pub Vec<Metric>);

impl Metrics {
    pub fn add(&mut self, name: &'static str, help: &'static str, field: &impl Listed) {
        let help = help.trim_start();
        let metrics = field.readings().map(|(kind, value)| Metric {
            name,
            kind,
            help,
            value,
        });
        self.0.extend(metrics);
    }
}

/// Declares a struct of counters with an `iter` method that exports them. Doc comments become help
/// texts, and deprecated fields are skipped.
#[doc(hidden)]
#[macro_export]
macro_rules! counters {
    (
        $(#[$attribute:meta])*
        pub struct $name:ident {$(
            $(#[doc = $help:literal])+
            $(#[doc(alias = $alias:literal)])?
            $(#[deprecated(note = $note:literal)])?
            pub $field:ident: $type:ty,
        )+}
    ) => {
        $(#[$attribute])*
        pub struct $name {$(
            $(#[doc = $help])+
            $(#[doc(alias = $alias)])?
            $(#[deprecated(note = $note)])?
            pub $field: $type,
        )+}

        impl $name {
            /// Returns all metrics with their names and help texts.
            ///
            /// Add a prefix when exporting them, because the protocol and its driver share some
            /// metric names.
            pub fn iter(&self) -> impl Iterator<Item = $crate::Metric> + use<> {
                let mut metrics = $crate::Metrics::default();
                $($crate::counters!(@list metrics $field (&self.$field) ($($help),+) $($note)?);)+
                metrics.0.into_iter()
            }
        }
    };
    // Deprecated fields are always zero.
    (@list $metrics:ident $field:ident $value:tt $help:tt $note:literal) => {};
    (@list $metrics:ident $field:ident ($value:expr) ($($help:literal),+)) => {
        $metrics.add(stringify!($field), concat!($($help),+), $value);
    };
}
