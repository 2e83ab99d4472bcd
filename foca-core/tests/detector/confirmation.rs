//! Failure confirmation: after a failed probe, the target is probed again, directly and through
//! relays, before it is suspected.

use crate::support;

use std::collections::BTreeSet;
use std::time::Duration;

use foca_core::{Accept, Config, Event, Instant, LocalHealth, Message, Rules, State, Wire};
use support::fixture::{Stage, name};
use support::wire::{Packet, packet};
use support::{Id, addr, id, life, member, millis, seconds};

const VICTIM: u16 = 1;

/// The way relays respond to a `PingReq`.
#[derive(Clone, Copy, PartialEq)]
enum Observers {
    Nothing,
    NoAnswer,
    Answer,
}

/// A node whose peers all ack their probes, except for `VICTIM`.
struct Play {
    stage: Stage,
    observers: Observers,
    /// The relays that respond to a `PingReq`. Empty means all.
    who: Vec<u16>,
    said: Vec<(Instant, Packet<Id>)>,
}

impl Play {
    fn new(config: &Config, others: u16, observers: Observers) -> Self {
        let stage = Stage::new(config, others).acquainted();
        let (who, said) = (Vec::new(), Vec::new());
        Self {
            stage,
            observers,
            who,
            said,
        }
    }

    fn pass(&mut self, duration: Duration) {
        let end = self.stage.now + duration;
        while self.stage.node.poll_timeout().is_some_and(|at| at <= end) {
            let mut said = self.stage.next();
            while !said.is_empty() {
                for packet in &said {
                    self.react(packet);
                }
                self.said
                    .extend(said.drain(..).map(|it| (self.stage.now, it)));
                said = self.stage.said();
            }
        }
        self.stage.now = end;
    }

    fn react(&mut self, said: &Packet<Id>) {
        let to = name(&said.header.dst);
        if matches!(said.header.message, Message::Ping { .. }) && to != VICTIM {
            self.stage.answer(said);
        }
        let speaks = self.who.is_empty() || self.who.contains(&to);
        if let Message::PingReq { target, number } = said.header.message
            && speaks
        {
            let origin = target;
            match self.observers {
                Observers::Nothing => {}
                Observers::NoAnswer => self.tell(to, Message::Nack { origin, number }),
                Observers::Answer => self.tell(to, Message::ForwardedAck { origin, number }),
            }
        }
    }

    fn tell(&mut self, from: u16, message: Message<Id>) {
        assert_eq!(self.stage.tell(from, message), Ok(()));
    }

    /// Advances the clock until a probe of the victim fails, and clears the earlier packet log.
    fn fail_probe(&mut self) {
        let started = self.stage.node.stats().checks_started;
        while self.stage.node.stats().checks_started == started {
            self.said.clear();
            self.pass(millis(1));
        }
        assert_eq!(self.stage.state(VICTIM), Some(State::Alive));
    }

    /// Returns the time and probe number of each `Ping` sent to the victim.
    fn pings(&self) -> Vec<(Instant, u32)> {
        let ping = |(at, said): &(Instant, Packet<Id>)| {
            let Message::Ping { number } = said.header.message else {
                return None;
            };
            (name(&said.header.dst) == VICTIM).then_some((*at, number))
        };
        self.said.iter().filter_map(ping).collect()
    }

    /// Returns the destination of each `PingReq`, in order.
    fn asked(&self) -> Vec<u16> {
        let asks = |message: &Message<Id>| matches!(message, Message::PingReq { .. });
        let requests = self
            .said
            .iter()
            .filter(|(_, said)| asks(&said.header.message));
        requests.map(|(_, said)| name(&said.header.dst)).collect()
    }

    fn told(&mut self) -> Vec<Event<Id>> {
        self.stage.events()
    }
}

/// Returns a config with a three-second probe period, which gives one confirmation round per
/// second.
fn config() -> Config {
    let config = Config::lan().with(|it| {
        it.probe_period = seconds(3);
        it.suspicion = seconds(20).into();
        it.detector.local_health = None;
    });
    config.expect("valid")
}

