//! The protocol machine: the parts of a node, and what follows from a change in them.
//!
//! The steps are in files of their own, each an `impl Machine`: `receive` judges a datagram and `respond` answers it,
//! `commands` does what the application wants, `transmit` writes datagrams, and each timer has the file of its task.

use crate::detector::failure_detector::FailureDetector;
use crate::engine::inbox::{Extension, Inbox};
use crate::engine::outbox::{Outbox, Outgoing, Payload, SizeLimit};
use crate::engine::timers::{Schedule, Timer};
use crate::gossip::dissemination::Dissemination;
use crate::gossip::leave_notices::LeaveNotices;
use crate::membership::local_member::LocalMember;
use crate::membership::members::Members;
use crate::sync::session::AntiEntropy;
use crate::wire::accuser::Accuser;
use crate::wire::addressing::{Addressing, EnvelopeBytes};
use crate::wire::encoded_address::with_encoded_addr;
use crate::wire::join_signal::JoinSignals;
use crate::{Broadcasts, Codec, Config, Event, Identity, Instant, Message, Stats, Status};
use alloc::boxed::Box;
use foca_base::random::Random;

/// Deadlines served in one call. What is still due then is due in the next call.
const DEADLINES_MAX: usize = 4_096;

/// The types that a node is made of, as one parameter.
pub(crate) trait Types {
    type I: Identity;
    type C: Codec<Self::I>;
    type B: Broadcasts<Self::I>;
}

impl<I: Identity, C: Codec<I>, B: Broadcasts<I>> Types for (I, C, B) {
    type I = I;
    type C = C;
    type B = B;
}

/// A whole node but its envelope.
///
/// In this order: every input looks at what comes first. In a process with many nodes none of them is in the cache, and
/// the number of cache lines counts.
#[repr(C)]
pub(crate) struct Machine<T: Types> {
    pub(crate) local: LocalMember<T::I>,
    pub(crate) schedule: Schedule,
    pub(crate) outbox: Outbox<T::I>,
    pub(crate) detector: FailureDetector<T::I>,
    pub(crate) gossip: Dissemination<<T::B as Broadcasts<T::I>>::Key>,
    pub(crate) addressing: Addressing<T::C>,
    pub(crate) inbox: Inbox<T::I>,
    pub(crate) config: Config,
    pub(crate) members: Members<T::I>,
    pub(crate) stats: Stats,
    pub(crate) random: Random,
    pub(crate) policy: T::B,
    pub(crate) sync: AntiEntropy<T::I>,
    pub(crate) notices: LeaveNotices<T::I>,
    /// The datagram of an extension that was not taken yet.
    pub(crate) extension: Option<Box<Extension<T::I>>>,
    /// Who did not answer our last failed probe.
    pub(crate) silent: Option<T::I>,
    /// `None` unless join signals are enabled.
    pub(crate) join: Option<Box<JoinSignals<T::I>>>,
}

impl<T: Types> Machine<T> {
    // Otherwise small programs have the settings twice.
    #[inline(never)]
    pub(crate) fn new(
        identity: T::I,
        config: Config,
        codec: T::C,
        policy: T::B,
        seed: u64,
        envelope_bytes: EnvelopeBytes,
    ) -> Box<Self> {
        let mut random = Random::new(seed);
        let members = Members::new(&config, &mut random);
        let addressing = Addressing::new(codec, envelope_bytes, &mut random);
        Box::new(Self {
            local: LocalMember::new(identity),
            schedule: Schedule::default(),
            outbox: Outbox::new(),
            detector: FailureDetector::new(),
            gossip: Dissemination::new(&config),
            addressing,
            inbox: Inbox::new(),
            members,
            stats: Stats::default(),
            random,
            policy,
            sync: AntiEntropy::new(config.reconciliation_bytes_per_second),
            notices: LeaveNotices::none(),
            config,
            extension: None,
            silent: None,
            join: None,
        })
    }

    pub(crate) fn push_event(&mut self, event: Event<T::I>) {
        self.members.push_event(event, self.config.events_max);
    }

    /// All counters, with those that the parts keep.
    pub(crate) fn stats(&self) -> Stats {
        let mut stats = Stats {
            outbox_full: self.outbox.refused,
            smoothed_rtt: self.detector.round_trip.smoothed(),
            local_health: self.detector.health.0,
            broadcasts_dropped: self.gossip.broadcasts.dropped,
            broadcasts_unfit: self.gossip.broadcasts.unfit,
            ..self.stats
        };
        self.members.count(&mut stats);
        stats
    }

    /// Queues a message with its usual content, of at most this length.
    pub(crate) fn send(&mut self, to: T::I, message: Message<T::I>, limit: SizeLimit) -> bool {
        let outgoing = Outgoing {
            limit,
            ..Outgoing::new(to, message)
        };
        self.outbox.push(outgoing, self.config.outbox_max)
    }

