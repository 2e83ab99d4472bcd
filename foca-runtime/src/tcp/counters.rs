//! Metrics of the TCP transport.

use std::sync::atomic::{AtomicUsize, Ordering};

use crate::metrics::text_format::{MetricKind, PrometheusWriter};

/// One time series, in the order of [`FAMILIES`].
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

struct Family {
    name: &'static str,
    kind: MetricKind,
    help: &'static str,
    label: &'static str,
    values: &'static [&'static str],
}

const FAMILIES: [Family; 5] = [
    Family {
        name: "foca_transport_tcp_connections",
        kind: MetricKind::Gauge,
        help: "Open TCP connections. Unverified ones have delivered no valid datagram yet.",
        label: "kind",
        values: &["outbound", "inbound", "unverified"],
    },
    Family {
        name: "foca_transport_tcp_opened_total",
        kind: MetricKind::Counter,
        help: "TCP dials started and connections accepted.",
        label: "kind",
        values: &["dial", "redial", "accept"],
    },
    Family {
        name: "foca_transport_tcp_errors_total",
        kind: MetricKind::Counter,
        help: "Failed TCP dials and accepts, and bursts of connections that interrupted accepting.",
        label: "kind",
        values: &["refused", "dial", "dial_timeout", "accept", "accept_burst"],
    },
    Family {
        name: "foca_transport_tcp_closed_total",
        kind: MetricKind::Counter,
        help: "Closed TCP connections.",
        label: "reason",
        values: &[
            "outbound_max",
            "inbound_max",
            "unverified_max",
            "verify_timeout",
            "rejects_max",
            "send_timeout",
            "idle",
            "out_of_files",
            "peer",
            "reconnects_max",
            "responded",
            "unresponsive",
            "unproven",
        ],
    },
    Family {
        name: "foca_transport_tcp_dropped_total",
        kind: MetricKind::Counter,
        help: "Datagrams dropped before they were written, or left unread on an evicted connection.",
        label: "reason",
        values: &["queue_max", "waiting_max", "evicted", "no_connection"],
    },
];

/// The current values, shared with the threads that export them.
#[derive(Default)]
pub(super) struct Counters([AtomicUsize; Series::Undelivered as usize + 1]);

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
        let mut counts = self.0.iter().map(|count| count.load(Ordering::Relaxed));
        for family in &FAMILIES {
            writer.describe(family.name, family.kind, family.help);
            for (value, count) in family.values.iter().zip(&mut counts) {
                writer.sample(family.name, &[(family.label, value)], count);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_series_has_a_label() {
        let labels: usize = FAMILIES.iter().map(|family| family.values.len()).sum();
        assert_eq!(labels, Counters::default().0.len());
    }
}
