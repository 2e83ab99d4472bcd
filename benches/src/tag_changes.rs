//! The cost and latency of changing one tag of many.

use std::time::Duration;

use foca_core::Instant;
use foca_runtime::metadata::MetaSettings;
use foca_sim::{Link, Network};

use crate::identity::address;
use crate::metadata::{Changed, Host, MEASURED, WARM_UP, config, delays};

/// The tag that changes. It sorts after the others.
pub(crate) const TICK: &str = "tick";

/// The IPv4 and UDP headers of a datagram.
const HEADER_BYTES: u64 = 28;

/// A cluster whose members take turns to change one tag, at even intervals.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Workload {
    pub(crate) members: usize,
    /// The number of tags of 60 bytes that each member has besides [`TICK`].
    pub(crate) tags: u64,
    pub(crate) changes_per_second: usize,
}

impl Workload {
    /// Returns a member's tags after the change with this number.
    pub(crate) fn tags(self, change: usize) -> impl Iterator<Item = (String, String)> {
        let word = |n: u64| format!("{:016x}", n.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let value = move |key: u64| (1..=3).map(|n| word(key * 3 + n)).collect();
        let constant = (0..self.tags).map(move |key| (format!("shard:{key:06}"), value(key)));
        constant.chain([(TICK.to_owned(), change.to_string())])
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Cost {
    /// IP bytes sent per member and second, including membership traffic.
    pub(crate) bytes_per_second: f64,
    /// The median and the longest time until a peer has a change or a later one. `None` if it never
    /// got one.
    pub(crate) median: Option<Duration>,
    pub(crate) worst: Option<Duration>,
}

impl Cost {
    /// Summarizes the traffic of all members, their `delays`, and `missing` infinite ones.
    pub(crate) fn new(
        members: usize,
        datagrams: u64,
        bytes: u64,
        mut delays: Vec<Duration>,
        missing: usize,
    ) -> Self {
        delays.sort_unstable();
        let bytes = (bytes + datagrams * HEADER_BYTES) as f64;
        Self {
            bytes_per_second: bytes / MEASURED.as_secs_f64() / members as f64,
            median: delays.get((delays.len() + missing) / 2).copied(),
            worst: delays.last().copied().filter(|_| missing == 0),
        }
    }
}

/// Measures a converged cluster on a network without loss.
pub(crate) fn ours(workload: Workload, settings: &MetaSettings) -> Cost {
    let latency = Duration::from_millis(1);
    let mut network = Network::new(1).with_link(Link {
        latency: latency..=latency,
        ..Link::default()
    });

    let Workload {
        members,
        changes_per_second,
        ..
    } = workload;
    for node in 0..members {
        let others = (0..members).filter(|other| *other != node);
        let config = config(node, others).meta_settings(settings.clone());
        let config = config.tags(workload.tags(0));
        let host = Host::from_config(config, Instant::ZERO).reading(tick);
        network.insert(address(node), host);
    }
    network.run_for(WARM_UP);

    let before = network.stats();
    let mut changed = Changed::new();
    for change in 1..=changes_per_second * MEASURED.as_secs() as usize {
        let addr = address(change * 7 % members);
        network.with(&addr, |host, now| {
            let set = host.node.set_tags(now, workload.tags(change));
            set.expect("within the size limit");
        });
        changed
            .entry(addr)
            .or_default()
            .push((change, network.now()));
        network.run_for(Duration::from_secs(1) / changes_per_second as u32);
    }

    // Read the traffic first, because `delays` runs the network further.
    let datagrams = network.stats().datagrams_sent - before.datagrams_sent;
    let bytes = network.stats().bytes_sent - before.bytes_sent;
    let (delays, missing) = delays(&mut network, &changed);
    Cost::new(members, datagrams, bytes, delays, missing)
}

/// Returns the last tag of an encoded value as a number.
fn tick(encoded: &[u8]) -> Option<usize> {
    /// The length of the tags and the mark, which follow them.
    const TRAILER_BYTES: usize = 6;
    let tags = &encoded[..encoded.len().checked_sub(TRAILER_BYTES)?];
    let digits = tags.rsplit(|byte| !byte.is_ascii_digit()).next()?;
    str::from_utf8(digits).ok()?.parse().ok()
}
