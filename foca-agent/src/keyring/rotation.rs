//! Key rotation: reloading the secret, and reporting traffic under secondary keys or in plaintext.

use std::collections::BTreeMap;
use std::time::Duration;

use foca_runtime_tokio::{ClusterTag, Handle, KeyId, Secret};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, interval_at};
use tracing::{info, warn};

use crate::Failure;
use crate::cli::args::Allowed;
use crate::keyring::report::KeyReporter;
use crate::keyring::source::Source;

/// Interval between reports of key usage.
const REPORT_INTERVAL: Duration = Duration::from_secs(60);

/// Number of report intervals between warnings that plaintext is allowed.
const REPORTS_PER_WARNING: u32 = 60;

/// The secret source of a running node.
pub(crate) struct Rotation {
    pub(crate) handle: Handle,
    pub(crate) source: Source,
    pub(crate) cluster: ClusterTag,
    pub(crate) allowed_plaintext: Option<Allowed>,
    pub(crate) reporter: KeyReporter,
}

impl Rotation {
    /// Returns a task that periodically logs the traffic received under secondary keys or in
    /// plaintext.
    pub(crate) fn watch(&self) -> impl Future<Output = ()> + Send + use<> {
        watch(self.handle.clone(), self.allowed_plaintext)
    }

    /// Reads the secret from `source`, without using it yet.
    pub(crate) async fn read(&self, source: Source) -> Result<Secret, Failure> {
        let cluster = self.cluster;
        // Key derivation is slow and must not block the thread that drives the node.
        spawn_blocking(move || source.read(cluster))
            .await
            .map_err(|error| Failure::Running(error.to_string()))?
    }

    /// Switches to a secret read from `source`, and describes the keys. A failure changes nothing.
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

    /// Describes the keys in use and their source, for the log.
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

async fn watch(handle: Handle, allowed_plaintext: Option<Allowed>) {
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

/// Returns a log line for each secondary key, and for plaintext, that was used since the last call.
///
/// `totals` has the cumulative datagram counts, primary key first. `previous` holds those of the
/// last call and is updated.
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
