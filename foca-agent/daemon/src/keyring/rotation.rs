//! Key rotation: reloading the secret, and logging received datagrams that are unencrypted or use a
//! secondary key.

use std::collections::BTreeMap;
use std::time::Duration;

use foca_agent_api::secret_source::Source;
use foca_agent_os::error::Failure;
use foca_runtime_tokio::crypto::{ClusterTag, KeyId};
use foca_runtime_tokio::{Handle, Secret};
use tokio::time::{Instant, interval_at};
use tracing::{info, warn};

use crate::keyring::report::KeyReporter;
use crate::options::run_args::Allowed;

/// Interval between log lines about datagrams that were unencrypted or used a secondary key.
const REPORT_INTERVAL: Duration = Duration::from_secs(60);

/// Interval between repeated warnings that plaintext is allowed, as a multiple of
/// `REPORT_INTERVAL`.
const REPORTS_PER_WARNING: u32 = 60;

/// The state needed to reload the secret of a running node, including where the secret is read
/// from.
pub struct Rotation {
    pub(crate) handle: Handle,
    pub(crate) source: Source,
    pub(crate) cluster: ClusterTag,
    pub(crate) allowed_plaintext: Option<Allowed>,
    pub(crate) reporter: KeyReporter,
}

impl Rotation {
    /// Makes the node use `secret`, which was read from `source`. Returns a log message that lists
    /// the keys now in use. On failure, the node keeps its current keys.
    pub(crate) fn apply(&mut self, source: Source, secret: Secret) -> Result<String, Failure> {
        let old_keys = self.handle.keys();
        let before = self.describe();
        self.handle
            .set_secret(secret)
            .map_err(|error| Failure::Secret(error.to_string()))?;
        self.source = source;
        self.reporter.record_reload(&old_keys, &self.handle.keys());
        Ok(match self.describe() {
            now if now == before => format!("{now}, {}", self.source.unchanged_note()),
            now => now,
        })
    }

    /// Returns a log message that lists the IDs of the keys in use and where they were read from.
    pub(crate) fn describe(&self) -> String {
        let keys = self.handle.keys().into_iter().filter_map(|key| key.id);
        let mut keys: Vec<String> = keys.map(|id| id.to_string()).collect();
        let sent = match self.allowed_plaintext {
            Some(Allowed::Send) => "sends plaintext".to_owned(),
            Some(Allowed::Accept) | None => format!("sealed with key {}", keys.remove(0)),
        };
        match &keys[..] {
            [] => format!("{sent}, from {}", self.source),
            secondary_keys => format!(
                "{sent}, accepts key {} as well, from {}",
                secondary_keys.join(" and "),
                self.source
            ),
        }
    }
}

/// Periodically logs how many received datagrams used each secondary key, and how many were
/// unencrypted.
pub(crate) async fn watch(handle: Handle, allowed_plaintext: Option<Allowed>) {
    let mut ticks = interval_at(Instant::now() + REPORT_INTERVAL, REPORT_INTERVAL);
    let mut previous = BTreeMap::new();
    for report in 0_u32.. {
        if allowed_plaintext.is_some() && report % REPORTS_PER_WARNING == 0 {
            warn!("--plaintext is set, so nothing is protected yet");
        }
        ticks.tick().await;
        let keys = handle.keys().into_iter();
        for line in usage_lines(keys.map(|key| (key.id, key.accepted)), &mut previous) {
            info!("{line}");
        }
    }
}

/// Returns one log line for each secondary key with which datagrams were received since the
/// previous call, and one more if any were received in plaintext.
///
/// `totals` has the cumulative datagram count of each key, primary key first. `previous` holds the
/// counts from the previous call, and is updated.
fn usage_lines(
    totals: impl Iterator<Item = (Option<KeyId>, u64)>,
    previous: &mut BTreeMap<Option<KeyId>, u64>,
) -> Vec<String> {
    let mut lines = Vec::new();
    for (index, (key, total)) in totals.enumerate() {
        let before = previous.insert(key, total).unwrap_or(0);
        let datagrams = total.saturating_sub(before);
        if index == 0 || datagrams == 0 {
            continue;
        }
        lines.push(match key {
            Some(id) => format!(
                "{datagrams} datagrams received under secondary key {id} in the last minute"
            ),
            None => format!("{datagrams} datagrams received in plaintext in the last minute"),
        });
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_new_traffic_is_reported() {
        let [old, new] = [1, 2].map(|id| Some(KeyId(id)));
        let mut previous = BTreeMap::new();
        let mut report =
            |totals: &[(Option<KeyId>, u64)]| usage_lines(totals.iter().copied(), &mut previous);
        assert_eq!(report(&[(old, 900), (new, 0)]), [""; 0]);
        // The new key is now primary, and one member still uses the old one.
        let under_old = "7 datagrams received under secondary key 00000001 in the last minute";
        assert_eq!(report(&[(new, 500), (old, 907)]), [under_old]);
        assert_eq!(report(&[(new, 600), (old, 907)]), [""; 0]);
        assert_eq!(
            report(&[(new, 600), (None, 3)]),
            ["3 datagrams received in plaintext in the last minute"]
        );
    }
}
