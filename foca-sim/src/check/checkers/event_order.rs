//! The `alternation` rule: membership events arrive in a valid order and agree with the member
//! table.

use std::collections::BTreeMap;

use foca_core::{Event, Instant};

use crate::check::checker::{Checker, Rule, Violation};
use crate::check::cluster::Cluster;
use crate::check::identity::Id;
use crate::check::trace::{Process, TraceEvent};

/// A peer's state, reconstructed from events.
#[derive(Clone, Copy, Debug, Default)]
struct PeerState {
    id: Option<Id>,
    up: bool,
    suspect: bool,
}

/// Reconstructs a node's member list from its events, and validates their order.
#[derive(Debug, Default)]
pub struct EventAccount {
    members: BTreeMap<u16, PeerState>,
    /// Whether the node has joined. `None` at the start and after an identity change.
    joined: Option<bool>,
    /// Whether the node reported that it dropped events. After that, its member list cannot be
    /// reconstructed, so its events are no longer checked.
    lost: bool,
}

#[derive(Default)]
pub(crate) struct Alternation {
    accounts: BTreeMap<Process, EventAccount>,
}

impl Checker for Alternation {
    fn handle_event(&mut self, at: Instant, entry: &TraceEvent) -> Result<(), Violation> {
        if let TraceEvent::IdentityReleased { process, .. } = entry {
            self.accounts.entry(*process).or_default().begin_anew();
        }
        let TraceEvent::Reported { process, event } = entry else {
            return Ok(());
        };
        let account = self.accounts.entry(*process).or_default();
        account.take(event).map_err(|expected| Violation {
            rule: Rule::Alternation,
            at,
            expected,
            seen: format!("{} reports {event:?}", process.addr),
        })
    }

    /// Checks that the member list reconstructed from each node's events has as many active peers
    /// as the node's member table.
    fn check_state(&mut self, cluster: &Cluster<'_>) -> Result<(), Violation> {
        for node in cluster.active_nodes() {
            let process = node.process();
            let account = self.accounts.get(&process);
            let Some(up) = account.and_then(EventAccount::up) else {
                continue;
            };
            let active = node.foca().members().len();
            if up != active {
                return Err(Violation {
                    rule: Rule::Alternation,
                    at: cluster.network.now(),
                    expected: format!("the events of {} agree with its member table", process.addr),
                    seen: format!("{up} active members by its events, {active} in its table"),
                });
            }
        }
        Ok(())
    }
}

impl EventAccount {
    /// Returns the number of active peers, or `None` if events were dropped.
    #[must_use]
    pub fn up(&self) -> Option<usize> {
        let up = self.members.values().filter(|member| member.up).count();
        (!self.lost).then_some(up)
    }

    /// Forgets whether the node has joined a cluster. Call this when the node leaves or changes its
    /// identity.
    pub const fn begin_anew(&mut self) {
        self.joined = None;
    }

    /// Applies the node's next event.
    ///
    /// # Errors
    ///
    /// Returns a description of the violated precondition if the event is out of order.
    pub fn take(&mut self, event: &Event<Id>) -> Result<(), String> {
        if self.lost {
            return Ok(());
        }
        match event {
            Event::Lost(_) => self.lost = true,
            Event::Joined if self.joined == Some(true) => {
                return Err("no second Joined without Alone in between".into());
            }
            Event::Joined => self.joined = Some(true),
            Event::Alone if self.joined == Some(false) => {
                return Err("Alone only after Joined".into());
            }
            Event::Alone | Event::Left | Event::Defunct => self.joined = Some(false),
            Event::MemberUp(id)
            | Event::MemberSuspect(id)
            | Event::MemberRefuted(id)
            | Event::MemberDown(id)
            | Event::MemberLeft(id)
            | Event::Renamed { to: id, .. } => {
                return self.members.entry(id.addr).or_default().take(event);
            }
            _ => {}
        }
        Ok(())
    }
}

impl PeerState {
    fn take(&mut self, event: &Event<Id>) -> Result<(), String> {
        let Self { id, up, suspect } = *self;
        let require = |holds: bool, what: &str| {
            if holds {
                Ok(())
            } else {
                Err(format!("{what} (state so far: {self:?})"))
            }
        };

        match *event {
            Event::MemberUp(peer) => {
                require(!up, "MemberUp only for a member that is not up")?;
                *self = Self {
                    id: Some(peer),
                    up: true,
                    suspect: false,
                };
            }
            Event::MemberSuspect(peer) => {
                require(
                    up && !suspect && id == Some(peer),
                    "MemberSuspect only for a member that is up and not yet suspected",
                )?;
                self.suspect = true;
            }
            Event::MemberRefuted(peer) => {
                require(
                    suspect && id == Some(peer),
                    "MemberRefuted only for a suspected member",
                )?;
                self.suspect = false;
            }
            Event::MemberDown(peer) | Event::MemberLeft(peer) => {
                require(
                    up && id == Some(peer),
                    "MemberDown and MemberLeft only for a member that is up",
                )?;
                *self = Self {
                    up: false,
                    suspect: false,
                    ..*self
                };
            }
            Event::Renamed { from, to } => {
                require(
                    from.addr == to.addr && from.life < to.life,
                    "Renamed only to a later generation at the same address",
                )?;
                require(
                    !up || id == Some(from),
                    "Renamed only from the listed generation",
                )?;
                *self = Self {
                    id: Some(to),
                    suspect: false,
                    ..*self
                };
            }
            _ => {}
        }
        Ok(())
    }
}