/// Each confirmation round sends one `Ping` and three `PingReq`s to new relays, and emits no event.
/// Rule: CHK-1
#[test]
fn each_round_asks_new_relays() {
    let mut play = Play::new(&config(), 13, Observers::Nothing);
    play.fail_probe();
    let failed = play.stage.now;
    play.pass(millis(3_500));
    let pings = play.pings();
    assert_eq!(pings.len(), 4);
    for ((at, number), round) in pings.iter().zip(0..) {
        let late = at.duration_since(failed).abs_diff(seconds(round));
        assert!(late <= millis(1), "{late:?} in round {round}");
        assert_eq!(*number, pings[0].1, "all carry one number");
    }
    let asked: BTreeSet<_> = play.asked().into_iter().collect();
    assert_eq!((asked.len(), play.asked().len()), (12, 12));
    assert!(!asked.contains(&VICTIM));
    assert!(play.told().is_empty(), "it is no event");
}

/// Rule: CHK-1
#[test]
fn suspected_relays_are_asked_last() {
    for healthy in 0..=4 {
        let mut play = Play::new(&config(), 13, Observers::Nothing);
        play.fail_probe();
        let suspects = (2 + healthy..=13).map(|n| member(n, 0, State::Suspect));
        let suspects: Vec<_> = suspects.collect();
        assert_eq!(play.stage.tell_with(2, Message::Gossip, &suspects), Ok(()));
        play.said.clear();
        play.pass(millis(1_000));
        let asked = play.asked();
        let helpful = asked.iter().filter(|n| **n < 2 + healthy).count();
        assert_eq!((asked.len(), helpful), (3, usize::from(healthy.min(3))));
    }
}

/// Relays are reused once every peer has served as a relay.
/// Rule: CHK-1
#[test]
fn few_relays_are_asked_again() {
    let mut play = Play::new(&config(), 3, Observers::Nothing);
    play.fail_probe();
    play.pass(millis(2_500));
    assert_eq!(play.asked().len(), 6, "two others in each of three rounds");
}

/// With nacks from two relays, the target is suspected in the fourth round and declared down two
/// rounds later.
/// Rule: CHK-3, CHK-4
#[test]
fn two_nacks_confirm_failure() {
    let mut play = Play::new(&config(), 9, Observers::NoAnswer);
    play.fail_probe();
    play.pass(millis(2_900));
    assert!(
        play.told().is_empty(),
        "it is not told before the fourth round"
    );
    play.pass(millis(200));
    assert_eq!(play.told(), [Event::MemberSuspect(id(VICTIM))]);
    play.pass(millis(1_800));
    assert!(play.told().is_empty(), "it has two rounds to refute");
    play.pass(millis(200));
    assert_eq!(play.told(), [Event::MemberDown(id(VICTIM))]);
    assert_eq!(play.stage.node.stats().checks_agreed, 1);
}

/// A suspect gets four pings per round, because only it can refute and its link may be lossy.
/// Rule: CHK-4
#[test]
fn suspect_gets_four_pings_per_round() {
    let mut play = Play::new(&config(), 9, Observers::NoAnswer);
    play.fail_probe();
    // The member is declared down within this time, which does not start another round.
    play.pass(millis(5_500));
    assert_eq!(play.stage.state(VICTIM), Some(State::Down));
    let mut pings = play.pings();
    let numbers: BTreeSet<_> = pings.iter().map(|(_, number)| *number).collect();
    assert_eq!(numbers.len(), 1);
    let mut rounds = vec![];
    while let Some((at, _)) = pings.first().copied() {
        rounds.push(pings.iter().filter(|ping| ping.0 == at).count());
        pings.retain(|ping| ping.0 != at);
    }
    assert_eq!(rounds, [1, 1, 1, 4, 4]);
}

/// Nacks from a single relay do not confirm a failure. After twice the rounds, the target is
/// suspected with the normal timeout.
/// Rule: CHK-3, CHK-4
#[test]
fn repeated_nack_counts_once() {
    let mut play = Play::new(&config(), 3, Observers::NoAnswer);
    play.who = vec![2];
    play.fail_probe();
    play.pass(millis(9_500));
    assert!(play.told().is_empty());
    // Twice the rounds have passed without confirmation, so the normal suspicion timeout starts.
    play.pass(millis(1_000));
    assert_eq!(play.told(), [Event::MemberSuspect(id(VICTIM))]);
    assert_eq!(play.stage.node.stats().checks_agreed, 0);
    play.pass(millis(19_000));
    assert_eq!(play.stage.state(VICTIM), Some(State::Suspect));
    play.pass(millis(1_000));
    assert_eq!(play.stage.state(VICTIM), Some(State::Down));
}

