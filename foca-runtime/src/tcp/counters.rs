//! Metrics of the TCP transport.

use std::sync::atomic::{AtomicUsize, Ordering};

use crate::prometheus::{MetricKind, PrometheusWriter};

/// Generates [`Series`] and [`Counters::write`] from one table of metric families.
macro_rules! families {
    ($($kind:ident $name:literal by $label:literal $help:literal { $($series:ident $value:literal,)* })*) => {
        /// One time series.
        #[derive(Clone, Copy)]
        pub(super) enum Series { $($($series,)*)* }

        const SERIES: usize = [$($($value,)*)*].len();

        impl Counters {
            pub(super) fn write(&self, writer: &mut PrometheusWriter) {$(
                writer.describe($name, MetricKind::$kind, $help);
                for (series, value) in [$((Series::$series, $value),)*] {
                    let count = self.0[series as usize].load(Ordering::Relaxed);
                    writer.sample($name, &[($label, value)], count);
                }
            )*}
        }
    };
}

families! {
    Gauge "foca_transport_tcp_connections" by "kind"
    "Open TCP connections. Unverified ones have delivered no valid datagram yet." {
        Outbound "outbound",
        Inbound "inbound",
        Unverified "unverified",
    }
    Counter "foca_transport_tcp_opened_total" by "kind"
    "TCP dials started and connections accepted." {
        Dialled "dial",
        Redialled "redial",
        Accepted "accept",
    }
    Counter "foca_transport_tcp_errors_total" by "kind"
    "Failed TCP dials and accepts, and bursts of connections that interrupted accepting." {
        DialRefused "refused",
        DialFailed "dial",
        DialTimeout "dial_timeout",
        AcceptFailed "accept",
        AcceptYielded "accept_burst",
    }
    Counter "foca_transport_tcp_closed_total" by "reason"
    "Closed TCP connections." {
        OutboundEvicted "outbound_max",
        InboundEvicted "inbound_max",
        UnverifiedEvicted "unverified_max",
        VerifyTimeout "verify_timeout",
        Rejected "rejects_max",
        SendTimeout "send_timeout",
        Idle "idle",
        OutOfFiles "out_of_files",
        ClosedByPeer "peer",
        ReconnectsExhausted "reconnects_max",
        Responded "responded",
        Unresponsive "unresponsive",
        Unproven "unproven",
    }
    Counter "foca_transport_tcp_dropped_total" by "reason"
    "Datagrams dropped before they were written, or left unread on an evicted connection." {
        QueueFull "queue_max",
        WaitingFull "waiting_max",
        Unread "evicted",
        Undelivered "no_connection",
    }
}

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
}
