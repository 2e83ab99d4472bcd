//! What happens with the secret while the agent runs: SIGHUP reads it again, and log lines say
//! what still comes under another key or under none.

use std::collections::BTreeMap;
use std::time::Duration;

use foca_runtime_tokio::{ClusterTag, Handle, KeyId};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, interval_at};
use tracing::{error, info, warn};

use crate::Failure;
use crate::cli::args::Allowed;
use crate::keyring::source::Source;

/// Time between two looks at the use of the keys.
const LOOK_INTERVAL: Duration = Duration::from_secs(60);

/// Looks between two warnings that plaintext is allowed.
const LOOKS_PER_WARNING: u32 = 60;

/// A running member and the place of its secret.
pub(crate) struct Rotation {
    pub(crate) handle: Handle,
    pub(crate) source: Source,
    pub(crate) cluster: ClusterTag,
    pub(crate) allowed: Option<Allowed>,
}

impl Rotation {
    /// Logs what still comes under another key or under none, for as long as it is polled.
    pub(crate) fn watch(&self) -> impl Future<Output = ()> + Send + use<> {
        watch(self.handle.clone(), self.allowed)
    }

    /// Reads the secret again, from this place.
    pub(crate) async fn reload(&mut self, source: Source) {
        let before = self.describe();
        let (member, place, cluster) = (self.handle.clone(), source.clone(), self.cluster);
        // Making keys takes time, and the member runs on this thread.
        let changed = spawn_blocking(move || {
            let secret = place.read(cluster)?;
            let changed = member.set_secret(secret);
            changed.map_err(|error| Failure::Secret(error.to_string()))
        });
        match changed.await {
            Ok(Ok(())) => {
                self.source = source;
                match self.describe() {
                    now if now == before => info!("SIGHUP: {now}, {}", self.source.unchanged()),
                    now => info!("SIGHUP: {now}"),
                }
            }
            Ok(Err(failure)) => error!("SIGHUP: the present secret stays in use: {failure}"),
            Err(error) => error!("SIGHUP: the present secret stays in use: {error}"),
        }
    }

    /// Says which keys are in use.
    pub(crate) fn describe(&self) -> String {
        let keys = self.handle.keys().into_iter().filter_map(|key| key.id);
        let mut keys: Vec<String> = keys.map(|id| id.to_string()).collect();
        let sent = match self.allowed {
            Some(Allowed::Send) => "sends plaintext".to_owned(),
            Some(Allowed::Accept) | None => format!("sealed with key {}", keys.remove(0)),
        };
        match &keys[..] {
            [] => format!("{sent}, from {}", self.source),
            others => format!(
                "{sent}, accepts key {} as well, from {}",
                others.join(" and "),
                self.source
            ),
        }
    }
}

async fn watch(handle: Handle, allowed: Option<Allowed>) {
    let mut looks = interval_at(Instant::now() + LOOK_INTERVAL, LOOK_INTERVAL);
    let mut counted = BTreeMap::new();
    for look in 0_u32.. {
        if allowed.is_some() && look % LOOKS_PER_WARNING == 0 {
            warn!("--plaintext is set, so nothing is protected yet");
        }
        looks.tick().await;
        let keys = handle.keys().into_iter();
        for line in others(keys.map(|key| (key.id, key.accepted)), &mut counted) {
            info!("{line}");
        }
    }
}

/// Says what came otherwise than under the first key since the last look, from the total of each key.
fn others(
    totals: impl Iterator<Item = (Option<KeyId>, u64)>,
    counted: &mut BTreeMap<Option<KeyId>, u64>,
) -> Vec<String> {
    let mut lines = Vec::new();
    for (place, (key, total)) in totals.enumerate() {
        let before = counted.insert(key, total).unwrap_or(0);
        let datagrams = total.saturating_sub(before);
        if place == 0 || datagrams == 0 {
            continue;
        }
        lines.push(match key {
            Some(id) => format!(
                "{datagrams} datagrams came under key {id} within a minute, not under our first one"
            ),
            None => format!("{datagrams} datagrams came unsealed within a minute"),
        });
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_came_since_the_last_look_is_reported() {
        let [old, new] = [1, 2].map(|id| Some(KeyId(id)));
        let mut counted = BTreeMap::new();
        let mut look =
            |totals: &[(Option<KeyId>, u64)]| others(totals.iter().copied(), &mut counted);
        assert_eq!(look(&[(old, 900), (new, 0)]), [""; 0]);
        // The order has changed, and one member still uses the old key.
        let under_old =
            "7 datagrams came under key 00000001 within a minute, not under our first one";
        assert_eq!(look(&[(new, 500), (old, 907)]), [under_old]);
        assert_eq!(look(&[(new, 600), (old, 907)]), [""; 0]);
        assert_eq!(
            look(&[(new, 600), (None, 3)]),
            ["3 datagrams came unsealed within a minute"]
        );
    }
}