/// In a three-node cluster, the nack of the only relay confirms a failure.
/// Rule: CHK-3, CHK-4
#[test]
fn only_other_member_confirms_failure() {
    let mut play = Play::new(&config(), 2, Observers::NoAnswer);
    play.fail_probe();
    play.pass(millis(5_100));
    assert_eq!(play.stage.state(VICTIM), Some(State::Down));
}

/// Rule: CHK-5
#[test]
fn without_relays_suspicion_times_out() {
    let mut play = Play::new(&config(), 1, Observers::Nothing);
    play.fail_probe();
    play.pass(millis(3_100));
    assert_eq!(play.stage.state(VICTIM), Some(State::Suspect));
    play.pass(millis(19_800));
    assert_eq!(play.stage.state(VICTIM), Some(State::Suspect));
    play.pass(millis(200));
    assert_eq!(play.stage.state(VICTIM), Some(State::Down));
}

/// A confirmation ends on a `ForwardedAck`, or on an `Ack` for either the confirmation or the
/// failed probe.
/// Rule: CHK-2
#[test]
fn any_answer_ends_confirmation() {
    let mut forwarded = Play::new(&config(), 9, Observers::NoAnswer);
    forwarded.fail_probe();
    forwarded.observers = Observers::Answer;
    forwarded.pass(millis(1_500));
    let rounds = forwarded.pings().len();
    forwarded.pass(millis(1_500));
    assert_eq!(forwarded.pings().len(), rounds);
    assert!(forwarded.told().is_empty());

    // Ack with the probe number of the confirmation, then with that of the failed probe.
    for late in [false, true] {
        let mut play = Play::new(&config(), 9, Observers::NoAnswer);
        let probe = loop {
            play.said.clear();
            play.pass(millis(1));
            if let Some((_, number)) = play.pings().first() {
                break *number;
            }
        };
        play.fail_probe();
        play.pass(millis(1_500));
        let number = if late { probe } else { play.pings()[0].1 };
        play.tell(VICTIM, Message::Ack { number });
        let rounds = play.pings().len();
        play.pass(millis(4_000));
        assert_eq!(play.pings().len(), rounds);
        assert!(play.told().is_empty());
    }
}

/// An ack in the `Wire::Foca2` format ends a confirmation, so probe numbers must fit that format.
/// Rule: CHK-1, CHK-2
#[test]
fn answer_on_other_accepted_wire_counts() {
    let config = config().with(|it| {
        it.accept = Accept::Both;
        it.rules = Rules::Foca2;
    });
    let config = config.expect("valid");
    let forwarded = |number| {
        let origin = id(VICTIM);
        (id(2), Message::ForwardedAck { origin, number })
    };
    let direct = |number| (id(VICTIM), Message::Ack { number });
    for answer in [&direct as &dyn Fn(u32) -> _, &forwarded] {
        let mut play = Play::new(&config, 2, Observers::Nothing);
        play.fail_probe();
        play.pass(millis(500));
        let rounds = play.pings().len();
        let (from, answer) = answer(play.pings()[0].1);
        let answer = packet(from, id(0), answer).bytes(Wire::Foca2);
        let stage = &mut play.stage;
        assert_eq!(stage.node.handle_datagram(stage.now, &answer), Ok(()));
        play.pass(millis(2_000));
        assert_eq!(play.pings().len(), rounds);
    }
}

/// A confirmation ignores acks and nacks with the wrong probe number, relay or target.
/// Rule: CHK-2
#[test]
fn unrelated_answers_are_ignored() {
    let mut play = Play::new(&config(), 9, Observers::Nothing);
    play.fail_probe();
    play.pass(millis(500));
    let (number, origin) = (play.pings()[0].1, id(VICTIM));
    let asked = play.asked();
    let stranger = (2..=9)
        .find(|n| !asked.contains(n))
        .expect("three of eight were asked");
    let wrong = number.wrapping_add(1);
    play.tell(VICTIM, Message::Ack { number: wrong });
    play.tell(stranger, Message::ForwardedAck { origin, number });
    play.tell(
        asked[0],
        Message::ForwardedAck {
            origin: id(stranger),
            number,
        },
    );
    play.tell(
        asked[0],
        Message::ForwardedAck {
            origin,
            number: wrong,
        },
    );
    play.tell(VICTIM, Message::Gossip);
    for _ in 0..3 {
        play.tell(stranger, Message::Nack { origin, number });
        play.tell(asked[0], Message::Nack { origin, number });
        play.tell(
            asked[1],
            Message::Nack {
                origin,
                number: wrong,
            },
        );
    }
    play.pass(millis(5_000));
    assert_eq!(play.pings().len(), 6, "it goes on");
    assert!(play.told().is_empty(), "one agreed, once");
}

