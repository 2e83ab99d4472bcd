//! The membership changes that wait for their handlers.
//!
//! They are not kept in the order of their arrival, because then an alert would wait until slow
//! handlers had worked through a whole rollout. Nor do they merge into the latest state, because a
//! return would then hide the departure before it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use foca_runtime_tokio::{MemberView, RosterChange};

use crate::cli::handler_spec::{FAILED, Handler, JOIN, LEAVE, MEMBER_EVENTS, REAP, UPDATE};
use crate::handlers::member_changes::{MemberTracker, key};

/// Number of waiting lines at which the backlog is full.
const WAITING_LINES_MAX: usize = 100_000;

const DEPARTURES: [&str; 2] = [LEAVE, FAILED];

/// A run's event and the index of its handler, with the members for its input.
pub(crate) type Run = (&'static str, usize, Vec<Arc<MemberView>>);

/// The place of a line. A later line replaces the one in its slot, so flapping adds none.
#[derive(Clone, Copy, Eq, Ord, PartialEq, PartialOrd)]
struct Slot {
    event: &'static str,
    handler: usize,
    addr: SocketAddr,
}

/// The waiting lines of one name, each with the round in which its slot was filled.
#[derive(Default)]
struct Lines(BTreeMap<Slot, (u64, Arc<MemberView>)>);

impl Lines {
    /// Returns whether `slot` has a departure that no join has followed.
    fn is_still_gone(&self, slot: Slot) -> bool {
        let event = JOIN;
        DEPARTURES.contains(&slot.event) && !self.0.contains_key(&Slot { event, ..slot })
    }

    /// Returns the round and the handler of each departure that a join has followed. Names with
    /// equal turns were gone together. An empty turn means the next batch.
    fn turn(&self) -> BTreeSet<(u64, usize)> {
        let joins = self.0.keys().filter(|slot| slot.event == JOIN);
        let has_join: BTreeSet<_> = joins.map(|slot| slot.handler).collect();
        let mut turn = BTreeSet::new();
        for (&slot, &(round, _)) in &self.0 {
            if !DEPARTURES.contains(&slot.event) || !has_join.contains(&slot.handler) {
                continue;
            }
            // This departure cannot wait. It may remove the whole name, so the joins must follow.
            if self.is_still_gone(slot) {
                return BTreeSet::new();
            }
            turn.insert((round, slot.handler));
        }
        turn
    }
}

#[derive(Default)]
pub(crate) struct Backlog {
    handlers: Vec<Handler>,
    tracker: MemberTracker,
    names: BTreeMap<String, Lines>,
    /// The number of lines in `names`.
    len: usize,
    /// A join ends a round, so members that departed in one round were gone together.
    round: u64,
}

impl Backlog {
    pub(crate) fn new(handlers: Vec<Handler>) -> Self {
        Self {
            handlers,
            ..Self::default()
        }
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub(crate) const fn is_full(&self) -> bool {
        self.len >= WAITING_LINES_MAX
    }

    /// Adds the unfiltered roster changes of one update.
    pub(crate) fn add(&mut self, changes: &[RosterChange]) {
        let mut has_join = false;
        let mut removed = BTreeSet::new();
        for change in self.tracker.apply(changes) {
            for handler in 0..self.handlers.len() {
                for (event, member) in change.events(&self.handlers[handler]) {
                    self.insert(event, handler, member);
                    has_join |= event == JOIN;
                    let may_remove = [LEAVE, FAILED, REAP].contains(&event);
                    if may_remove && self.handlers[handler].subscribes_to(event) {
                        removed.insert((key(member), member.id.socket_addr()));
                    }
                }
            }
        }

        // A script cannot tell the holders of a name apart, so it may have removed them all.
        for (name, addr) in removed {
            for holder in self.tracker.holders(&name) {
                for handler in 0..self.handlers.len() {
                    if holder.id.socket_addr() != addr && self.handlers[handler].accepts(&holder) {
                        self.insert(JOIN, handler, &holder);
                    }
                }
            }
        }
        self.round += u64::from(has_join);
    }

    fn insert(&mut self, event: &'static str, handler: usize, member: &Arc<MemberView>) {
        let Lines(lines) = self.names.entry(key(member)).or_default();
        let slot = |event| Slot {
            event,
            handler,
            addr: member.id.socket_addr(),
        };
        self.len -= lines.len();

        // These would run after the departure, and undo it.
        if DEPARTURES.contains(&event) {
            lines.remove(&slot(JOIN));
            lines.remove(&slot(UPDATE));
        }

        // A handler for departures needs no joins, but the time of its runs depends on them.
        let is_subscribed = |event| self.handlers[handler].subscribes_to(event);
        if is_subscribed(event) || (event == JOIN && DEPARTURES.into_iter().any(is_subscribed)) {
            let round = lines.get(&slot(event)).map_or(self.round, |line| line.0);
            lines.insert(slot(event), (round, Arc::clone(member)));
        }
        self.len += lines.len();
    }

    /// Removes the next batch, and returns its runs in their order. If there are none, the backlog
    /// is empty.
    ///
    /// Of the members that have departed and returned, it takes only the earliest turn. Otherwise a
    /// rolling restart behind a slow handler would remove all of them from a list at once.
    pub(crate) fn take_batch(&mut self) -> Vec<Run> {
        let turns: Vec<_> = self.names.values().map(Lines::turn).collect();
        let earliest = turns.iter().filter(|turn| !turn.is_empty()).min();

        let mut inputs: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (lines, turn) in self.names.values_mut().zip(&turns) {
            let is_due = turn.is_empty() || Some(turn) == earliest;
            let mut slots: Vec<_> = lines.0.keys().copied().collect();
            slots.retain(|&slot| is_due || lines.is_still_gone(slot));
            self.len -= slots.len();
            for slot @ Slot { event, handler, .. } in slots {
                let member = lines.0.remove(&slot).map(|(_, member)| member);
                if self.handlers[handler].subscribes_to(event) {
                    let order = MEMBER_EVENTS.iter().position(|it| *it == event);
                    let input = inputs.entry((order, event, handler)).or_default();
                    input.extend(member);
                }
            }
        }
        self.names.retain(|_, lines| !lines.0.is_empty());

        inputs
            .into_iter()
            .map(|((_, event, handler), members)| (event, handler, members))
            .collect()
    }
}
