//! The life of a member that does not answer, from its `Ping` until it is declared down.
//!
//! ```text
//! Probe          Unsent        its Ping waits to be sent
//!                Direct        it has probe_rtt to answer
//!                Indirect      relays were asked as well, until the probe period is over
//! Confirmation   Ask           it and more relays are asked in rounds, and nobody else hears of it
//!                SuspectUntil  relays agree: all members hear of the suspicion, and it has two rounds to refute
//!                Suspect       too few agree: all members hear of it as well, and it has the usual time to refute
//!                End           nobody is asked any more: at its deadline `engine/declare_down.rs` declares it down
//! ```
//!
//! One answer ends the probe or the confirmation. It does not end a public suspicion, which the member has to refute.
//!
//! There is one probe at a time. It begins without waiting for the confirmations of earlier ones, and may go to a member
//! that is being confirmed.

use alloc::vec::Vec;
use core::time::Duration;

use crate::config::confirmation::Check;
use crate::{Config, Instant, Unsent};

/// The number of a question that no probe asked.
pub(crate) const NO_PROBE: u32 = u32::MAX;

/// Rounds from the public suspicion to `Down`, in which the suspect can refute.
const ROUNDS_TO_REFUTE: u8 = 2;

/// How often a suspect that refused is asked in the time of a round, so that it can refute as soon as it hears anything.
const QUESTIONS_PER_ROUND: u32 = 5;

/// `Ping`s to a suspect in one round: only the suspect can refute, and it may hear little.
const PINGS_TO_SUSPECT: u8 = 4;

/// A member that was asked and has not answered yet.
///
/// In this order: every datagram looks at what comes first.
#[derive(Clone, Debug)]
#[repr(C)]
pub(crate) struct Outstanding<I> {
    /// All messages about this carry the number, and so do the answers.
    pub(crate) number: u32,
    pub(crate) target: I,
    /// The incarnation that we knew when the probe began.
    pub(crate) incarnation: u32,
    /// Members to which a `PingReq` was sent.
    pub(crate) relays: Vec<I>,
    /// Relays that sent a `Nack`.
    pub(crate) nacks: Vec<I>,
}

impl<I: Clone + PartialEq> Outstanding<I> {
    pub(crate) const fn new(target: I, incarnation: u32, number: u32) -> Self {
        Self {
            number,
            target,
            incarnation,
            relays: Vec::new(),
            nacks: Vec::new(),
        }
    }

    /// Whether a message with this number about `target` belongs to this. Numbers may be short, so both count.
    pub(crate) fn is(&self, target: &I, number: u32) -> bool {
        self.number == number && self.target == *target
    }

    /// Whether `relay` was asked this.
    pub(crate) fn is_relayed_by(&self, relay: &I, target: &I, number: u32) -> bool {
        self.is(target, number) && self.relays.contains(relay)
    }

    /// A `PingReq` was sent to `relay`.
    fn on_relay_asked(&mut self, relay: &I) {
        if !self.relays.contains(relay) {
            self.relays.push(relay.clone());
        }
    }

    /// A `Nack` arrived. Returns whether it counts: the first of each relay that was asked.
    pub(crate) fn on_nack(&mut self, relay: &I, target: &I, number: u32) -> bool {
        let counts = self.is_relayed_by(relay, target, number) && !self.nacks.contains(relay);
        if counts {
            self.nacks.push(relay.clone());
        }
        counts
    }
}

/// Where a probe stands, and since when.
///
/// Its clock starts when the `Ping` leaves. A `Ping` that waits in a queue says nothing about its receiver.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Stage {
    /// The `Ping` waits to be sent.
    Unsent,
    /// The `Ping` left at this moment.
    Direct(Instant),
    /// Relays were asked, too, the last one at `asked`.
    Indirect { sent: Instant, asked: Instant },
    /// An answer arrived. The `Ping` left at this moment.
    Answered(Instant),
}

/// How long the stages of one probe last.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) struct Times {
    /// From the `Ping` to the end of a probe without an answer.
    pub(crate) period: Duration,
    /// From the `Ping` to the next probe, if this one is answered.
    pub(crate) if_answered: Duration,
    /// How long an answer may take before relays are asked.
    pub(crate) rtt: Duration,
}

