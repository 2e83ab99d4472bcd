//! Contents of the `--state` file, which survive a restart.
//!
//! The file records each outage whose members are not all accounted for. Otherwise, after another
//! restart, the agent's latest peers would seem to have kept running during that outage.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use foca_agent_api::tag::NAME;
use foca_agent_os::time::{UNIX_SECONDS_MAX, unix_seconds};
use foca_runtime_tokio::{Handle, MemberView, NodeId, State as MemberState, View};
use serde::{Deserialize, Serialize};

use crate::metrics::{STATE_MEMBERS_OMITTED, STATE_TAGS_OMITTED};
use crate::options::run_args::RETENTION_DEFAULT;
use crate::persist::local_tags::Layers;
use crate::tags::Tags;

/// Minimum interval between writes of the state file that are caused by membership changes.
pub(crate) const INTERVAL: Duration = Duration::from_secs(10);

/// Maximum number of entries in each of the state file's lists.
const MEMBERS_MAX: usize = 64;

/// Maximum size of the saved tags of one active peer. It keeps the file within the size that every
/// version reads.
const ACTIVE_TAGS_BYTES_MAX: usize = 16 * 1_024;

/// The same limit for a member that has left. The other lists leave little of that size.
const LEFT_TAGS_BYTES_MAX: usize = 1_024;

/// The bytes that count towards those limits for each tag, besides its key and its value.
const TAG_OVERHEAD_BYTES: usize = 6;

#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct State {
    /// Addresses of the peers through which the agent rejoins after a restart.
    members: Vec<SocketAddr>,
    /// The most recently failed members, so that alerts about them outlast a restart.
    down: Vec<Departed>,
    /// The members that left most recently, so that `keys` still reports them after a rollout. They
    /// have their own key, because earlier versions take every entry of `down` for a failure.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    left: Vec<Departed>,
    /// A sample of the active peers, which are reported if they are missing after a restart.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    active: Vec<Active>,
    /// The outages after which a member of `active` is still expected, or one of `down` is missing.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    outages: Vec<Outage>,
    /// Tag overrides set at runtime.
    pub(crate) tags: Tags,
    /// The configured values that `tags` override, so that a start notices if one has changed.
    #[serde(skip_serializing_if = "Tags::is_empty")]
    overridden: Tags,
    /// The agent that wrote the file.
    #[serde(skip_serializing_if = "Option::is_none")]
    owner: Option<Owner>,
}

/// The identity of the agent that a state file belongs to. It excludes the agent's address, because
/// a rescheduled pod gets a new one.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct Owner {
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
struct Departed {
    addr: SocketAddr,
    generation: u64,
    /// When the member departed, in seconds since the Unix epoch.
    since: f64,
    tags: Tags,
}

#[derive(Debug, Deserialize, Serialize)]
struct Active {
    addr: SocketAddr,
    generation: u64,
    tags: Tags,
}

