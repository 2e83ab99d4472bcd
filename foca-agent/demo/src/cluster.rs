//! The in-process cluster of the demo.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, Hasher as _, RandomState};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use foca_agent_os::error::Failure;
use foca_agent_os::node::spawn_node;
use foca_agent_os::tasks::spawn;
use foca_runtime_tokio::io::BoundSockets;
use foca_runtime_tokio::{
    Config, Event, Handle, NodeConfig, NodeId, PostcardCodec, State, Transports, register,
};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use crate::row::{PeerState, ProcessState, Row};

/// Capacity of the event queue that all demo members share. While it is full, their events wait.
const OBSERVATIONS_MAX: usize = 1_024;

/// A membership event reported by one demo member.
pub(crate) struct Observation {
    pub(crate) at: Instant,
    /// The index of the member that reported it.
    pub(crate) observer: usize,
    pub(crate) event: Event<NodeId>,
}

/// All demo members, by index, including those that have stopped.
pub(crate) struct Cluster {
    slots: Vec<Slot>,
    name: String,
    observations: mpsc::Sender<Observation>,
}

/// The address and state of one demo member. The address stays the same when the member restarts.
struct Slot {
    addr: SocketAddr,
    process: ProcessState,
    /// The member's handle. It is kept after the member has stopped, so that its final view can be
    /// read.
    handle: Handle,
    driver: Option<JoinHandle<io::Result<()>>>,
}

/// Datagram counters of one member since it started.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Traffic {
    pub(crate) sent: u64,
    pub(crate) received: u64,
}

impl Cluster {
    /// Creates a cluster without members. Returns it with the receiver for its members' events.
    pub(crate) fn new() -> (Self, mpsc::Receiver<Observation>) {
        let (sender, observations) = mpsc::channel(OBSERVATIONS_MAX);
        let cluster = Self {
            slots: Vec::new(),
            name: unique_name(),
            observations: sender,
        };
        (cluster, observations)
    }

    /// Starts a new member, with the cluster's first member as its seed.
    pub(crate) fn add(&mut self) -> Result<(), Failure> {
        let any_port = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let slot = self.start_member(self.slots.len(), any_port)?;
        self.slots.push(slot);
        Ok(())
    }

    /// Restarts a member at the same address, with empty state.
    pub(crate) fn restart(&mut self, index: usize) -> Result<(), Failure> {
        let slot = self.start_member(index, self.slots[index].addr)?;
        self.slots[index] = slot;
        Ok(())
    }

    fn start_member(&self, index: usize, addr: SocketAddr) -> Result<Slot, Failure> {
        let socket = BoundSockets::bind_raw(addr, Transports::Udp)
            .and_then(register)
            .map_err(|error| Failure::Bind { addr, error })?;
        let addr = socket.local_addr();
        let config = NodeConfig::new(NodeId::starting_now(addr), PostcardCodec)
            .config(Config::local())
            .cluster(&self.name)
            .meta(&BTreeMap::from([(
                "zone".to_owned(),
                zone_for(index).to_owned(),
            )]))
            .seeds(self.slots.first().map(|first| first.addr));
        let (handle, driver) =
            spawn_node(socket, config).map_err(|error| Failure::Running(error.to_string()))?;
        spawn(forward_events(
            index,
            handle.clone(),
            self.observations.clone(),
        ));
        Ok(Slot {
            addr,
            process: ProcessState::Running,
            handle,
            driver: Some(driver),
        })
    }

    /// Stops a member without a graceful leave, to simulate a crash.
    pub(crate) async fn kill(&mut self, index: usize) {
        let slot = &mut self.slots[index];
        slot.process = ProcessState::Killed;
        if let Some(driver) = slot.driver.take() {
            driver.abort();
            // Wait for the task, so that the socket is closed.
            let _ = driver.await;
        }
    }

    /// Starts the graceful leave of a member.
    pub(crate) fn leave(&mut self, index: usize) {
        self.slots[index].process = ProcessState::Left;
        self.slots[index].handle.leave();
    }

    pub(crate) fn addr(&self, index: usize) -> SocketAddr {
        self.slots[index].addr
    }

    pub(crate) fn index_of(&self, id: &NodeId) -> Option<usize> {
        self.slots
            .iter()
            .position(|slot| slot.addr == id.socket_addr())
    }

    /// Returns whether a member with exactly this identity is running.
    pub(crate) fn is_running(&self, id: &NodeId) -> bool {
        self.running()
            .any(|index| self.slots[index].handle.identity() == *id)
    }

    /// Returns the indices of the running members.
    fn running(&self) -> impl Iterator<Item = usize> {
        let slots = self.slots.iter().enumerate();
        slots
            .filter(|(_, slot)| slot.process == ProcessState::Running)
            .map(|(index, _)| index)
    }

    /// Returns whether every running member counts as many active members as are actually running.
    pub(crate) fn is_complete(&self) -> bool {
        let others = self.running().count().saturating_sub(1);
        self.running()
            .all(|index| self.slots[index].handle.members().len() == others)
    }

    /// Returns whether every running member other than `subject` lists `subject` in the given
    /// state.
    pub(crate) fn all_list_as(&self, subject: usize, peer_state: PeerState) -> bool {
        self.running()
            .filter(|observer| *observer != subject)
            .all(|observer| self.peer_state(observer, subject) == peer_state)
    }

    fn peer_state(&self, observer: usize, subject: usize) -> PeerState {
        if observer == subject {
            return PeerState::Itself;
        }
        match self.slots[observer].handle.member(self.slots[subject].addr) {
            None => PeerState::Unknown,
            Some(member) => match member.state {
                State::Alive => PeerState::Up,
                State::Suspect => PeerState::Suspect,
                State::Down => PeerState::Down,
                State::Left => PeerState::Left,
            },
        }
    }

    /// Returns a member's `zone` tag as seen by the first running member.
    fn known_zone(&self, subject: usize) -> Option<char> {
        let observer = self.running().next()?;
        let view = self.slots[observer].handle.view();
        let member = view.get(&self.slots[subject].addr)?;
        member.tag("zone").chars().next()
    }

    pub(crate) fn traffic(&self) -> Vec<Traffic> {
        let slot_traffic = |slot: &Slot| {
            let stats = slot.handle.driver_stats();
            Traffic {
                sent: stats.datagrams_sent,
                received: stats.datagrams_received,
            }
        };
        self.slots.iter().map(slot_traffic).collect()
    }

    /// Returns one table row per member, without datagram rates.
    pub(crate) fn rows(&self) -> Vec<Row> {
        let row = |observer: usize| {
            let slot = &self.slots[observer];
            Row {
                number: observer + 1,
                port: slot.addr.port(),
                zone: self.known_zone(observer),
                process: slot.process,
                active: slot.handle.members().len() + 1,
                sent_per_s: None,
                received_per_s: None,
                peer_states: (0..self.slots.len())
                    .map(|subject| self.peer_state(observer, subject))
                    .collect(),
            }
        };
        (0..self.slots.len()).map(row).collect()
    }
}

async fn forward_events(observer: usize, handle: Handle, observations: mpsc::Sender<Observation>) {
    while let Some(event) = handle.events().next().await {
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

/// Returns the `zone` tag of the member at `index`. Members are assigned to zones round-robin.
const fn zone_for(index: usize) -> &'static str {
    ["a", "b", "c"][index % 3]
}

/// Returns a unique cluster name, because another demo on this host may reuse one of our ports.
fn unique_name() -> String {
    // `RandomState` is randomly keyed, so even the hash of no input is random.
    let random = RandomState::new().build_hasher().finish();
    format!("demo {} {random}", std::process::id())
}
