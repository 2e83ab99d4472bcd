//! The members of the demonstration.

use std::hash::{BuildHasher as _, Hasher as _, RandomState};
use std::net::{Ipv4Addr, SocketAddr};

use foca_runtime_tokio::{Config, Event, Handle, NodeConfig, NodeId, PostcardCodec, State};
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::Failure;
use crate::commands::demo::row::{Belief, ProcessState, Row};
use crate::daemon::node::{Member, bind_to};
use crate::daemon::tasks::spawn;
use crate::tags::parse::Tags;

/// Queued events of all members. A member waits when the queue is full.
const OBSERVATIONS_MAX: usize = 1_024;

/// An event of one of the members.
pub(crate) struct Observation {
    pub(crate) at: Instant,
    /// The index of the member that reported it.
    pub(crate) observer: usize,
    pub(crate) event: Event<NodeId>,
}

/// All members, by index, including those that have ended.
pub(crate) struct Cluster {
    places: Vec<Place>,
    name: String,
    config: Config,
    observations: mpsc::Sender<Observation>,
}

/// One member, across its restarts.
struct Place {
    addr: SocketAddr,
    process: ProcessState,
    /// Kept after the member has ended, to ask what it knew.
    handle: Handle,
    member: Option<Member>,
}

/// Datagrams of all members since they started.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Traffic {
    pub(crate) sent: u64,
    pub(crate) received: u64,
}

impl Cluster {
    /// Creates a cluster without members, and the receiver of its events.
    pub(crate) fn new() -> (Self, mpsc::Receiver<Observation>) {
        let (sender, observations) = mpsc::channel(OBSERVATIONS_MAX);
        let cluster = Self {
            places: Vec::new(),
            name: unique_name(),
            config: Config::local(),
            observations: sender,
        };
        (cluster, observations)
    }

    /// Adds a member, which joins through the first one.
    pub(crate) fn add(&mut self) -> Result<(), Failure> {
        let any_port = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let place = self.settle(self.places.len(), any_port)?;
        self.places.push(place);
        Ok(())
    }

    /// Starts a member again at its address, without its memory.
    pub(crate) fn restart(&mut self, index: usize) -> Result<(), Failure> {
        let place = self.settle(index, self.places[index].addr)?;
        self.places[index] = place;
        Ok(())
    }

    fn settle(&self, index: usize, addr: SocketAddr) -> Result<Place, Failure> {
        let (socket, addr) = bind_to(addr)?;
        let config = NodeConfig::new(NodeId::starting_now(addr), PostcardCodec)
            .config(self.config.clone())
            .cluster(&self.name)
            .meta(&Tags::from([(
                "zone".to_owned(),
                zone_of(index).to_owned(),
            )]))
            .seeds(self.places.first().map(|first| first.addr));
        let member = Member::start(config, socket)?;
        let handle = member.handle.clone();
        spawn(listen(index, handle.clone(), self.observations.clone()));
        Ok(Place {
            addr,
            process: ProcessState::Running,
            handle,
            member: Some(member),
        })
    }

    /// Ends a member without a goodbye, as when its process dies.
    pub(crate) async fn kill(&mut self, index: usize) {
        let place = &mut self.places[index];
        place.process = ProcessState::Killed;
        if let Some(member) = place.member.take() {
            member.kill().await;
        }
    }

    /// Makes a member leave.
    pub(crate) fn leave(&mut self, index: usize) {
        self.places[index].process = ProcessState::Left;
        self.places[index].handle.leave();
    }

    pub(crate) fn addr(&self, index: usize) -> SocketAddr {
        self.places[index].addr
    }

    pub(crate) fn index_of(&self, id: &NodeId) -> Option<usize> {
        self.places
            .iter()
            .position(|place| place.addr == id.socket_addr())
    }

    /// Whether the process with exactly this identity is running.
    pub(crate) fn is_running(&self, id: &NodeId) -> bool {
        self.running()
            .any(|index| self.places[index].handle.identity() == *id)
    }

    /// The indices of the active members.
    fn running(&self) -> impl Iterator<Item = usize> {
        let places = self.places.iter().enumerate();
        places
            .filter(|(_, place)| place.process == ProcessState::Running)
            .map(|(index, _)| index)
    }

    /// Whether each active member lists exactly the active ones.
    pub(crate) fn is_complete(&self) -> bool {
        let others = self.running().count().saturating_sub(1);
        self.running()
            .all(|index| self.places[index].handle.members_count() == others)
    }

    /// Whether all other active members believe this of a member.
    pub(crate) fn all_believe(&self, of: usize, belief: Belief) -> bool {
        self.running()
            .filter(|observer| *observer != of)
            .all(|observer| self.belief(observer, of) == belief)
    }

    fn belief(&self, observer: usize, of: usize) -> Belief {
        if observer == of {
            return Belief::Itself;
        }
        match self.places[observer].handle.member(self.places[of].addr) {
            None => Belief::Unknown,
            Some(member) => match member.state {
                State::Alive => Belief::Up,
                State::Suspect => Belief::Suspect,
                State::Down => Belief::Down,
                State::Left => Belief::Left,
            },
        }
    }

    /// The zone that a member tells about itself, as the first active one knows it.
    fn known_zone(&self, of: usize) -> Option<char> {
        let observer = self.running().next()?;
        let view = self.places[observer].handle.view();
        let member = view.get(&self.places[of].addr)?;
        member.tag("zone").chars().next()
    }

    pub(crate) fn traffic(&self) -> Vec<Traffic> {
        let of_place = |place: &Place| {
            let stats = place.handle.driver_stats();
            Traffic {
                sent: stats.datagrams_sent,
                received: stats.datagrams_received,
            }
        };
        self.places.iter().map(of_place).collect()
    }

    /// The table rows, without datagrams per second.
    pub(crate) fn rows(&self) -> Vec<Row> {
        let row = |observer: usize| {
            let place = &self.places[observer];
            Row {
                number: observer + 1,
                port: place.addr.port(),
                zone: self.known_zone(observer),
                process: place.process,
                active: place.handle.members_count() + 1,
                sent_per_s: None,
                received_per_s: None,
                beliefs: (0..self.places.len())
                    .map(|of| self.belief(observer, of))
                    .collect(),
            }
        };
        (0..self.places.len()).map(row).collect()
    }
}

async fn listen(observer: usize, handle: Handle, observations: mpsc::Sender<Observation>) {
    while let Some(event) = handle.next_event().await {
        let at = Instant::now();
        let observation = Observation {
            at,
            observer,
            event,
        };
        if observations.send(observation).await.is_err() {
            return;
        }
    }
}

/// The zones take turns.
const fn zone_of(index: usize) -> &'static str {
    ["a", "b", "c"][index % 3]
}

/// Unique, because another demonstration on this host may get a port that was ours.
fn unique_name() -> String {
    // The hash of nothing, under keys that the standard library draws at random.
    let random = RandomState::new().build_hasher().finish();
    format!("demo {} {random}", std::process::id())
}
