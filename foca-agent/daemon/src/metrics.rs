//! The agent's own counters in `/metrics`. A new one is a static here, listed in [`render`].
//!
//! Counters with a label per handler are in `foca-agent-handlers`. The metrics of the HTTP server
//! come from `foca-http`, and those of the node from `foca-runtime`.

use foca_agent_os::counter::Counter;
use foca_agent_os::faults;
use foca_agent_os::logging::LOG_LINES_DROPPED;
use foca_runtime_tokio::metrics::{MetricKind, PrometheusWriter};

pub(crate) static FILE_WRITES_DELAYED: Counter = Counter::new();
pub(crate) static JOINS_REFUSED: Counter = Counter::new();
pub(crate) static SRV_TARGETS_SKIPPED: Counter = Counter::new();
pub(crate) static STATE_MEMBERS_OMITTED: Counter = Counter::new();
pub(crate) static STATE_TAGS_OMITTED: Counter = Counter::new();

/// Renders the counters and faults in the Prometheus text format.
pub(crate) fn render() -> String {
    let mut writer = PrometheusWriter::new();
    for (counter, name, help) in [
        (
            &FILE_WRITES_DELAYED,
            "foca_file_writes_delayed_total",
            "Writes of member and state files that the rate limit delayed.",
        ),
        (
            &JOINS_REFUSED,
            "foca_join_commands_refused_total",
            "Join commands refused because they would exceed the limit on seeds.",
        ),
        (
            &LOG_LINES_DROPPED,
            "foca_log_lines_dropped_total",
            "Log lines dropped because stderr was too slow or failed.",
        ),
        (
            &SRV_TARGETS_SKIPPED,
            "foca_srv_targets_skipped_total",
            "SRV targets skipped because a lookup reached its limit on targets or time.",
        ),
        (
            &STATE_MEMBERS_OMITTED,
            "foca_state_members_omitted_total",
            "Times that the state file omitted a departed member because its list was full.",
        ),
        (
            &STATE_TAGS_OMITTED,
            "foca_state_tags_omitted_total",
            "Times that the state file omitted the tags of a peer because of their size.",
        ),
    ] {
        writer.describe(name, MetricKind::Counter, help);
        writer.sample(name, &[], counter.get());
    }

    let name = "foca_agent_fault";
    writer.describe(
        name,
        MetricKind::Gauge,
        "Lasting faults of the agent, by kind.",
    );
    for kind in faults::kinds() {
        writer.sample(name, &[("kind", &kind)], 1);
    }
    writer.finish()
}