/// The probe under way: one member is asked directly, then through relays.
///
/// In this order: every datagram looks at what comes first.
#[derive(Clone, Debug)]
#[repr(C)]
pub(crate) struct Probe<I> {
    pub(crate) stage: Stage,
    /// The stage whose deadline is set. `Unsent` if none is, or if it is to be set again.
    pub(crate) scheduled: Stage,
    /// Whether only relays can reach the target, or relays were to be asked. If none was, its silence says nothing.
    pub(crate) needs_relay: bool,
    pub(crate) ping: Outstanding<I>,
    pub(crate) times: Times,
}

impl<I: Clone + PartialEq> Probe<I> {
    /// When the next stage is due. `None` if that is set already: new settings may have brought it forward since.
    pub(crate) fn take_due(&mut self) -> Option<Instant> {
        let scheduled = core::mem::replace(&mut self.scheduled, self.stage);
        (scheduled != self.stage).then(|| self.due())
    }

    fn due(&self) -> Instant {
        let Times {
            period,
            if_answered,
            rtt,
        } = self.times;
        match self.stage {
            Stage::Unsent => Instant::MAX,
            Stage::Direct(sent) => sent + rtt,
            // Relays have as much time as if they had been asked at once.
            Stage::Indirect { sent, asked } => {
                (sent + period).max(asked + period.saturating_sub(rtt))
            }
            Stage::Answered(sent) => sent + if_answered,
        }
    }

    /// The target did not answer the `Ping` that left at `sent`, so these relays are asked now.
    pub(crate) fn on_relays_chosen(&mut self, now: Instant, config: &Config, relays: &[I]) {
        let Stage::Direct(sent) = self.stage else {
            return;
        };
        self.needs_relay |= !relays.is_empty();
        let mut asked = now;
        if !config.detector.sent_probes_only {
            relays.iter().for_each(|it| self.ping.on_relay_asked(it));
            asked = sent;
        }
        self.stage = Stage::Indirect { sent, asked };
    }

    /// The `Ping` or a `PingReq` leaves for `to`. Returns whether that starts the clock.
    pub(super) fn on_sent(&mut self, now: Instant, to: &I) -> bool {
        if *to != self.ping.target {
            self.ping.on_relay_asked(to);
            if let Stage::Indirect { asked, .. } = &mut self.stage {
                *asked = now;
            }
            return false;
        }
        let starts = self.stage == Stage::Unsent;
        if starts {
            self.stage = Stage::Direct(now);
        }
        starts
    }

    /// The `Ping` or `PingReq` to this member has not left. Returns whether relays have to be asked now.
    pub(super) fn on_unsent(&mut self, now: Instant, to: &I, why: Unsent) -> bool {
        if *to != self.ping.target {
            self.ping.relays.retain(|asked| asked != to);
            return false;
        }
        match (why, self.stage) {
            (Unsent::Blocked, Stage::Direct(_)) => self.stage = Stage::Unsent,
            // Relays were asked before that was reported.
            (Unsent::Blocked, Stage::Indirect { .. }) => self.needs_relay = true,
            (Unsent::Blocked, Stage::Unsent | Stage::Answered(_)) => {}
            (Unsent::Failed, _) => {
                self.needs_relay = true;
                self.stage = Stage::Direct(now);
            }
        }
        why == Unsent::Failed
    }

    /// The target answered. Returns when the `Ping` had left if this is the first answer.
    pub(super) const fn on_answer(&mut self) -> Option<Instant> {
        // A repeated answer sets the deadline again, as the latest settings say.
        self.scheduled = Stage::Unsent;
        let (Stage::Direct(sent) | Stage::Indirect { sent, .. }) = self.stage else {
            return None;
        };
        self.stage = Stage::Answered(sent);
        Some(sent)
    }
}

