//! The health summary that an agent returns to its peers.

use std::net::SocketAddr;

use foca_runtime_tokio::limits::RESPONSE_BYTES_MAX;
use foca_runtime_tokio::{Config, Handle, NodeId, Transports, View};
use serde::{Deserialize, Serialize};

use crate::member_names::printable;

/// Name of the built-in query that every agent responds to with its [`Status`].
pub const STATUS: &str = "_status";

/// Maximum number of unresponsive peers that a status response lists.
const SILENT_MAX: usize = 32;

/// The response to a [`STATUS`] query. Other versions may add or omit fields.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Status {
    /// The version of the agent.
    pub version: String,
    /// Fingerprint of the membership view. Agents that see the same members have the same one.
    pub view: String,
    /// Number of active members in its view.
    pub members: usize,
    /// Number of times the process stalled.
    pub stalls: u64,
    /// Peers that did not respond to this agent's probes, most recent failure first.
    pub silent: Vec<UnresponsivePeer>,
    /// The agent's transport and protocol settings.
    pub tuning: Option<ActiveTuning>,
}

/// An agent's effective transport and protocol settings, which should be the same on all members.
/// Times are in seconds.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct ActiveTuning {
    /// The value of `--transport`.
    pub transport: String,
    probe_interval: f64,
    pause_tolerance: f64,
    datagram_size: usize,
}

impl ActiveTuning {
    /// Takes the settings from those of a running node.
    pub fn new(config: &Config, transports: Transports) -> Self {
        Self {
            transport: transports.to_string(),
            probe_interval: config.probe_period.as_secs_f64(),
            pause_tolerance: config.pause_tolerance.as_secs_f64(),
            datagram_size: config.datagram_bytes_max,
        }
    }

    /// Returns each setting as text, such as `transport tcp`.
    pub fn describe(&self) -> [String; 4] {
        [
            format!("transport {}", printable(&self.transport)),
            format!("probe interval {}s", self.probe_interval),
            format!("pause tolerance {}s", self.pause_tolerance),
            format!("datagram size {}", self.datagram_size),
        ]
    }
}

/// A peer that did not respond to some of an agent's probes.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
#[serde(from = "WirePeer", into = "WirePeer")]
pub struct UnresponsivePeer {
    /// The advertised address of the peer.
    pub addr: SocketAddr,
    /// Number of failed probes.
    pub times: u64,
    /// Seconds since the most recent failed probe.
    pub ago: u64,
}

/// The JSON encoding of [`UnresponsivePeer`]. It is an array rather than an object, so that more
/// peers fit in a response.
type WirePeer = (SocketAddr, u64, u64);

impl From<WirePeer> for UnresponsivePeer {
    fn from((addr, times, ago): WirePeer) -> Self {
        Self { addr, times, ago }
    }
}

impl From<UnresponsivePeer> for WirePeer {
    fn from(peer: UnresponsivePeer) -> Self {
        (peer.addr, peer.times, peer.ago)
    }
}

impl Status {
    /// Returns the current status of a node.
    pub fn capture(handle: &Handle, tuning: ActiveTuning) -> Self {
        let view = handle.view();
        let mut failures = handle.diagnostics().probe_failures;
        // The response has only addresses, so these failures would count for the successor.
        failures.retain(|failure| !is_displaced(&view, &failure.id));
        let silent = failures.iter().map(|member| {
            let ago = member.last.elapsed().unwrap_or_default();
            UnresponsivePeer {
                addr: member.id.socket_addr(),
                times: member.times,
                ago: ago.as_secs(),
            }
        });
        Self {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            view: format!("{:012x}", view.fingerprint()),
            members: view.len(),
            stalls: handle.driver_stats().stalls,
            silent: merge_by_addr(silent),
            tuning: Some(tuning),
        }
    }

    /// Serializes the status as JSON. If it is too large for a response, omits unresponsive peers
    /// until it fits, starting with the oldest failure.
    pub fn into_json(mut self) -> Vec<u8> {
        loop {
            // Serializing numbers and strings cannot fail.
            let text = serde_json::to_vec(&self).unwrap_or_default();
            if text.len() <= RESPONSE_BYTES_MAX || self.silent.pop().is_none() {
                return text;
            }
        }
    }
}

/// Returns whether `id` is a process of a departed member whose address another member has taken.
fn is_displaced(view: &View, id: &NodeId) -> bool {
    let addr = id.socket_addr();
    let mut departed = view.gone().filter(|gone| gone.id.socket_addr() == addr);
    view.get(&addr).is_some_and(|active| active.id != *id)
        && departed.any(|gone| gone.id.generation() >= id.generation())
}

/// Merges the probe failures of peers with the same address, and returns at most [`SILENT_MAX`]
/// peers. Both the input and the result list the most recent failure first.
fn merge_by_addr(peers: impl Iterator<Item = UnresponsivePeer>) -> Vec<UnresponsivePeer> {
    let mut silent: Vec<UnresponsivePeer> = Vec::new();
    for peer in peers {
        match silent.iter_mut().find(|other| other.addr == peer.addr) {
            Some(later) => later.times += peer.times,
            None => silent.push(peer),
        }
    }
    silent.truncate(SILENT_MAX);
    silent
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restarted_peer_is_listed_once() {
        let silent = [(1, 2, 5), (2, 1, 6), (1, 3, 7)].map(|(port, times, ago)| UnresponsivePeer {
            addr: ([10, 0, 0, 1], port).into(),
            times,
            ago,
        });
        let silent = merge_by_addr(silent.into_iter());
        let silent: Vec<_> = silent
            .iter()
            .map(|peer| (peer.addr.port(), peer.times, peer.ago))
            .collect();
        assert_eq!(silent, [(1, 5, 5), (2, 1, 6)]);
    }

    #[test]
    fn unresponsive_peer_is_encoded_as_an_array() {
        let json = r#"["10.0.0.1:7946",2,5]"#;
        let peer: UnresponsivePeer = serde_json::from_str(json).expect("valid");
        assert_eq!((peer.addr.port(), peer.times, peer.ago), (7946, 2, 5));
        assert_eq!(serde_json::to_string(&peer).expect("valid"), json);
    }

    #[test]
    fn status_fits_in_a_response() {
        let peers_that_fit = |addr: &str| {
            let addr: SocketAddr = addr.parse().expect(addr);
            let silent = vec![
                UnresponsivePeer {
                    addr,
                    times: 12,
                    ago: 86_400
                };
                SILENT_MAX
            ];
            let status = Status {
                silent,
                ..Status::default()
            };
            let text = status.into_json();
            assert!(text.len() <= RESPONSE_BYTES_MAX);
            let status: Status = serde_json::from_slice(&text).expect("valid");
            status.silent.len()
        };
        assert_eq!(peers_that_fit("10.0.0.1:7946"), SILENT_MAX);
        let long = peers_that_fit("[2001:db8:1111:2222:3333:4444:5555:6666]:17946");
        assert!((10..SILENT_MAX).contains(&long), "{long}");
    }
}