/// A confirmation ends on a refutation, a later generation or a gossiped `Down` of its target.
/// Rule: CHK-2
#[test]
fn newer_record_ends_confirmation() {
    let news = [
        member(VICTIM, 1, State::Alive),
        member(VICTIM, 0, State::Down),
        foca_core::Member::alive(life(VICTIM, 1)),
    ];
    for news in news {
        let mut play = Play::new(&config(), 9, Observers::NoAnswer);
        play.fail_probe();
        play.pass(millis(500));
        assert_eq!(play.stage.tell_with(2, Message::Gossip, &[news]), Ok(()));
        play.stage.said();
        let rounds = play.pings().len();
        play.pass(millis(2_900));
        assert_eq!(play.pings().len(), rounds, "{news:?}");
        assert_eq!(play.stage.node.stats().checks_agreed, 0);
    }
}

/// A confirmation ends when the node leaves or changes its identity.
/// Rule: CHK-6
#[test]
fn identity_change_ends_confirmation() {
    for leaves in [false, true] {
        let mut play = Play::new(&config(), 9, Observers::NoAnswer);
        play.fail_probe();
        play.pass(millis(500));
        let number = play.pings()[0].1;
        play.said.clear();
        let (node, now) = (&mut play.stage.node, play.stage.now);
        if leaves {
            node.leave(now);
        }
        assert_eq!(node.set_identity(now, life(0, 1)), Ok(()));
        play.pass(seconds(9));
        assert!(play.pings().iter().all(|(_, asked)| *asked != number));
        assert_eq!(play.stage.node.stats().checks_agreed, 0);
    }
}

/// With `checks_max` confirmations running, a failed probe suspects its target immediately.
/// Rule: CHK-7
#[test]
fn checks_max_bounds_confirmations() {
    let few = config().with(|it| it.checks_max = 1).expect("valid");
    let mut stage = Stage::new(&few, 9).acquainted();
    // No peer responds.
    let said = stage.pass(millis(12_500));
    let stats = stage.node.stats();
    assert_eq!((stats.checks_started, stats.checks_refused > 0), (1, true));
    let suspects = (1..=9).filter(|n| stage.state(*n) == Some(State::Suspect));
    let suspects: Vec<u16> = suspects.collect();
    assert_eq!(suspects.len() as u64, stats.checks_refused);
    // Without a confirmation, the probe itself must use the full number of relays.
    for suspect in suspects {
        let asks = |it: &&Packet<Id>| matches!(it.header.message, Message::PingReq { target, .. } if name(&target) == suspect);
        assert!(
            said.iter().filter(asks).count() >= few.indirect_probes,
            "{suspect}"
        );
    }
}

/// Rule: CHK-7
#[test]
fn foca2_has_no_confirmations() {
    let mut stage = Stage::new(&config().foca2(), 9).acquainted();
    stage.pass(seconds(7));
    assert_eq!(stage.node.stats().checks_started, 0);
    assert!(
        (1..=9).any(|n| stage.node.member(&addr(n)).map(|it| it.state) == Some(State::Suspect))
    );
}

/// Nacks undo the local health penalty of a failed probe, because they show that the target is at
/// fault.
/// Rule: PROBE-13, CHK-4
#[test]
fn nacks_restore_local_health() {
    let config = config().with(|it| it.detector.local_health = Some(LocalHealth::PAPER));
    let config = config.expect("valid");
    for (observers, doubt) in [(Observers::NoAnswer, 0), (Observers::Nothing, 2)] {
        let mut play = Play::new(&config, 9, observers);
        play.fail_probe();
        assert!(play.stage.node.stats().local_health > 0);
        // The next probe takes at least twice as long, so it has not affected the score yet.
        play.pass(millis(5_000));
        assert_eq!(play.stage.node.stats().local_health, doubt);
    }
}
