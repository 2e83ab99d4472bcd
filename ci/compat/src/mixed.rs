//! A member of either version.

use std::net::SocketAddr;

use foca_runtime::Instant;
use foca_sim::Machine;
use foca_sim::scenario::{Diary, Id, Participant, number};

use crate::{current, released};

/// What members use, where their version has it.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Uses {
    Membership,
    Metadata,
    MetadataAndSecret,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Version {
    Released,
    Today,
}

impl Version {
    /// Members with even numbers are of the released version.
    pub(crate) const fn of(number: usize) -> Self {
        match number % 2 {
            0 => Self::Released,
            _ => Self::Today,
        }
    }
}

/// Counts of completed queries.
#[derive(Debug, Default, Eq, PartialEq)]
pub(crate) struct Outcomes {
    pub(crate) answered: usize,
    /// Queries that failed the way they do with a peer that lacks them.
    pub(crate) unsupported: usize,
}

pub(crate) enum Mixed {
    Released(Box<released::Host>),
    Today(Box<current::Host>),
}

/// Calls the same function of whichever it is.
macro_rules! either {
    ($self:expr, $it:ident => $call:expr) => {
        match $self {
            Mixed::Released($it) => $call,
            Mixed::Today($it) => $call,
        }
    };
}
pub(crate) use either;

impl Mixed {
    pub(crate) fn new(
        version: Version,
        uses: Uses,
        id: Id,
        seed: u64,
        now: Instant,
        diary: Diary,
    ) -> Self {
        match version {
            Version::Released => {
                Self::Released(Box::new(Participant::start(&uses, id, seed, now, diary)))
            }
            Version::Today => {
                Self::Today(Box::new(Participant::start(&uses, id, seed, now, diary)))
            }
        }
    }

    pub(crate) const fn has_queries(&self) -> bool {
        match self {
            Self::Released(_) => released::Host::HAS_QUERIES,
            Self::Today(_) => current::Host::HAS_QUERIES,
        }
    }

    pub(crate) const fn has_metadata(&self) -> bool {
        match self {
            Self::Released(_) => released::Host::HAS_METADATA,
            Self::Today(_) => current::Host::HAS_METADATA,
        }
    }
}

impl Participant for Mixed {
    type Recipe = Uses;

    fn start(uses: &Uses, id: Id, seed: u64, now: Instant, diary: Diary) -> Self {
        let number = number(&id.addr).expect("an address of the simulator");
        Self::new(Version::of(number), *uses, id, seed, now, diary)
    }

    fn announce(&mut self, now: Instant, to: SocketAddr) {
        either!(self, it => it.announce(now, to));
    }

    fn know(&mut self, now: Instant, everybody: &[Id]) {
        either!(self, it => it.know(now, everybody));
    }

    fn leave(&mut self, now: Instant) {
        either!(self, it => it.leave(now));
    }

    fn identity(&self) -> Id {
        either!(self, it => it.identity())
    }

    fn listed(&self) -> Vec<Id> {
        either!(self, it => it.listed())
    }

    fn listed_len(&self) -> usize {
        either!(self, it => it.listed_len())
    }
}

impl Machine for Mixed {
    type Addr = SocketAddr;

    fn handle_datagram(&mut self, now: Instant, datagram: &[u8]) {
        either!(self, it => it.handle_datagram(now, datagram));
    }

    fn handle_timeout(&mut self, now: Instant) {
        either!(self, it => it.handle_timeout(now));
    }

    fn poll_transmit(&mut self, now: Instant, out: &mut [u8]) -> Option<(SocketAddr, usize)> {
        either!(self, it => it.poll_transmit(now, out))
    }

    fn poll_timeout(&self) -> Option<Instant> {
        either!(self, it => it.poll_timeout())
    }
}
