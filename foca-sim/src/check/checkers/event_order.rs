//! The `alternation` rule: membership events arrive in a valid order and agree with the member
//! table.

use std::collections::BTreeMap;

use foca_core::{Event, Instant};

use crate::check::checker::{Checker, Rule, Violation};
use crate::check::cluster::Stage;
use crate::check::identity::Id;
use crate::check::trace::{Happening, Process};

/// A peer's state, reconstructed from events.
#[derive(Clone, Copy, Debug, Default)]
struct Told {
    id: Option<Id>,
    up: bool,
    suspect: bool,
}

/// Reconstructs a node's member list from its events, and validates their order.
#[derive(Debug, Default)]
pub struct EventAccount {
    members: BTreeMap<u16, Told>,
    /// Whether the node has joined. `None` at the start and after an identity change.
    joined: Option<bool>,
    /// Whether the node reported dropped events, after which nothing can be checked.
    lost: bool,
}

#[derive(Default)]
pub(crate) struct Alternation {
    accounts: BTreeMap<Process, EventAccount>,
}

impl Checker for Alternation {
    fn hear(&mut self, at: Instant, happening: &Happening) -> Result<(), Violation> {
        if let Happening::Ended { process, .. } = happening {
            self.accounts.entry(*process).or_default().begin_anew();
        }
        let Happening::Reported { process, event } = happening else {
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

    /// Compares the number of active members according to the events with the member table.
    fn look(&mut self, stage: &Stage<'_>) -> Result<(), Violation> {
        for subject in stage.participants() {
            let process = subject.process();
            let account = self.accounts.get(&process);
            let Some(up) = account.and_then(EventAccount::up) else {
                continue;
            };
            let active = subject.foca().members().len();
            if up != active {
                return Err(Violation {
                    rule: Rule::Alternation,
                    at: stage.network.now(),
                    expected: format!("the events of {} add up to its members", process.addr),
                    seen: format!("{up} members are up by its events, {active} by its table"),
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
        let up = self.members.values().filter(|it| it.up).count();
        (!self.lost).then_some(up)
    }

    /// Resets the join state. Call this when the node leaves or changes its identity.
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
                return Err("Joined comes once, until Alone".into());
            }
            Event::Joined => self.joined = Some(true),
            Event::Alone if self.joined == Some(false) => {
                return Err("Alone comes after Joined".into());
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

impl Told {
    fn take(&mut self, event: &Event<Id>) -> Result<(), String> {
        let Self { id, up, suspect } = *self;
        let need = |holds: bool, what: &str| match holds {
            true => Ok(()),
            false => Err(format!("{what} (told so far: {self:?})")),
        };
        match *event {
            Event::MemberUp(of) => {
                need(!up, "MemberUp comes for who is not up")?;
                *self = Self {
                    id: Some(of),
                    up: true,
                    suspect: false,
                };
            }
            Event::MemberSuspect(of) => {
                need(
                    up && !suspect && id == Some(of),
                    "MemberSuspect comes for who is up",
                )?;
                self.suspect = true;
            }
            Event::MemberRefuted(of) => {
                need(
                    suspect && id == Some(of),
                    "MemberRefuted comes for who is suspected",
                )?;
                self.suspect = false;
            }
            Event::MemberDown(of) | Event::MemberLeft(of) => {
                need(
                    up && id == Some(of),
                    "MemberDown and MemberLeft come for who is up",
                )?;
                *self = Self {
                    up: false,
                    suspect: false,
                    ..*self
                };
            }
            Event::Renamed { from, to } => {
                need(
                    from.addr == to.addr && from.life < to.life,
                    "later lives replace earlier",
                )?;
                need(
                    !up || id == Some(from),
                    "Renamed begins with the life that is known",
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