    /// Queues a message with this payload. [`Message::needs_payload`] says whether it is dropped if there is none.
    pub(crate) fn send_with(&mut self, to: T::I, message: Message<T::I>, payload: Payload) -> bool {
        let outgoing = Outgoing {
            payload,
            ..Outgoing::new(to, message)
        };
        self.outbox.push(outgoing, self.config.outbox_max)
    }

    /// Whether views are compared.
    pub(crate) fn compares_views(&self) -> bool {
        self.config.view_key().is_some()
    }

    /// Builds the view that is compared with others, or drops it, as the settings say.
    pub(crate) fn build_view(&mut self) {
        self.sync.abandon();
        self.schedule.stop(Timer::Reconcile);
        self.members
            .build_view(&self.addressing.codec, self.config.view_key());
        self.publish_ourselves();
    }

    /// Updates everything that contains our own record, after identity or incarnation changed.
    pub(crate) fn publish_ourselves(&mut self) {
        let codec = &self.addressing.codec;
        self.local.encode(codec);
        let ourselves = self.local.record(self.config.rules());
        self.members.index_ourselves(codec, ourselves);
        let addr = self.local.id().addr();
        let accuser = with_encoded_addr(codec, addr, |addr| {
            addr.map_or(Accuser::UNKNOWN, Accuser::at)
        });
        self.members.set_own_accuser(accuser);
    }

    /// The earliest deadline and what it is for. Equal ones are in the order of [`Timer`].
    pub(crate) fn next_timer(&self) -> Option<(Instant, Timer)> {
        let next = self.schedule.earliest();
        if self.local.has_stopped() {
            return next;
        }
        let relay = self.detector.relayed.due().map(|at| (at, Timer::Relay));
        let member = self.members.next_deadline();
        let member = member.map(|(at, _)| (at, Timer::Member));
        let all = [next, relay, member].into_iter().flatten();
        all.min_by_key(|(at, _)| *at)
    }

    /// Serves all deadlines that have come.
    pub(crate) fn handle_timeout(&mut self, now: Instant) {
        for _ in 0..DEADLINES_MAX {
            let Some((_, timer)) = self.next_timer().filter(|(due, _)| *due <= now) else {
                break;
            };
            match timer {
                Timer::Probe => self.probe_due(now),
                Timer::Check => self.confirmation_due(now),
                Timer::Gossip => self.gossip_due(now),
                Timer::Announce => self.announce_due(now),
                Timer::AnnounceToDown => self.announce_to_down_due(now),
                Timer::Lonely => self.search_due(now),
                Timer::Reconcile => self.comparison_due(now),
                Timer::Relay => self.nack_due(now),
                Timer::Member => self.member_due(now),
            }
        }
        self.settle(now);
    }

    /// Brings status and timers in line with the members, after they may have changed.
    pub(crate) fn settle(&mut self, now: Instant) {
        self.resume_gossip(now);
        self.gossip_if_urgent(now);
        let active = self.members.table().active_len();
        match self.local.status() {
            Status::Alone if active > 0 => self.become_joined(now),
            Status::Joined if active == 0 => self.become_alone(),
            Status::Alone | Status::Joined | Status::Left | Status::Defunct => {}
        }
        self.schedule_idle_probe(now);
        if self.local.status() == Status::Alone
            && self.members.table().inactive_len() > 0
            && !self.schedule.is_set(Timer::Lonely)
        {
            self.schedule_search(now);
        }
    }

    fn become_joined(&mut self, now: Instant) {
        self.local.set_status(Status::Joined);
        self.push_event(Event::Joined);
        self.schedule.stop(Timer::Lonely);
        self.schedule_periodic(now);
        let begin = now + self.random.within(self.config.probe_period);
        self.schedule.set(Timer::Probe, begin);
        self.compare_soon(now);
    }

    fn become_alone(&mut self) {
        self.local.set_status(Status::Alone);
        self.push_event(Event::Alone);
        self.begin_anew();
        self.members.withdraw(&self.config, &self.addressing.codec);
    }

    /// Starts the timer of each periodic task at a random moment of its period.
    pub(crate) fn schedule_periodic(&mut self, now: Instant) {
        match self.members.pace().gossip {
            Some(every) => {
                let first = now + self.random.within(every);
                self.schedule_gossip(first);
            }
            None => self.schedule.stop(Timer::Gossip),
        }
        let tasks = [
            (Timer::Announce, self.announce_task()),
            (Timer::AnnounceToDown, self.config.periodic_announce_to_down),
        ];
        for (timer, task) in tasks {
            let first = task.map_or(Instant::MAX, |task| now + self.random.within(task.every));
            self.schedule.set(timer, first);
        }
    }

    /// Stops taking part.
    pub(crate) fn stop(&mut self, status: Status) {
        self.local.set_status(status);
        self.begin_anew();
        self.detector.relayed.clear();
        self.outbox.clear();
    }

    /// Forgets what it asked and planned, as if no member had ever been active.
    fn begin_anew(&mut self) {
        self.schedule.stop_all();
        self.detector.abandon();
        self.sync.on_alone();
        self.gossip.discovery.on_alone(&self.config);
    }
}
