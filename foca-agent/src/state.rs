//! The file of `--state`: what an agent still knows after a restart.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use std::{fs, io};

use foca_runtime_tokio::{Handle, MemberView, NodeId, State as MemberState};
use serde::{Deserialize, Serialize};
use tracing::warn;

use crate::arguments::RETENTION_DEFAULT;
use crate::tags::Tags;

/// Shortest time between two writes.
pub(crate) const INTERVAL: Duration = Duration::from_secs(10);

/// Most members of each list.
const MEMBERS_MAX: usize = 64;

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct State {
    /// Members to join through.
    members: Vec<SocketAddr>,
    /// Those that went last without a goodbye, so that alerts go on.
    down: Vec<Down>,
    /// Those set by hand.
    pub(crate) tags: Tags,
}

#[derive(Deserialize, Serialize)]
struct Down {
    addr: SocketAddr,
    generation: u64,
    /// Seconds since the Unix epoch.
    since: f64,
    tags: Tags,
}

impl State {
    /// Reads the file, if there is one. A damaged one is set aside, because no agent must fail to start for it.
    pub(crate) fn read(path: Option<&Path>) -> Self {
        let Some(path) = path else {
            return Self::default();
        };
        // A pipe could block, and is refused later.
        let read = match fs::metadata(path) {
            Ok(found) if !found.is_file() => return Self::default(),
            _ => fs::read(path),
        };
        let damaged = match read.map(|text| serde_json::from_slice(&text)) {
            Ok(Ok(state)) => return state,
            Err(error) if error.kind() == ErrorKind::NotFound => return Self::default(),
            Ok(Err(error)) => io::Error::from(error),
            Err(error) => error,
        };
        let mut aside = path.as_os_str().to_owned();
        aside.push(".damaged");
        let renamed = fs::rename(path, &aside);
        let place = renamed.map_or_else(|error| error.to_string(), |()| format!("now {aside:?}"));
        warn!("the state file {path:?} cannot be used ({place}): {damaged}");
        Self::default()
    }

    /// Members that the view lacks until another one answers. After a day nobody expects them.
    pub(crate) fn unmet(&self) -> Vec<SocketAddr> {
        let is_down = |addr: &SocketAddr| self.down.iter().any(|it| it.addr == *addr);
        let members = self.members.iter().copied();
        members.filter(|addr| !is_down(addr)).collect()
    }

    /// What a running agent wants to know later. `unmet` has those of [`State::unmet`].
    pub(crate) fn of(handle: &Handle, tags: Tags, unmet: &mut Vec<SocketAddr>) -> Self {
        let view = handle.view();
        let runs = view.me().and_then(|me| me.since().elapsed().ok());
        if view.iter().any(|it| !it.is_me) || runs.is_some_and(|time| time > RETENTION_DEFAULT) {
            unmet.clear();
        }
        unmet.retain(|addr| view.roster().all(|member| member.id.socket_addr() != *addr));
        // From the whole list, because neighbours may fail together.
        let step = view.len().div_ceil(MEMBERS_MAX).max(1);
        let active = view.iter().filter(|it| !it.is_me).step_by(step);
        let addr = |it: &MemberView| it.id.socket_addr();
        let members = active.map(addr).chain(unmet.iter().copied());
        // If there are few, those that went may be the first to return.
        let members = members.chain(view.gone().map(addr));
        let mut down: Vec<_> = view
            .roster()
            .filter(|member| member.state == MemberState::Down)
            .collect();
        down.sort_by_key(|member| std::cmp::Reverse(member.since()));
        Self {
            members: members.take(MEMBERS_MAX).collect(),
            down: down
                .iter()
                .take(MEMBERS_MAX)
                .map(|member| Down::of(member))
                .collect(),
            tags,
        }
    }

    pub(crate) fn to_json(&self) -> String {
        // Text and numbers can always be written.
        serde_json::to_string(self).unwrap_or_default() + "\n"
    }

    /// Where a socket at `bound` can look for the others.
    pub(crate) fn seeds(&self, bound: SocketAddr) -> Vec<SocketAddr> {
        let mut seeds = self.members.clone();
        seeds.retain(|it| it.is_ipv4() == bound.is_ipv4());
        seeds
    }

    /// Tells a node that has just started who was down before.
    pub(crate) fn restore(self, handle: &Handle) {
        for down in self.down {
            let since = Duration::try_from_secs_f64(down.since).unwrap_or_default();
            let id = NodeId::new(down.addr, down.generation);
            handle.remember(&id, UNIX_EPOCH + since, down.tags);
        }
    }
}

impl Down {
    fn of(member: &MemberView) -> Self {
        let since: Result<Duration, _> = member.since().duration_since(SystemTime::UNIX_EPOCH);
        Self {
            addr: member.id.socket_addr(),
            generation: member.id.generation(),
            since: since.unwrap_or_default().as_secs_f64(),
            tags: member.tags().clone(),
        }
    }
}
