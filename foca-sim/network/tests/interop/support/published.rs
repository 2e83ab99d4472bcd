//! Test adapter for the published `foca`, including the timer queue that its callers must provide.
//!
//! This file is compiled once per version. The parent module defines `published` and `random`.

use std::collections::VecDeque;
use std::net::SocketAddr;

use foca_core::Instant;
use foca_sim_network::Machine;

use super::super::broadcast_store::BroadcastStore;
use super::super::peer::{Implementation, MemberEvent, Peer};
use super::published::{
    AccumulatingRuntime, Codec, Config, Error, Foca, Identity, OwnedNotification, State, Timer,
};
use super::random::{Random, SeedableRng as _};

/// A node that runs the published crate.
pub struct Published<I: Identity, C> {
    foca: Foca<I, C, Random, BroadcastStore>,
    runtime: AccumulatingRuntime<I>,
    /// Sorted by deadline, then by the crate's timer order, then by insertion order.
    timers: VecDeque<(Instant, Timer<I>)>,
    store: BroadcastStore,
    events: Vec<MemberEvent<I>>,
    errors: Vec<Error>,
}

impl<I, C> Published<I, C>
where
    I: Identity + foca_core::Identity<Addr = SocketAddr>,
    C: Codec<I, Error: std::error::Error>,
{
    pub fn new(identity: I, config: Config, codec: C, seed: u64) -> Self {
        let random = Random::seed_from_u64(seed);
        let store = BroadcastStore::default();
        Self {
            foca: Foca::with_custom_broadcast(identity, config, random, codec, store.clone()),
            runtime: AccumulatingRuntime::new(),
            timers: VecDeque::new(),
            store,
            events: Vec::new(),
            errors: Vec::new(),
        }
    }

    /// Runs `action` on the node, then drains its timers and notifications as the crate requires.
    ///
    /// Outbound datagrams stay in the runtime until `poll_transmit` is called.
    pub fn act<R>(
        &mut self,
        now: Instant,
        action: impl FnOnce(
            &mut Foca<I, C, Random, BroadcastStore>,
            &mut AccumulatingRuntime<I>,
        ) -> Result<R, Error>,
    ) {
        if let Err(error) = action(&mut self.foca, &mut self.runtime) {
            self.errors.push(error);
        }
        while let Some((delay, timer)) = self.runtime.to_schedule() {
            let due = now + delay;
            let position = self.timers.partition_point(|(at, queued)| {
                at.cmp(&due).then_with(|| queued.cmp(&timer)).is_le()
            });
            self.timers.insert(position, (due, timer));
        }
        while let Some(notification) = self.runtime.to_notify() {
            self.events.extend(to_member_event(notification));
        }
    }
}

impl<I, C> Machine for Published<I, C>
where
    I: Identity + foca_core::Identity<Addr = SocketAddr>,
    C: Codec<I, Error: std::error::Error>,
{
    type Addr = SocketAddr;

    fn handle_datagram(&mut self, now: Instant, datagram: &[u8]) {
        self.act(now, |foca, runtime| foca.handle_data(datagram, runtime));
    }

    fn handle_timeout(&mut self, now: Instant) {
        while self.timers.front().is_some_and(|(due, _)| *due <= now)
            && let Some((_, timer)) = self.timers.pop_front()
        {
            self.act(now, |foca, runtime| foca.handle_timer(timer, runtime));
        }
    }

    fn poll_transmit(&mut self, _: Instant, out: &mut [u8]) -> Option<(SocketAddr, usize)> {
        let (to, datagram) = self.runtime.to_send()?;
        out[..datagram.len()].copy_from_slice(&datagram);
        Some((*foca_core::Identity::addr(&to), datagram.len()))
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.timers.front().map(|(due, _)| *due)
    }
}

impl<I, C> Peer<I> for Published<I, C>
where
    I: Identity + foca_core::Identity<Addr = SocketAddr>,
    C: Codec<I, Error: std::error::Error>,
{
    fn implementation(&self) -> Implementation {
        Implementation::Published
    }

    fn identity(&self) -> I {
        self.foca.identity().clone()
    }

    fn active(&self) -> Vec<I> {
        self.foca
            .iter_members()
            .map(|member| member.id().clone())
            .collect()
    }

    fn member(&self, addr: SocketAddr) -> Option<foca_core::Member<I>> {
        let mut members = self.foca.iter_membership_state();
        let member = members.find(|member| *foca_core::Identity::addr(member.id()) == addr)?;
        Some(foca_core::Member {
            id: member.id().clone(),
            incarnation: member.incarnation().into(),
            state: match member.state() {
                State::Alive => foca_core::State::Alive,
                State::Suspect => foca_core::State::Suspect,
                State::Down => foca_core::State::Down,
            },
        })
    }

    fn store(&self) -> &BroadcastStore {
        &self.store
    }

    fn take_events(&mut self) -> Vec<MemberEvent<I>> {
        std::mem::take(&mut self.events)
    }

    fn errors(&self) -> Vec<String> {
        self.errors
            .iter()
            .map(|error| format!("{error:?}"))
            .collect()
    }

    fn announce(&mut self, now: Instant, to: SocketAddr) {
        let to = <I as foca_core::Identity>::placeholder(&to);
        self.act(now, |foca, runtime| foca.announce(to, runtime));
    }

    fn leave(&mut self, now: Instant) {
        self.act(now, |foca, runtime| foca.leave_cluster(runtime));
    }

    fn rejoin(&mut self, now: Instant, identity: I) {
        self.act(now, |foca, runtime| foca.change_identity(identity, runtime));
    }

    fn broadcast(&mut self, now: Instant, item: &[u8]) {
        self.act(now, |foca, _| foca.add_broadcast(item));
        self.act(now, |foca, runtime| foca.broadcast(runtime));
    }

    fn set_config(&mut self, _: Instant, _: &foca_core::Config) {
        panic!("the published crate has only one wire format");
    }
}

fn to_member_event<I>(notification: OwnedNotification<I>) -> Option<MemberEvent<I>> {
    match notification {
        OwnedNotification::MemberUp(id) => Some(MemberEvent::Up(id)),
        OwnedNotification::MemberDown(id) => Some(MemberEvent::Down(id)),
        OwnedNotification::Rename(from, to) => Some(MemberEvent::Renamed { from, to }),
        OwnedNotification::Rejoin(id) => Some(MemberEvent::Renewed(id)),
        OwnedNotification::Defunct => Some(MemberEvent::Defunct),
        OwnedNotification::Active | OwnedNotification::Idle => None,
    }
}
