//! Refutes what others say about us: suspicions, `Down`, and later generations of our address.

use core::cmp::Ordering;

use crate::config::settings::Wire;
use crate::engine::machine::{Machine, Types};
use crate::log::{debug, warn};
use crate::membership::local_member::incarnation_max;
use crate::membership::precedence::Order;
use crate::membership::reply_limit::{COST_HIGH, epoch};
use crate::membership::update_source::Source;
use crate::{Event, Identity, Instant, Member, State, Status};

impl<T: Types> Machine<T> {
    /// Handles a statement about our own address. Returns whether our identity or incarnation changed.
    pub(crate) fn on_record_of_us(
        &mut self,
        now: Instant,
        update: &Member<T::I>,
        source: Source,
    ) -> bool {
        if self.local.has_stopped() {
            return false;
        }
        match update.id.generation().cmp(&self.local.id().generation()) {
            Ordering::Less => false,
            Ordering::Greater => self.outrank(now, &update.id),
            // What we knew before a restart accuses nobody.
            Ordering::Equal if matches!(source, Source::Restored) => false,
            Ordering::Equal => match update.state {
                State::Alive => self.catch_up(now, update.incarnation),
                State::Suspect => self.refute(now, update.incarnation),
                State::Down | State::Left => self.refute_down(now, update.incarnation),
            },
        }
    }

    /// A member says that we are down. Its record of us is among the members that it sent.
    pub(crate) fn on_declared_down(&mut self, now: Instant, wire: Wire, from: T::I) {
        let (mut has_record, mut changed) = (false, false);
        while let Some((update, accuser)) = self.inbox.members.pop() {
            if update.id.addr() == self.local.id().addr() {
                has_record = true;
                changed |= self.on_record_of_us(now, &update, Source::Reported(accuser));
            }
        }
        if !has_record && wire == Wire::Foca2 {
            changed = self.refute_blindly(now);
        }
        if changed
            && !self.local.has_stopped()
            && let Some(slot) = self.members.table().find(from.addr())
            && self.may_reply(now, slot, COST_HIGH)
        {
            // It sees what we have become, and sends a `Feed` if it lists us again.
            self.announce_to(now, from, 0);
        }
    }

    /// A member says that we are down, but not at which incarnation.
    fn refute_blindly(&mut self, now: Instant) -> bool {
        // Members of the published crate repeat this for as long as they remember us, whatever our incarnation. Refuting
        // each time would use up the incarnations.
        let every = self.members.pace().suspicion;
        if Order::of(&self.config, self.local.id()) == Order::Greater
            && !self.local.may_refute_blindly(now, every)
        {
            return false;
        }
        self.refute_down(now, self.local.incarnation())
    }

    /// Overrides a `Down`: by a higher incarnation if that is enough, otherwise as a later generation.
    fn refute_down(&mut self, now: Instant, incarnation: u32) -> bool {
        let changed = match Order::of(&self.config, self.local.id()) {
            Order::Greater => self.refute(now, incarnation),
            Order::DownIsFinal => self.renew(now),
        };
        // Once per probe period: it looks at every member.
        if changed && self.local.may_withdraw(now, self.config.probe_period) {
            self.members.withdraw(&self.config, &self.addressing.codec);
        }
        changed
    }

    /// Overrides a suspicion by a higher incarnation.
    fn refute(&mut self, now: Instant, incarnation: u32) -> bool {
        if incarnation < self.local.incarnation() {
            return false;
        }
        if incarnation >= incarnation_max(self.config.rules()) {
            return self.renew(now);
        }
        self.local.raise_above(incarnation, self.config.rules());
        self.stats.refutations += 1;
        self.detector.on_suspected(&self.config);
        debug!(incarnation = self.local.incarnation(), "refuting");
        self.spread_ourselves(now);
        true
    }

    /// Continues above the incarnation that an earlier process of ours had reached. Nobody would believe us below it. One
    /// above it, so that what is still said about that process does not apply to us.
    ///
    /// At the last incarnation there is nothing to override, and this never costs a generation.
    fn catch_up(&mut self, now: Instant, known: u32) -> bool {
        let own = self.local.incarnation();
        if known <= own || own >= incarnation_max(self.config.rules()) {
            return false;
        }
        self.local.raise_above(known, self.config.rules());
        self.stats.incarnations_resumed += 1;
        debug!(incarnation = self.local.incarnation(), "catching up");
        self.spread_ourselves(now);
        true
    }

    /// Sends our own record to a few members at once, if that did not happen too often in this probe period.
    pub(crate) fn spread_ourselves(&mut self, now: Instant) {
        self.publish_ourselves();
        self.members.queue_ourselves();
        let epoch = epoch(now, &self.config);
        if self.config.detector.refutes_at_once && self.local.may_gossip(epoch) {
            self.gossip_now(now);
        } else {
            self.stats.defences_postponed += 1;
        }
    }

    /// Continues as the next generation of our address, or gives up.
    fn renew(&mut self, now: Instant) -> bool {
        let own = self.local.id();
        self.continue_as(now, own.renew(), own.generation(), None)
    }

    /// Another member has seen a later generation of our address: continues as a later one still, or gives up.
    fn outrank(&mut self, now: Instant, theirs: &T::I) -> bool {
        if !self.local.may_outrank() {
            // A peer that really knows this generation reports it again.
            self.stats.outranks_deferred += 1;
            return false;
        }
        let next = self.local.id().outrank(theirs.generation());
        if next.is_none() {
            warn!(
                generation = theirs.generation(),
                "peers know a later generation of our address, and `Identity::outrank` found none above it; its default \
                 gives up after {} renewals, so a custom identity may need to implement it",
                crate::RENEWALS_MAX
            );
        }
        let conflict = Event::Conflict(theirs.clone());
        self.continue_as(now, next, theirs.generation(), Some(conflict))
    }

    /// Continues as `next`, if that is a generation of our address above this one. Otherwise gives up.
    fn continue_as(
        &mut self,
        now: Instant,
        next: Option<T::I>,
        above: u64,
        conflict: Option<Event<T::I>>,
    ) -> bool {
        let addr = self.local.id().addr();
        let next = next.filter(|next| next.generation() > above && next.addr() == addr);
        if let Some(next) = next {
            debug!(identity = ?next, "renewed");
            self.local.become_another(next);
            self.restart_probes(now);
            self.push_event(Event::Renewed(self.local.id().clone()));
            self.spread_ourselves(now);
        } else {
            conflict.into_iter().for_each(|it| self.push_event(it));
            self.stop(Status::Defunct);
            self.push_event(Event::Defunct);
        }
        true
    }
}