#[derive(Debug, Deserialize, Serialize)]
struct Outage {
    /// The generation of the agent's first process after the outage.
    first_start: u64,
    /// The addresses and generations of the peers that were active before it.
    peers: Vec<(SocketAddr, u64)>,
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
        self.left.truncate(keep);
        self.active.truncate(keep);
        self.outages.truncate(keep);
        self.owner = Some(owner);
        other
    }

    /// Drops the saved overrides whose configured value has changed, and returns the rest on top of
    /// `configured`. An override without a recorded value stays.
    pub(crate) fn configure_tags(&mut self, configured: Tags) -> Layers {
        let mut layers = Layers {
            configured: configured.clone(),
            overrides: self.tags.clone(),
        };
        layers.configured.append(&mut self.overridden);
        layers.set_configured(configured);
        self.tags.clone_from(&layers.overrides);
        self.overridden = layers.overridden();
        layers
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
        layers: Layers,
        pending_peers: &mut Vec<SocketAddr>,
    ) -> Self {
        // Read this first, so that an expected member that reappears meanwhile is in the view.
        let diagnostics = handle.diagnostics();
        let view = handle.view();

        let uptime = view.me().and_then(|me| me.since().elapsed().ok());
        if view.iter().any(|member| !member.is_me)
            || uptime.is_some_and(|time| time > RETENTION_DEFAULT)
        {
            pending_peers.clear();
        }
        pending_peers.retain(|addr| view.roster().all(|member| member.id.socket_addr() != *addr));

        let peers = sample_peers(&view);
        let addr = |member: &MemberView| member.id.socket_addr();
        let members = peers.iter().map(|member| addr(member));
        let members = members.chain(pending_peers.iter().copied());
        // Fill up with departed members, which may be the first to return.
        let members = members.chain(view.gone().map(addr));

        Self {
            members: members.take(MEMBERS_MAX).collect(),
            active: diagnostics
                .expected_members
                .iter()
                .chain(&peers)
                .take(MEMBERS_MAX)
                .map(|member| Active::from_member(member))
                .collect(),
            down: latest_departed(&view, MemberState::Down, usize::MAX),
            left: latest_departed(&view, MemberState::Left, LEFT_TAGS_BYTES_MAX),
            outages: diagnostics.outages.into_iter().map(Outage::new).collect(),
            overridden: layers.overridden(),
            tags: layers.overrides,
            owner: Some(owner),
        }
    }

    pub(crate) fn to_json(&self) -> String {
        // Serializing strings and numbers cannot fail.
        serde_json::to_string(self).unwrap_or_default() + "\n"
    }

    /// Returns the saved peers of the same address family as `bound`.
    pub fn seeds(&self, bound: SocketAddr) -> Vec<SocketAddr> {
        let mut seeds = self.members.clone();
        // Once one peer has returned after an outage, `members` lacks those that are still expected.
        let expected = self.active.iter().map(|peer| peer.addr);
        seeds.extend(expected.filter(|addr| !self.members.contains(addr)));
        seeds.retain(|seed| seed.is_ipv4() == bound.is_ipv4());
        seeds
    }

    /// Makes a newly started node expect the saved active members, and list the departed ones.
    pub fn restore(self, handle: &Handle) {
        for down in self.down {
            let id = NodeId::new(down.addr, down.generation);
            handle.remember(&id, down.since(), down.tags);
        }
        for left in self.left {
            let id = NodeId::new(left.addr, left.generation);
            handle.remember_left(&id, left.since(), left.tags);
        }
        let active = self.active.into_iter();
        handle.expect_members(
            self.outages.into_iter().map(Outage::into_parts).collect(),
            active.map(|peer| (NodeId::new(peer.addr, peer.generation), peer.tags)),
        );
    }
}

/// Returns up to [`MEMBERS_MAX`] active peers from all over the list, because neighbours may fail
/// together.
fn sample_peers(view: &View) -> Vec<Arc<MemberView>> {
    let is_peer = |member: &Arc<MemberView>| member.state.is_active() && !member.is_me;
    let peers: Vec<_> = view.roster().filter(is_peer).collect();
    let len = peers.len().min(MEMBERS_MAX);
    (0..len)
        .map(|index| Arc::clone(&peers[index * peers.len() / len]))
        .collect()
}

/// Returns up to [`MEMBERS_MAX`] peers that have departed in `state`, the latest first.
fn latest_departed(view: &View, state: MemberState, tags_bytes_max: usize) -> Vec<Departed> {
    let is_wanted = |member: &Arc<MemberView>| member.state == state && !member.is_me;
    let mut members: Vec<_> = view.roster().filter(is_wanted).collect();
    members.sort_by_key(|member| std::cmp::Reverse(member.since()));
    STATE_MEMBERS_OMITTED.add(members.len().saturating_sub(MEMBERS_MAX) as u64);
    members
        .iter()
        .take(MEMBERS_MAX)
        .map(|member| Departed::from_member(member, tags_bytes_max))
        .collect()
}

/// Returns the member's tags, or only its name if they exceed `bytes_max`.
fn saved_tags(member: &MemberView, bytes_max: usize) -> Tags {
    let mut tags = member.tags().clone();
    let sizes = tags
        .iter()
        .map(|(key, value)| key.len() + value.len() + TAG_OVERHEAD_BYTES);
    if sizes.sum::<usize>() > bytes_max {
        tags.retain(|key, value| key == NAME && value.len() <= bytes_max);
        STATE_TAGS_OMITTED.add(1);
    }
    tags
}

impl Active {
    fn from_member(member: &MemberView) -> Self {
        Self {
            addr: member.id.socket_addr(),
            generation: member.id.generation(),
            tags: saved_tags(member, ACTIVE_TAGS_BYTES_MAX),
        }
    }
}

