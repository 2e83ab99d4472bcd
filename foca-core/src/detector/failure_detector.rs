//! The failure detector: members that were asked, round-trip times and local health.

use alloc::vec::Vec;

use crate::config::settings::Accept;
use crate::detector::confirmations::Confirmations;
use crate::detector::local_health::{Health, failure_cost};
use crate::detector::probe_state::{Confirmation, Outstanding, Probe, Stage, Times};
use crate::detector::relayed_probes::RelayedProbes;
use crate::detector::rtt::RoundTrip;
use crate::detector::sent_datagrams::SentDatagrams;
use crate::membership::members::Members;
use crate::{Config, Identity, Instant, Unsent};

/// The state of the failure detector.
///
/// In this order: every datagram looks at what comes first.
#[repr(C)]
pub(crate) struct FailureDetector<I> {
    pub(crate) relayed: RelayedProbes<I>,
    /// When a datagram was last accepted.
    last_received: Instant,
    /// When others had time to correct what we concluded while we received nothing.
    no_down_before: Instant,
    /// The question in the datagram that was handed out last, if it has one.
    pub(crate) last_question: Option<Question<I>>,
    /// The smoothed round-trip time.
    pub(crate) round_trip: RoundTrip,
    pub(crate) probe: Option<Probe<I>>,
    /// Target and number of the probe before, whose `Ack` may still arrive.
    previous: Option<(I, u32)>,
    pub(crate) health: Health,
    /// Probes begun.
    turns: u8,
    pub(crate) confirmations: Confirmations<I>,
    /// `None` if no refusal will be reported.
    pub(crate) sent: Option<SentDatagrams<I>>,
}

/// A `Ping`, or a `PingReq` to a relay.
#[derive(Clone, Debug)]
pub(crate) struct Question<I> {
    /// The target itself, or a relay.
    pub(crate) to: I,
    pub(crate) target: I,
    pub(crate) number: u32,
    /// Whether it counts as sent in its confirmation. A datagram may first be blocked and then fail.
    pub(crate) is_counted: bool,
}

impl<I: Identity> FailureDetector<I> {
    pub(crate) fn new() -> Self {
        Self {
            relayed: RelayedProbes::new(),
            last_received: Instant::ZERO,
            no_down_before: Instant::ZERO,
            last_question: None,
            round_trip: RoundTrip::default(),
            probe: None,
            previous: None,
            health: Health::default(),
            turns: 0,
            confirmations: Confirmations(Vec::new()),
            sent: None,
        }
    }

    /// Which neighbour the next probe asks, 0 or 1. `None` for a random member.
    pub(crate) const fn take_turn(&mut self) -> Option<usize> {
        self.turns = self.turns.wrapping_add(1);
        match self.turns % 4 {
            1 => Some(0),
            3 => Some(1),
            _ => None,
        }
    }

    /// Forgets what was asked: the answers will not reach us, or mean nothing any more.
    pub(crate) fn abandon(&mut self) {
        (self.probe, self.previous) = (None, None);
        self.confirmations = Confirmations(Vec::new());
    }

    /// Whether an answer of this member is due.
    pub(crate) fn is_asked(&self, target: &I) -> bool {
        let probe = self.probe.as_ref();
        probe.is_some_and(|probe| probe.ping.target == *target)
            || self.confirmations.contains(target)
    }

    /// Applies new settings to the probe under way.
    pub(crate) fn configure(&mut self, now: Instant, config: &Config, members: &Members<I>) {
        let health = config.detector.local_health;
        self.health = Health(health.map_or(0, |health| self.health.0.min(health.max)));
        self.confirmations.limit_health_cost(self.health.0);
        let times = self.probe_times(now, config, members);
        if let Some(probe) = &mut self.probe {
            probe.times = times;
        }
    }

    /// Ends the probe under way and hands it out.
    pub(crate) fn end_probe(&mut self) -> Option<Probe<I>> {
        let probe = self.probe.take()?;
        self.previous = Some((probe.ping.target.clone(), probe.ping.number));
        Some(probe)
    }
}

/// What is sent.
impl<I: Identity> FailureDetector<I> {
    /// The datagram that was handed out last is complete. Its destination may refuse it.
    pub(crate) fn on_sealed(&mut self, to: &I, datagram: &[u8]) {
        if let Some(sent) = &mut self.sent {
            let ping = self.last_question.as_ref().filter(|it| it.target == *to);
            sent.remember(to.clone(), datagram, ping.map(|it| it.number));
        }
    }

    /// The last question leaves now. Returns whether that starts the clock of the probe.
    pub(crate) fn on_question_sent(&mut self, now: Instant, config: &Config) -> bool {
        let Some(question) = &mut self.last_question else {
            return false;
        };
        let (target, number) = (&question.target, question.number);
        if !core::mem::replace(&mut question.is_counted, true)
            && let Some(confirmation) = self.confirmations.asking(target, number)
        {
            confirmation.on_sent(&question.to);
        }
        let probe = self.probe.as_mut();
        probe
            .filter(|it| config.detector.sent_probes_only && it.ping.is(target, number))
            .is_some_and(|it| it.on_sent(now, &question.to))
    }

    /// The last question has not left. Returns whether relays have to be asked now.
    pub(crate) fn on_question_unsent(
        &mut self,
        now: Instant,
        config: &Config,
        why: Unsent,
    ) -> bool {
        let Some(question) = &mut self.last_question else {
            return false;
        };
        let (target, number) = (&question.target, question.number);
        if core::mem::take(&mut question.is_counted)
            && let Some(confirmation) = self.confirmations.asking(target, number)
        {
            confirmation.on_unsent();
        }
        let probe = self.probe.as_mut();
        probe
            .filter(|it| config.detector.sent_probes_only && it.ping.is(target, number))
            .is_some_and(|it| it.on_unsent(now, &question.to, why))
    }
}

