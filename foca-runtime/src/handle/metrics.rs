//! The node's counters, and their Prometheus text format.

use std::cmp::Reverse;
use std::sync::Arc;

use foca_core::{Broadcasts, Codec, Metric, Reading, State, Stats};
use foca_meta::MetaStats;
use siphasher::sip::SipHasher13;

use crate::driver::stats::DriverStats;
use crate::prometheus::{MetricKind, PrometheusWriter};
use crate::view::json::{state_name, unix_seconds};
use crate::{Addressable, Handle, MemberView, View};

/// Maximum number of Prometheus series for members that left gracefully; those that left most
/// recently are listed. Failed members are all listed, because alerts need their names.
const LEFT_LISTED_MAX: usize = 50;

/// # Metrics
impl<I, C, B> Handle<I, C, B>
where
    I: Addressable<Addr: Send + Sync> + Send + Sync + 'static,
    C: Codec<I>,
    B: Broadcasts<I>,
{
    /// Renders all counters and the membership state in the Prometheus text format. Serve it as
    /// `text/plain; version=0.0.4`.
    ///
    /// Departed members are included for as long as
    /// [`NodeConfig::retain_departed`](crate::NodeConfig::retain_departed) retains them.
    ///
    /// ```
    /// use foca_runtime::Handle;
    ///
    /// /// The content type and the body of `/metrics`.
    /// fn metrics(node: &Handle) -> (&'static str, String) {
    ///     ("text/plain; version=0.0.4", node.prometheus())
    /// }
    /// ```
    #[must_use]
    pub fn prometheus(&self) -> String {
        let view = self.view();
        let mut writer = PrometheusWriter::new();
        write_members(&mut writer, &view);
        let cluster = self.cluster();
        let help = "Hash of the active members. Nodes with equal hashes see the same cluster.";
        writer.describe("foca_view_hash", MetricKind::Gauge, help);
        writer.sample(
            "foca_view_hash",
            &[("cluster", &cluster)],
            view.fingerprint(),
        );
        if let Some(agreed) = self.agreed() {
            let name = "foca_agreed_timestamp_seconds";
            let help = "When a peer last had the same member list.";
            writer.describe(name, MetricKind::Gauge, help);
            writer.sample(name, &[], unix_seconds(agreed));
        }
        let help = "Lasting faults of this node, by kind.";
        writer.describe("foca_fault", MetricKind::Gauge, help);
        for fault in self.faults() {
            writer.sample("foca_fault", &[("kind", fault.kind)], 1);
        }
        let name = "foca_probes_relayed_total";
        let help = "Probes that were acknowledged only through a relay.";
        writer.describe(name, MetricKind::Counter, help);
        let relayed = self.with_node(|node| node.diagnostics().probe_failures.relayed_total);
        writer.sample(name, &[], relayed);
        write_relayed(&mut writer, &view, &self.relayed_peers());
        write_counters(&mut writer, "foca", self.stats().iter());
        write_counters(&mut writer, "foca_driver", self.driver_stats().iter());
        write_counters(&mut writer, "foca_meta", self.meta_stats().iter());
        if let Some(write) = &self.shared().transport_metrics {
            write(&mut writer);
        }
        writer.finish()
    }
}

/// # Counters
impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Handle<I, C, B> {
    /// Returns the protocol counters.
    #[must_use]
    pub fn stats(&self) -> Stats {
        self.with_node(|node| node.stats())
    }

    /// Returns the driver counters.
    #[must_use]
    pub fn driver_stats(&self) -> DriverStats {
        let events_lost = self.shared().events.with(|queue| queue.lost);
        let state = self.shared().lock();
        let node = &state.engine.node;
        let mut stats = DriverStats {
            events_lost,
            sealed_forgotten: node.encryption().forgotten(),
            silent_forgotten: node.diagnostics().probe_failures.forgotten,
            undecodable: node.meta_decoder().undecodable() + node.event_decoder().undecodable(),
            metadata_timeouts: node.join_progress().metadata_timeouts,
            rtt_estimates_refused: state.engine.rtts.refused,
            rtt_pings_delayed: state.engine.rtts.delayed,
            ..state.stats
        };
        if let Some(election) = state.engine.election() {
            stats.changes_forgotten = election.changes_forgotten();
            stats.elections_evicted = election.campaigns.evicted;
        }
        if let Some(publisher) = state.engine.publisher() {
            stats.gone_dropped = publisher.departed.dropped;
            stats.changes_forgotten += publisher.departed.names_forgotten;
            stats.pending_timeouts = publisher.pending.timeouts;
            stats.rings_evicted = publisher.view().rings.evicted();
        }
        stats
    }

    /// Returns the counters for metadata, user events and queries.
    #[must_use]
    pub fn meta_stats(&self) -> MetaStats {
        self.with_node(|node| node.meta_stats())
    }
}

