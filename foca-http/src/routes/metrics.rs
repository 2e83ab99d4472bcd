//! `/metrics`: what the node counts, and what belongs to this process.

use std::fmt::{Display, Write as _};

use crate::process_stats::Process;
use crate::{Refused, Why};

/// Adds to the metrics of a node.
pub(crate) fn metrics(mut text: String, refused: &Refused) -> String {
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
        "The version of foca.",
        &[(build, &1)],
    );
    let counts = Why::ALL.map(|why| (why, refused.of(why)));
    let counts = counts.each_ref().map(|(why, count)| {
        let labels = format!("{{reason=\"{}\"}}", why.label());
        (labels, count as &dyn Display)
    });
    let help = "Requests and connections that were refused.";
    add("foca_http_refused_total", "counter", help, &counts);
    if let Some(process) = Process::read() {
        let mut alone = |name, kind, help, value: &dyn Display| {
            add(name, kind, help, &[(String::new(), value)]);
        };
        let help = "When this process started, in seconds since the Unix epoch.";
        alone(
            "process_start_time_seconds",
            "gauge",
            help,
            &process.started,
        );
        let help = "Memory that this process has.";
        alone(
            "process_resident_memory_bytes",
            "gauge",
            help,
            &process.resident_bytes,
        );
        let help = "Time that this process used a processor.";
        alone(
            "process_cpu_seconds_total",
            "counter",
            help,
            &process.cpu_seconds,
        );
    }
    text
}