impl Outage {
    fn new((first_start, peers): (u64, Vec<NodeId>)) -> Self {
        let peers = peers.iter().map(|id| (id.socket_addr(), id.generation()));
        Self {
            first_start,
            peers: peers.collect(),
        }
    }

    fn into_parts(self) -> (u64, Vec<NodeId>) {
        let peers = self.peers.into_iter();
        let peers = peers.map(|(addr, generation)| NodeId::new(addr, generation));
        (self.first_start, peers.collect())
    }
}

impl Departed {
    /// Returns when the member departed, or the current time if the saved one is out of range.
    fn since(&self) -> SystemTime {
        if self.since > UNIX_SECONDS_MAX {
            return SystemTime::now();
        }
        UNIX_EPOCH + Duration::try_from_secs_f64(self.since).unwrap_or_default()
    }

    fn from_member(member: &MemberView, tags_bytes_max: usize) -> Self {
        Self {
            addr: member.id.socket_addr(),
            generation: member.id.generation(),
            since: unix_seconds(member.since()),
            tags: saved_tags(member, tags_bytes_max),
        }
    }
}

#[cfg(test)]
mod tests {
    use foca_agent_support::{alone, started};

    use super::*;

    fn owner(cluster: Option<&str>, name: Option<&str>) -> Owner {
        Owner {
            cluster: cluster.map(str::to_owned),
            name: name.map(str::to_owned),
        }
    }

    fn state(since: &str) -> State {
        let down =
            format!(r#"{{"addr":"127.0.0.9:2","generation":1,"since":{since},"tags":{{}}}}"#);
        let left = down.replace(":2", ":4");
        let active = r#"{"addr":"127.0.0.9:1","generation":1,"tags":{"name":"db3","role":"db"}}"#;
        let text = format!(
            r#"{{"members":["127.0.0.9:1"],"down":[{down}],"left":[{left}],"active":[{active}],"tags":{{"drain":"x"}}}}"#
        );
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
            assert_eq!((state.active.len(), state.left.len()), (peers, peers));
            assert_eq!(state.tags["drain"], "x");
        }
    }

    #[test]
    fn saved_override_yields_to_a_value_that_was_configured_later() {
        let drain = |value: &str| Tags::from([("drain".to_owned(), value.to_owned())]);
        // This file does not record what its tags override.
        let mut state = state("1");
        for (configured, expected) in [("a", "x"), ("a", "x"), ("b", "b"), ("a", "a")] {
            let layers = state.configure_tags(drain(configured));
            assert_eq!(layers.merged(), drain(expected));
            state = serde_json::from_str(&state.to_json()).unwrap();
        }
    }