fn write_members<I: Addressable>(writer: &mut PrometheusWriter, view: &View<I>) {
    let in_state = |state| view.roster().filter(move |member| member.state == state);
    writer.describe("foca_members", MetricKind::Gauge, "Members, by state.");
    for state in [State::Alive, State::Suspect, State::Down, State::Left] {
        let count = in_state(state).count();
        writer.sample("foca_members", &[("state", state_name(state))], count);
    }
    let name = "foca_member_down_timestamp_seconds";
    let down = in_state(State::Down).collect();
    write_departed(writer, name, "When a member was declared down.", down);

    let mut left: Vec<_> = in_state(State::Left).collect();
    left.sort_by_key(|member| Reverse(member.since()));
    left.truncate(LEFT_LISTED_MAX);
    let name = "foca_member_left_timestamp_seconds";
    write_departed(writer, name, "When a member left gracefully.", left);
}

fn write_departed<I: Addressable>(
    writer: &mut PrometheusWriter,
    name: &str,
    help: &str,
    departed: Vec<Arc<MemberView<I>>>,
) {
    if !departed.is_empty() {
        writer.describe(name, MetricKind::Gauge, help);
    }
    for member in departed {
        let addr = member.id.endpoint().to_string();
        let labels = [("addr", &*addr), ("name", &member.short_name())];
        writer.sample(name, &labels, unix_seconds(member.since()));
    }
}

fn write_relayed<I: Addressable>(writer: &mut PrometheusWriter, view: &View<I>, peers: &[I]) {
    let name = "foca_member_relayed";
    let help = "Peers that respond only through relays.";
    writer.describe(name, MetricKind::Gauge, help);
    for member in peers.iter().filter_map(|id| view.get(id.addr())) {
        let addr = member.id.endpoint().to_string();
        writer.sample(name, &[("addr", &addr), ("name", &member.short_name())], 1);
    }
}

fn write_counters(
    writer: &mut PrometheusWriter,
    prefix: &str,
    metrics: impl Iterator<Item = Metric>,
) {
    let mut described = String::new();
    for metric in metrics {
        let (kind, unit) = match (metric.value, metric.name) {
            (Reading::Gauge(_), "smoothed_rtt") => (MetricKind::Gauge, "_seconds"),
            (Reading::Gauge(_), _) => (MetricKind::Gauge, ""),
            _ => (MetricKind::Counter, "_total"),
        };
        let name = format!("{prefix}_{}{unit}", metric.name);
        if name != described {
            writer.describe(&name, kind, metric.help);
            described.clone_from(&name);
        }
        let label = metric.kind.map(|kind| ("kind", kind));
        match metric.value {
            Reading::Count(count) => writer.sample(&name, label.as_slice(), count),
            Reading::Gauge(value) => writer.sample(&name, label.as_slice(), value),
            _ => {}
        }
    }
}

impl<I: Addressable> View<I> {
    /// Returns a hash of the identities of all active members. Nodes with equal fingerprints see
    /// the same cluster. It has 48 bits, so it is exact as an `f64`.
    #[must_use]
    pub fn fingerprint(&self) -> u64 {
        let of_member = |member: &MemberView<I>| {
            let id = format!("{}#{}", member.id.endpoint(), member.id.generation());
            SipHasher13::new().hash(id.as_bytes())
        };
        self.iter().map(of_member).fold(0, u64::wrapping_add) & 0xFFFF_FFFF_FFFF
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::NodeId;

    fn id(n: u8) -> NodeId {
        NodeId::new(([10, 0, 0, n], 7000).into(), 1)
    }

    #[test]
    fn view_hash_depends_on_the_members_alone() {
        let view = |ids: &[u8]| ids.iter().map(|n| id(*n)).collect::<View>();
        let of = |ids: &[u8]| view(ids).fingerprint();
        assert_eq!(of(&[1, 2, 3]), of(&[3, 1, 2]));
        assert_ne!(of(&[1, 2]), of(&[1, 3]));
        assert_eq!(of(&[]), 0);
        // Computed with Python 3.11's `hash` of bytes and `PYTHONHASHSEED=0`.
        assert_eq!(of(&[1, 2]), 36_839_106_561_596);
    }

    #[test]
    fn names_of_members_add_no_lines() {
        let name = format!("a\"\\\n\u{1b}[31m{}", "x".repeat(100));
        let view: View = View::from_meta([(id(1), BTreeMap::from([("name".to_owned(), name)]))]);
        let mut writer = PrometheusWriter::new();
        let member = view.iter().next().expect("a member");
        writer.sample("foca", &[("name", &member.short_name())], 1);
        let replaced = char::REPLACEMENT_CHARACTER;
        let rest = "x".repeat(64 - 9);
        let expected = format!("foca{{name=\"a\\\"\\\\{replaced}{replaced}[31m{rest}\"}} 1\n");
        assert_eq!(writer.finish(), expected);
    }
}