/// What arrives.
impl<I: Identity> FailureDetector<I> {
    /// A datagram was accepted.
    pub(crate) fn on_received(&mut self, now: Instant, config: &Config, members: &Members<I>) {
        if self.is_isolated(now, config, members) && now > self.no_down_before {
            // What we concluded meanwhile waits until others had time to correct it. Further gaps in that time do not
            // prolong it: nobody would ever be declared down otherwise.
            self.no_down_before = now + config.probe_period.saturating_mul(2);
        }
        self.last_received = now;
    }

    /// No suspicion ends before this: others need time to correct what we concluded while we received nothing.
    pub(crate) fn no_down_before(
        &self,
        now: Instant,
        config: &Config,
        members: &Members<I>,
    ) -> Instant {
        match self.is_isolated(now, config, members) {
            true => now + config.probe_period,
            false => self.no_down_before,
        }
    }

    /// Whether we received nothing for as long as a suspicion lasts, although there are members that should be heard.
    pub(crate) fn is_isolated(&self, now: Instant, config: &Config, members: &Members<I>) -> bool {
        config.detector.deafness
            && now.duration_since(self.last_received) >= members.pace().suspicion
            && members.alive_len() > 0
    }

    /// An `Ack` arrived. Returns whether it answers the probe under way, a confirmation, or the probe before.
    pub(crate) fn on_ack(&mut self, now: Instant, config: &Config, from: &I, number: u32) -> bool {
        let confirms = self.confirmations.end(|it| {
            it.ping.target == *from && (it.ping.number == number || it.probe_number == number)
        });
        let probe = self.probe.as_mut();
        if let Some(probe) = probe.filter(|it| it.ping.is(from, number))
            && probe.stage != Stage::Unsent
        {
            if let Some(sent) = probe.on_answer() {
                // Longer than a period is a stall, not a round trip.
                let sample = now.duration_since(sent).min(config.probe_period);
                self.round_trip.add(sample);
            }
            return true;
        }
        let is_it = |(target, of): &(I, u32)| target == from && *of == number;
        confirms || self.previous.as_ref().is_some_and(is_it)
    }

    /// A relay reports an `Ack`.
    pub(crate) fn on_forwarded_ack(&mut self, relay: &I, target: &I, number: u32) {
        let answers = |ping: &Outstanding<I>| ping.is_relayed_by(relay, target, number);
        match self.probe.as_mut().filter(|it| answers(&it.ping)) {
            Some(probe) => probe.on_answer().is_some(),
            None => self.confirmations.end(|it| answers(&it.ping)),
        };
    }

    /// A relay reports that it got no `Ack`. Returns whether it counts.
    pub(crate) fn on_nack(&mut self, relay: &I, target: &I, number: u32) -> bool {
        let probe = self.probe.iter_mut().map(|it| &mut it.ping);
        let confirmed = self.confirmations.0.iter_mut().map(|it| &mut it.ping);
        probe
            .chain(confirmed)
            .any(|ping| ping.on_nack(relay, target, number))
    }
}

/// Local health.
impl<I: Identity> FailureDetector<I> {
    /// A probe was answered.
    pub(crate) fn on_probe_succeeded(&mut self) {
        self.health.better(1);
        self.confirmations.limit_health_cost(self.health.0);
    }

    /// A probe got no answer. Returns what that cost our local health.
    pub(crate) fn on_probe_failed(&mut self, config: &Config, ping: &Outstanding<I>) -> u8 {
        let Some(health) = config.detector.local_health else {
            return 0;
        };
        // While some members speak the other wire, which has no `Nack`, their silence says nothing.
        let relays = match config.accept() == Accept::Own && config.nack_percent().is_some() {
            true => ping.relays.len(),
            false => 0,
        };
        let before = self.health.0;
        let cost = failure_cost(health.missed_nacks, relays, ping.nacks.len());
        self.health.worse(cost, health.max);
        self.health.0.saturating_sub(before)
    }

    /// Others agree that the target is silent: the failed probe was not our fault.
    pub(crate) fn give_back_health(&mut self, confirmation: &mut Confirmation<I>) {
        self.health
            .better(core::mem::take(&mut confirmation.health_cost));
    }

    /// Others suspected us: they did not hear us.
    pub(crate) fn on_suspected(&mut self, config: &Config) {
        if let Some(health) = config.detector.local_health {
            self.health.worse(1, health.max);
        }
    }

    /// How long the stages of a probe last that begins now.
    pub(crate) fn probe_times(&self, now: Instant, config: &Config, members: &Members<I>) -> Times {
        // Without any input, probe at normal speed: that is the quickest way to find out that we are isolated.
        let times = match self.is_isolated(now, config, members) {
            true => 1,
            false => u32::from(self.health.0) + 1,
        };
        let health = config.detector.local_health;
        let times_if = |scales| if scales { times } else { 1 };
        let rtt_times = times_if(health.is_some_and(|health| health.scales_rtt));
        let pause_times = times_if(health.is_some_and(|health| health.scales_pause));
        Times {
            period: config.probe_period.saturating_mul(times),
            if_answered: config.probe_period.saturating_mul(pause_times),
            rtt: config.probe_rtt.saturating_mul(rtt_times),
        }
    }
}