    #[test]
    fn expected_peer_is_a_seed_unless_it_is_listed_unreachable_or_foreign() {
        let (listed, expected) = ("127.0.0.9:1", "127.0.0.9:3");
        for (addr, name, seeds) in [
            (expected, "a", &[listed, expected][..]),
            (listed, "a", &[listed]),
            ("[::1]:3", "a", &[listed]),
            (expected, "b", &[]),
        ] {
            let mut state = state("1");
            state.active[0].addr = addr.parse().unwrap();
            state.claim(owner(None, Some("a")));
            state.claim(owner(None, Some(name)));
            let seeds: Vec<SocketAddr> = seeds.iter().map(|it| it.parse().unwrap()).collect();
            assert_eq!(state.seeds(([127, 0, 0, 1], 1).into()), seeds);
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

    #[tokio::test(start_paused = true)]
    async fn saved_peer_stays_saved_until_it_is_down() {
        let handle = started(|config| config.retain_departed(RETENTION_DEFAULT));
        state("1").restore(&handle);
        let capture = || {
            State::capture(
                &handle,
                Owner::default(),
                Layers::default(),
                &mut Vec::new(),
            )
        };
        tokio::time::sleep(Duration::from_secs(59)).await;
        assert_eq!(capture().active[0].tags["name"], "db3");
        tokio::time::sleep(Duration::from_secs(2)).await;
        let state = capture();
        assert_eq!((state.active.len(), state.down.len()), (0, 1));
        assert_eq!(state.down[0].tags["role"], "db");
    }

    #[tokio::test(start_paused = true)]
    async fn outage_is_saved_while_its_member_is_expected_or_missing() {
        let start = || started(|config| config.retain_departed(RETENTION_DEFAULT));
        let first = start();
        state("1").restore(&first);
        let db3 = NodeId::new("127.0.0.9:1".parse().unwrap(), 1);
        let outages = [(first.identity().generation(), vec![db3])];
        let mut handle = first;
        for seconds in [0, 61, 0] {
            tokio::time::sleep(Duration::from_secs(seconds)).await;
            let state = save(&handle);
            handle = start();
            state.restore(&handle);
            tokio::task::yield_now().await;
            assert_eq!(handle.diagnostics().outages, outages);
        }
        assert!(handle.forget(&db3));
        assert!(save(&handle).outages.is_empty());
    }

    fn save(handle: &Handle) -> State {
        let state = State::capture(handle, Owner::default(), Layers::default(), &mut Vec::new());
        serde_json::from_str(&state.to_json()).unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn member_that_left_is_restored_for_the_rest_of_its_time() {
        let minutes = |count: u64| Duration::from_secs(60 * count);
        let start = |time| started(|it| it.retain_departed(RETENTION_DEFAULT).retain_left(time));
        let since = unix_seconds(SystemTime::now() - minutes(50)).to_string();

        let handle = start(minutes(60));
        state(&since).restore(&handle);
        tokio::time::sleep(minutes(9)).await;
        let saved = save(&handle);
        assert_eq!(saved.left[0].addr.port(), 4);
        assert!((saved.left[0].since - state(&since).left[0].since).abs() < 0.01);
        assert!(saved.down.iter().all(|down| down.addr.port() != 4));
        tokio::time::sleep(minutes(2)).await;
        assert!(save(&handle).left.is_empty());

        let handle = start(minutes(49));
        saved.restore(&handle);
        assert!(save(&handle).left.is_empty());
    }

    #[tokio::test]
    async fn members_that_left_have_limits_of_their_own() {
        let handle = started(|config| config.retain_departed(RETENTION_DEFAULT));
        let id = |port| NodeId::new(([127, 0, 0, 9], port).into(), 1);
        let ago = |seconds: u16| SystemTime::now() - Duration::from_secs(seconds.into());
        let large = "x".repeat(LEFT_TAGS_BYTES_MAX);
        assert!(handle.remember(&id(999), ago(999), [("large", &large)]));
        for port in 1..=100 {
            let role = if port == 1 { &large } else { "db" };
            let tags = [("name", &*format!("db{port}")), ("role", role)];
            assert!(handle.remember_left(&id(port), ago(port), tags));
        }

        let saved = save(&handle);
        assert_eq!(saved.down[0].tags["large"], large);
        assert!(saved.left.iter().map(|left| left.addr.port()).eq(1..=64));
        assert_eq!(saved.left[0].tags.values().collect::<Vec<_>>(), ["db1"]);
        assert_eq!(saved.left[1].tags["role"], "db");
        assert!(STATE_MEMBERS_OMITTED.get() >= 36);
    }

    #[tokio::test]
    async fn peer_with_large_tags_keeps_only_its_name() {
        let handle = alone();
        let large = "x".repeat(ACTIVE_TAGS_BYTES_MAX);
        let tags = [("name", "db3"), ("large", &large)];
        handle.set_tags(tags).unwrap();
        let view = handle.wait_until(|view| view.me().is_some_and(|me| me.name() == "db3"));
        let saved = Active::from_member(view.await.unwrap().me().unwrap());
        assert_eq!(saved.tags.values().collect::<Vec<_>>(), ["db3"]);
        assert!(STATE_TAGS_OMITTED.get() > 0);
    }

    #[test]
    fn sample_is_full_and_spans_the_list() {
        for (size, expected) in [(0, 0), (64, 64), (65, 64), (1_000, 64)] {
            let ids = (0..size).map(|port| NodeId::new(([10, 0, 0, 1], port).into(), 1));
            let sample = sample_peers(&View::from_iter(ids));
            let mut ports: Vec<_> = sample
                .iter()
                .map(|peer| peer.id.socket_addr().port())
                .collect();
            ports.dedup();
            assert_eq!(ports.len(), expected);
            assert!(ports.last().is_none_or(|last| *last > size / 10 * 9));
        }
    }
}
