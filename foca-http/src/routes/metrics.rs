//! The `/metrics` route, in the Prometheus text format.

use std::fmt::{Display, Write as _};

use crate::process_stats::ProcessStats;
use crate::{RejectReason, Rejections};

/// Appends build, HTTP server and process metrics to the node's metrics in `text`.
pub(crate) fn metrics(mut text: String, rejections: &Rejections) -> String {
    let version = env!("CARGO_PKG_VERSION");
    let mut add = |name: &str, kind: &str, help: &str, samples: &[(String, &dyn Display)]| {
        let _ = writeln!(text, "# HELP {name} {help}\n# TYPE {name} {kind}");
        for (labels, value) in samples {
            let _ = writeln!(text, "{name}{labels} {value}");
        }
    };
    let build = format!("{{version=\"{version}\"}}");
    add(
        "foca_build_info",
        "gauge",
        "Build information, with the foca version as a label.",
        &[(build, &1)],
    );
    let counts = RejectReason::ALL.map(|reason| (reason, rejections.count(reason)));
    let samples = counts.each_ref().map(|(reason, count)| {
        let labels = format!("{{reason=\"{}\"}}", reason.label());
        (labels, count as &dyn Display)
    });
    let help = "HTTP requests and connections rejected, by reason.";
    add("foca_http_refused_total", "counter", help, &samples);
    if let Some(process) = ProcessStats::read() {
        let mut add_unlabeled = |name, kind, help, value: &dyn Display| {
            add(name, kind, help, &[(String::new(), value)]);
        };
        let help = "Start time of the process in seconds since the Unix epoch.";
        add_unlabeled(
            "process_start_time_seconds",
            "gauge",
            help,
            &process.started,
        );
        let help = "Resident memory size in bytes.";
        add_unlabeled(
            "process_resident_memory_bytes",
            "gauge",
            help,
            &process.resident_bytes,
        );
        let help = "Total user and system CPU time in seconds.";
        add_unlabeled(
            "process_cpu_seconds_total",
            "counter",
            help,
            &process.cpu_seconds,
        );
    }
    text
}