/// A failed probe that is being confirmed.
#[derive(Debug)]
pub(crate) struct Confirmation<I> {
    pub(crate) ping: Outstanding<I>,
    /// Number of the probe that failed. Its `Ack` may still arrive.
    pub(super) probe_number: u32,
    /// Rounds begun.
    rounds: u8,
    pub(crate) next_round: Instant,
    /// Questions of the latest round that were sent.
    sent: u16,
    /// What the failed probes took from our local health, as far as it has not recovered since.
    pub(crate) health_cost: u8,
    /// When the target is declared down. Set once enough relays agree and the suspicion is public.
    down_at: Option<Instant>,
    /// Whether its host refused a `Ping`.
    is_refused: bool,
}

/// What comes next for a member that is being confirmed.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Next {
    /// The member and relays are asked again, and that is all until the next round.
    Ask,
    /// Enough relays agree: it is suspected, and has until then to refute.
    SuspectUntil(Instant),
    /// Too few relays agree: it is suspected for the usual time, and nobody is asked any more.
    Suspect,
    /// Nobody is asked any more.
    End,
}

impl<I: Clone + PartialEq> Confirmation<I> {
    /// Begins to confirm a failed probe. `number` is that of all further questions.
    pub(crate) fn new(now: Instant, failed: Outstanding<I>, number: u32, health_cost: u8) -> Self {
        // Without a failed probe only the new number counts: anybody could guess `NO_PROBE`.
        let probe_number = match failed.number {
            NO_PROBE => number,
            of_probe => of_probe,
        };
        Self {
            probe_number,
            ping: Outstanding::new(failed.target, failed.incarnation, number),
            rounds: 0,
            next_round: now,
            sent: 0,
            health_cost,
            down_at: None,
            is_refused: false,
        }
    }

    /// Whether enough relays agreed.
    pub(crate) const fn is_agreed(&self) -> bool {
        self.down_at.is_some()
    }

    /// What comes next in this round, in which `relays` members could agree. The round after it comes after `pause`.
    pub(crate) fn next(
        &mut self,
        now: Instant,
        check: Check,
        pause: Duration,
        relays: usize,
    ) -> Next {
        if self.down_at.is_some_and(|at| at <= now) {
            return Next::End;
        }
        // A round of which nothing left does not count.
        let is_void = relays > 0 && self.sent == 0;
        let rounds = self.rounds.saturating_sub(is_void.into());
        let public_from = check.rounds - ROUNDS_TO_REFUTE;
        let agrees = relays > 0 && self.ping.nacks.len() >= relays.min(check.quorum.into());
        if agrees && self.down_at.is_none() && rounds >= public_from {
            let down_at = now + pause.saturating_mul(ROUNDS_TO_REFUTE.into());
            self.down_at = Some(down_at);
            return Next::SuspectUntil(down_at);
        }
        let rounds_max = match relays {
            0 => public_from,
            _ => check.rounds.saturating_mul(2),
        };
        let asks_often = self.is_refused && self.is_agreed();
        if rounds >= rounds_max && !asks_often {
            return match self.is_agreed() {
                true => Next::End,
                false => Next::Suspect,
            };
        }
        self.rounds = rounds.saturating_add(1);
        self.sent = 0;
        self.next_round = now + pause / if asks_often { QUESTIONS_PER_ROUND } else { 1 };
        Next::Ask
    }

    /// `Ping`s to the target in this round, and relays to ask about it.
    pub(crate) fn questions(&self, check: Check) -> (u8, usize) {
        match (self.is_agreed(), self.is_refused) {
            (false, _) => (1, check.observers.into()),
            (true, false) => (PINGS_TO_SUSPECT, check.observers.into()),
            (true, true) => (1, 0),
        }
    }

    /// Its host refused the `Ping`: that is worth a round, once.
    pub(super) fn on_refused(&mut self) {
        self.rounds = self.rounds.saturating_add(u8::from(!self.is_refused));
        self.is_refused = true;
    }

    /// A `Ping` or a `PingReq` leaves for `to`.
    pub(super) fn on_sent(&mut self, to: &I) {
        if *to != self.ping.target {
            self.ping.on_relay_asked(to);
        }
        self.sent = self.sent.saturating_add(1);
    }

    /// A `Ping` or a `PingReq` has not left, or never will.
    pub(super) const fn on_unsent(&mut self) {
        self.sent = self.sent.saturating_sub(1);
    }
}
