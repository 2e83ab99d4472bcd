//! Contents of the `--state` file, which survive a restart.

use std::fmt;
use std::net::SocketAddr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use foca_runtime_tokio::{Handle, MemberView, NodeId, State as MemberState};
use serde::{Deserialize, Serialize};

use crate::cli::args::RETENTION_DEFAULT;
use crate::tags::parse::{NAME, Tags};
use crate::util::time::{UNIX_SECONDS_MAX, unix_seconds};

/// Minimum interval between writes of the state file that are caused by membership changes.
pub(crate) const INTERVAL: Duration = Duration::from_secs(10);

/// Maximum number of entries in each of the state file's two lists: peers to rejoin, and failed
/// members.
const MEMBERS_MAX: usize = 64;

#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct State {
    /// Addresses of the peers through which the agent rejoins after a restart.
    members: Vec<SocketAddr>,
    /// The most recently failed members, so that alerts about them outlast a restart.
    down: Vec<Down>,
    /// Tag overrides set at runtime.
    pub(crate) tags: Tags,
    /// The agent that wrote the file. Earlier versions neither write nor read this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    owner: Option<Owner>,
}

/// The identity of the agent that a state file belongs to. It excludes the agent's address, because
/// a rescheduled pod gets a new one.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub(crate) struct Owner {
    pub(crate) cluster: Option<String>,
    pub(crate) name: Option<String>,
}

impl Owner {
    /// Returns a copy of this owner. If the owner has no name, the copy takes its name from the
    /// `name` tag.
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
    /// When the member failed, in seconds since the Unix epoch.
    since: f64,
    tags: Tags,
}

impl State {
    /// Makes `owner` the owner of a loaded state. If the state belonged to another agent, drops the
    /// saved peers and returns the previous owner. The tags are kept, so that a renamed host does
    /// not lose a tag such as `drain`.
    pub(crate) fn claim(&mut self, owner: Owner) -> Option<Owner> {
        let other = self.owner.take().filter(|previous| *previous != owner);
        let keep = if other.is_some() { 0 } else { MEMBERS_MAX };
        self.members.truncate(keep);
        self.down.truncate(keep);
        self.owner = Some(owner);
        other
    }

    /// Returns the saved peers that are not recorded as failed.
    ///
    /// The node's view lacks these peers until it rejoins, so [`Self::capture`] needs this list to
    /// keep them in the state file.
    pub(crate) fn pending_peers(&self) -> Vec<SocketAddr> {
        let is_down = |addr: &SocketAddr| self.down.iter().any(|member| member.addr == *addr);
        let members = self.members.iter().copied();
        members.filter(|addr| !is_down(addr)).collect()
    }

    /// Returns the state to save for a running node.
    ///
    /// The addresses in `pending_peers`, initially those from [`State::pending_peers`], are saved
    /// too. This function clears that list once a peer is active or the node has run for a day.
    pub(crate) fn capture(
        handle: &Handle,
        owner: Owner,
        tags: Tags,
        pending_peers: &mut Vec<SocketAddr>,
    ) -> Self {
        let view = handle.view();
        let uptime = view.me().and_then(|me| me.since().elapsed().ok());
        if view.iter().any(|member| !member.is_me)
            || uptime.is_some_and(|time| time > RETENTION_DEFAULT)
        {
            pending_peers.clear();
        }
        pending_peers.retain(|addr| view.roster().all(|member| member.id.socket_addr() != *addr));
        // Sample the whole list, because neighbours may fail together.
        let step = view.len().div_ceil(MEMBERS_MAX).max(1);
        let active = view.iter().filter(|member| !member.is_me).step_by(step);
        let addr = |member: &MemberView| member.id.socket_addr();
        let members = active.map(addr).chain(pending_peers.iter().copied());
        // Fill up with departed members, which may be the first to return.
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
                .map(|member| Down::from_member(member))
                .collect(),
            tags,
            owner: Some(owner),
        }
    }

    pub(crate) fn to_json(&self) -> String {
        // Serializing strings and numbers cannot fail.
        serde_json::to_string(self).unwrap_or_default() + "\n"
    }

    /// Returns the saved peers of the same address family as `bound`.
    pub(crate) fn seeds(&self, bound: SocketAddr) -> Vec<SocketAddr> {
        let mut seeds = self.members.clone();
        seeds.retain(|seed| seed.is_ipv4() == bound.is_ipv4());
        seeds
    }

    /// Adds the saved failed members to the roster of a newly started node.
    pub(crate) fn restore(self, handle: &Handle) {
        for down in self.down {
            let id = NodeId::new(down.addr, down.generation);
            handle.remember(&id, down.since(), down.tags);
        }
    }
}

impl Down {
    /// Returns when the member failed, or the current time if the saved one is out of range.
    fn since(&self) -> SystemTime {
        if self.since > UNIX_SECONDS_MAX {
            return SystemTime::now();
        }
        UNIX_EPOCH + Duration::try_from_secs_f64(self.since).unwrap_or_default()
    }

    fn from_member(member: &MemberView) -> Self {
        Self {
            addr: member.id.socket_addr(),
            generation: member.id.generation(),
            since: unix_seconds(member.since()),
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
                state(since).down[0].since()
                    <= UNIX_EPOCH + Duration::from_secs_f64(UNIX_SECONDS_MAX)
            );
            state(since).restore(&handle);
        }
    }
}
