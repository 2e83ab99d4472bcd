//! Metrics of the TCP transport.

use std::sync::atomic::{AtomicUsize, Ordering};

use crate::prometheus::{MetricKind, PrometheusWriter};

/// One time series. Each is listed in [`FAMILIES`].
#[derive(Clone, Copy)]
pub(super) enum Series {
    Outbound,
    Inbound,
    Unverified,
    Dialled,
    Redialled,
    Accepted,
    DialRefused,
    DialFailed,
    DialTimeout,
    AcceptFailed,
    AcceptYielded,
    OutboundEvicted,
    InboundEvicted,
    UnverifiedEvicted,
    VerifyTimeout,
    Rejected,
    SendTimeout,
    Idle,
    OutOfFiles,
    ClosedByPeer,
    ReconnectsExhausted,
    Responded,
    Unresponsive,
    Unproven,
    QueueFull,
    WaitingFull,
    Unread,
    Undelivered,
}

/// The number of series, from the last variant.
const SERIES: usize = Series::Undelivered as usize + 1;

/// A metric with one label.
struct Family {
    name: &'static str,
    kind: MetricKind,
    help: &'static str,
    label: &'static str,
    /// The series, each with its value of the label.
    series: &'static [(Series, &'static str)],
}

const FAMILIES: [Family; 5] = [
    Family {
        name: "foca_transport_tcp_connections",
        kind: MetricKind::Gauge,
        help: "Open TCP connections. Unverified ones have delivered no valid datagram yet.",
        label: "kind",
        series: &[
            (Series::Outbound, "outbound"),
            (Series::Inbound, "inbound"),
            (Series::Unverified, "unverified"),
        ],
    },
    Family {
        name: "foca_transport_tcp_opened_total",
        kind: MetricKind::Counter,
        help: "TCP dials started and connections accepted.",
        label: "kind",
        series: &[
            (Series::Dialled, "dial"),
            (Series::Redialled, "redial"),
            (Series::Accepted, "accept"),
        ],
    },
    Family {
        name: "foca_transport_tcp_errors_total",
        kind: MetricKind::Counter,
        help: "Failed TCP dials and accepts, and bursts of connections that interrupted accepting.",
        label: "kind",
        series: &[
            (Series::DialRefused, "refused"),
            (Series::DialFailed, "dial"),
            (Series::DialTimeout, "dial_timeout"),
            (Series::AcceptFailed, "accept"),
            (Series::AcceptYielded, "accept_burst"),
        ],
    },
    Family {
        name: "foca_transport_tcp_closed_total",
        kind: MetricKind::Counter,
        help: "Closed TCP connections.",
        label: "reason",
        series: &[
            (Series::OutboundEvicted, "outbound_max"),
            (Series::InboundEvicted, "inbound_max"),
            (Series::UnverifiedEvicted, "unverified_max"),
            (Series::VerifyTimeout, "verify_timeout"),
            (Series::Rejected, "rejects_max"),
            (Series::SendTimeout, "send_timeout"),
            (Series::Idle, "idle"),
            (Series::OutOfFiles, "out_of_files"),
            (Series::ClosedByPeer, "peer"),
            (Series::ReconnectsExhausted, "reconnects_max"),
            (Series::Responded, "responded"),
            (Series::Unresponsive, "unresponsive"),
            (Series::Unproven, "unproven"),
        ],
    },
    Family {
        name: "foca_transport_tcp_dropped_total",
        kind: MetricKind::Counter,
        help: "Datagrams dropped before they were written, or left unread on an evicted connection.",
        label: "reason",
        series: &[
            (Series::QueueFull, "queue_max"),
            (Series::WaitingFull, "waiting_max"),
            (Series::Unread, "evicted"),
            (Series::Undelivered, "no_connection"),
        ],
    },
];

/// The current values, shared with the threads that export them.
#[derive(Default)]
pub(super) struct Counters([AtomicUsize; SERIES]);

impl Counters {
    pub(super) fn count(&self, series: Series) {
        self.add(series, 1);
    }

    pub(super) fn add(&self, series: Series, count: usize) {
        self.0[series as usize].fetch_add(count, Ordering::Relaxed);
    }

    pub(super) fn set(&self, series: Series, value: usize) {
        self.0[series as usize].store(value, Ordering::Relaxed);
    }

    pub(super) fn write(&self, writer: &mut PrometheusWriter) {
        for family in FAMILIES {
            writer.describe(family.name, family.kind, family.help);
            for (series, value) in family.series {
                let count = self.0[*series as usize].load(Ordering::Relaxed);
                writer.sample(family.name, &[(family.label, value)], count);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_series_is_exported_once() {
        let series = FAMILIES.iter().flat_map(|family| family.series);
        assert!(series.map(|(series, _)| *series as usize).eq(0..SERIES));
    }
}
