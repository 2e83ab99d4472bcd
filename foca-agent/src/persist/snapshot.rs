//! The file of `--state`: what an agent still knows after a restart.

use std::fmt;
use std::net::SocketAddr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use foca_runtime_tokio::{Handle, MemberView, NodeId, State as MemberState};
use serde::{Deserialize, Serialize};

use crate::cli::args::RETENTION_DEFAULT;
use crate::tags::parse::{NAME, Tags};

/// Shortest time between two writes for changes of members.
pub(crate) const INTERVAL: Duration = Duration::from_secs(10);

/// Most members of each list.
const MEMBERS_MAX: usize = 64;

/// The end of the year 9999, which every platform's `SystemTime` can represent.
const SINCE_MAX: f64 = 253_402_300_799.0;

#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct State {
    /// Members to join through.
    members: Vec<SocketAddr>,
    /// Those that went last without a goodbye, so that alerts go on.
    down: Vec<Down>,
    /// Those set by hand.
    pub(crate) tags: Tags,
    /// Absent in files of earlier versions, which also ignore it.
    #[serde(skip_serializing_if = "Option::is_none")]
    owner: Option<Owner>,
}

/// The agent that a state file belongs to. The address is no part of it, because pods move.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub(crate) struct Owner {
    pub(crate) cluster: Option<String>,
    pub(crate) name: Option<String>,
}

impl Owner {
    /// This owner, named by its `name` tag if it has no name of its own.
    pub(crate) fn with_tags(&self, tags: &Tags) -> Self {
        let tag = tags.get(NAME).filter(|name| !name.is_empty());
        Self {
            cluster: self.cluster.clone(),
            name: self.name.as_ref().or(tag).cloned(),
        }
    }
}

impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.name {
            Some(name) => write!(f, "member {name:?}")?,
            None => f.write_str("an unnamed member")?,
        }
        match &self.cluster {
            Some(cluster) => write!(f, " of cluster {cluster:?}"),
            None => f.write_str(" of the unnamed cluster"),
        }
    }
}

#[derive(Debug, Deserialize, Serialize)]
struct Down {
    addr: SocketAddr,
    generation: u64,
    /// Seconds since the Unix epoch.
    since: f64,
    tags: Tags,
}

impl State {
    /// Takes over a loaded state. If it belongs to another agent, drops its peers and returns that
    /// agent. The tags stay, so that renaming a host never undrains it.
    pub(crate) fn claim(&mut self, owner: Owner) -> Option<Owner> {
        let other = self.owner.take().filter(|previous| *previous != owner);
        let keep = if other.is_some() { 0 } else { MEMBERS_MAX };
        self.members.truncate(keep);
        self.down.truncate(keep);
        self.owner = Some(owner);
        other
    }

    /// Members that the view lacks until another one answers. After a day nobody expects them.
    pub(crate) fn unmet(&self) -> Vec<SocketAddr> {
        let is_down = |addr: &SocketAddr| self.down.iter().any(|it| it.addr == *addr);
        let members = self.members.iter().copied();
        members.filter(|addr| !is_down(addr)).collect()
    }

    /// What a running agent wants to know later. `unmet` has those of [`State::unmet`].
    pub(crate) fn of(
        handle: &Handle,
        owner: Owner,
        tags: Tags,
        unmet: &mut Vec<SocketAddr>,
    ) -> Self {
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
            owner: Some(owner),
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
            let id = NodeId::new(down.addr, down.generation);
            handle.remember(&id, down.since(), down.tags);
        }
    }
}

impl Down {
    /// When the member failed. A time beyond the calendar counts as now.
    fn since(&self) -> SystemTime {
        if self.since > SINCE_MAX {
            return SystemTime::now();
        }
        UNIX_EPOCH + Duration::try_from_secs_f64(self.since).unwrap_or_default()
    }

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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::daemon::node::alone;

    fn owner(cluster: Option<&str>, name: Option<&str>) -> Owner {
        Owner {
            cluster: cluster.map(str::to_owned),
            name: name.map(str::to_owned),
        }
    }

    fn state(since: &str) -> State {
        let down =
            format!(r#"{{"addr":"127.0.0.9:2","generation":1,"since":{since},"tags":{{}}}}"#);
        let text =
            format!(r#"{{"members":["127.0.0.9:1"],"down":[{down}],"tags":{{"drain":"x"}}}}"#);
        serde_json::from_str(&text).unwrap()
    }

    #[test]
    fn another_owner_gets_the_tags_but_no_peers() {
        let first = owner(None, Some("a"));
        for (next, peers) in [
            (first.clone(), 1),
            (
                owner(None, None).with_tags(&[(NAME.to_owned(), "a".to_owned())].into()),
                1,
            ),
            (owner(None, Some("b")), 0),
            (owner(None, None), 0),
            (owner(Some("c"), Some("a")), 0),
        ] {
            let mut state = state("1");
            assert_eq!(state.claim(first.clone()), None, "a file without an owner");
            assert_eq!(state.claim(next).is_none(), peers == 1);
            assert_eq!((state.members.len(), state.down.len()), (peers, peers));
            assert_eq!(state.tags["drain"], "x");
        }
    }

    #[tokio::test]
    async fn any_time_of_failure_can_be_restored() {
        let handle = alone();
        for since in ["1e19", "9.2e18", "1e308", "253402300799", "-1", "0"] {
            assert!(
                state(since).down[0].since() <= UNIX_EPOCH + Duration::from_secs_f64(SINCE_MAX)
            );
            state(since).restore(&handle);
        }
    }
}
