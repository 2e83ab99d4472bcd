//! A responder, a bystander that sends ten queries a second, and callers that send many more.

use std::mem::take;
use std::num::NonZeroU32;
use std::time::Duration;

use foca_core::Instant;
use foca_core_support::{Id, addr, id_gen, millis, salted, seconds};
use foca_meta::{MetaSettings, MetaStats};
use foca_sim_network::{Link, Network};

use crate::member::{Handler, Load, Member, Outcome, RESPONDER, Report};

pub(crate) const BYSTANDER: u16 = 1;
pub(crate) const FIRST_CALLER: u16 = 2;

/// What members do besides sending queries, every 10 ms.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Flood {
    None,
    /// The first members send as many events of 1,000 bytes as they may.
    Events(u16),
    /// The responder replaces 60 kB of metadata.
    Metadata,
}

#[derive(Clone, Debug)]
pub(crate) struct Plan {
    pub(crate) seed: u32,
    pub(crate) callers: Vec<Load>,
    /// The members that each caller queries in turn.
    pub(crate) responders: &'static [u16],
    pub(crate) timeout: Duration,
    pub(crate) handler: Handler,
    pub(crate) response_bytes: usize,
    pub(crate) settings: MetaSettings,
    pub(crate) pause_tolerance: Duration,
    pub(crate) flood: Flood,
    pub(crate) link: Link,
}

impl Plan {
    pub(crate) fn new(callers: &[Load], response_bytes: usize) -> Self {
        Self {
            seed: 1,
            callers: callers.into(),
            responders: &[RESPONDER],
            timeout: seconds(10),
            handler: Handler::Serial(Duration::ZERO),
            response_bytes,
            settings: MetaSettings::default(),
            pause_tolerance: Duration::ZERO,
            flood: Flood::None,
            link: Link::default(),
        }
    }

    /// Sets the round-trip time, which varies by up to 2 ms, and the loss in each direction.
    pub(crate) fn with_link(mut self, round_trip_millis: u64, loss_percent: u32) -> Self {
        let latency = millis(round_trip_millis) / 2 + Duration::from_micros(50);
        self.link = Link {
            latency: latency..=latency + (latency / 2).min(millis(1)),
            loss_per_million: loss_percent * 10_000,
            ..Link::default()
        };
        self
    }

    pub(crate) const fn without_rate_limit(mut self) -> Self {
        self.settings.answers_bytes_per_second = NonZeroU32::MAX;
        self
    }
}

/// What happened during one call of [`World::run`].
#[derive(Debug)]
pub(crate) struct Period {
    pub(crate) seconds: u64,
    /// By member number.
    pub(crate) reports: Vec<Report>,
    /// The longest time for which the bystander lacked the responder's latest metadata.
    pub(crate) metadata_delay: Duration,
    pub(crate) responder_bytes: u64,
}

impl Period {
    pub(crate) fn callers(&self) -> &[Report] {
        &self.reports[FIRST_CALLER.into()..]
    }

    /// Returns the responses per second that all callers got.
    pub(crate) fn rate(&self) -> u64 {
        self.callers()
            .iter()
            .map(|caller| caller.answered)
            .sum::<u64>()
            / self.seconds
    }

    pub(crate) fn failed(&self) -> u64 {
        self.reports.iter().map(|report| report.failed).sum()
    }

    /// Returns the longest time that a caller's query took.
    pub(crate) fn slowest(&self) -> Duration {
        let callers = self.callers().iter();
        callers
            .map(|caller| caller.slowest)
            .max()
            .expect("a caller")
    }

    pub(crate) fn bystander(&self) -> &Report {
        &self.reports[usize::from(BYSTANDER)]
    }

    /// Checks that the load has hurt only its callers, on a healthy network.
    pub(crate) fn assert_contained(&self) {
        let bystander = self.bystander();
        assert!(bystander.answered >= 9 * self.seconds, "{self:?}");
        assert!(
            bystander.failed == 0 && bystander.slowest < seconds(1),
            "{self:?}"
        );
        assert!(self.metadata_delay <= seconds(2), "{self:?}");
        assert!(
            self.reports.iter().all(|report| report.suspicions == 0),
            "{self:?}"
        );
    }

    /// Checks that each caller got at least two thirds of what any other did.
    pub(crate) fn assert_fair(&self) {
        let mut answered: Vec<_> = self
            .callers()
            .iter()
            .map(|caller| caller.answered)
            .collect();
        answered.sort_unstable();
        let (least, most) = (answered[0], answered[answered.len() - 1]);
        assert!(least > 0 && least * 3 / 2 >= most, "{answered:?}");
    }
}

pub(crate) struct World {
    pub(crate) plan: Plan,
    pub(crate) network: Network<Member>,
    ids: Vec<Id>,
    starts: u32,
    /// The responder's metadata, and when it was set.
    metadata: (Vec<u8>, Instant),
}

impl World {
    pub(crate) fn new(plan: Plan) -> Self {
        let members = FIRST_CALLER + plan.callers.len() as u16;
        let mut world = Self {
            network: Network::new(salted(plan.seed.into())),
            ids: (0..members).map(|n| id_gen(n, 1)).collect(),
            starts: plan.seed << 12,
            metadata: (Vec::new(), Instant::ZERO),
            plan,
        };
        (0..members).for_each(|n| world.start(n));
        world.network.run_for(seconds(5));
        world.network.set_link(world.plan.link.clone());
        (BYSTANDER..members).for_each(|n| world.start_load(n));
        world
    }

    /// Starts a process, which replaces any earlier one without a new generation.
    pub(crate) fn start(&mut self, n: u16) {
        self.starts += 1;
        let (id, settings) = (self.ids[usize::from(n)], self.plan.settings.clone());
        let (tolerance, now) = (self.plan.pause_tolerance, self.network.now());
        let mut member = Member::new(id, &self.ids, settings, tolerance, self.starts, now);
        member.timeout = self.plan.timeout;
        member.handler = self.plan.handler;
        member.response_bytes = self.plan.response_bytes;
        if n >= FIRST_CALLER {
            member.responders = self.plan.responders;
        }
        self.network.remove(&addr(n));
        self.network.insert(addr(n), member);
    }

    pub(crate) fn start_load(&mut self, n: u16) {
        let caller = n.checked_sub(FIRST_CALLER).map(usize::from);
        let load = caller.map_or(Load::Rate(10), |caller| self.plan.callers[caller]);
        self.with(n, |member, _| member.load = load);
    }

    /// Stops all load, and waits until every cache has expired.
    pub(crate) fn drain(&mut self) -> Period {
        self.plan.flood = Flood::None;
        (0..self.ids.len() as u16).for_each(|n| self.with(n, |member, _| member.load = Load::None));
        self.run(self.plan.timeout.as_secs() + 10)
    }

    /// Runs `command` on a member, between two steps of its application.
    pub(crate) fn with<R>(&mut self, n: u16, command: impl FnOnce(&mut Member, Instant) -> R) -> R {
        let output = self.network.with(&addr(n), |member, now| {
            member.step(now);
            let output = command(member, now);
            member.step(now);
            output
        });
        output.expect("a member")
    }

    /// Sends one query beside the load, and returns its result.
    pub(crate) fn query_once(
        &mut self,
        from: u16,
        to: u16,
        name: &str,
        timeout: Duration,
    ) -> Outcome {
        self.with(from, |member, now| {
            let request = (name, &now.as_micros().to_le_bytes()[..]);
            member
                .meta
                .query(now, &id_gen(to, 1), request, timeout, &mut member.foca)
        })?;
        self.network.run_for(timeout);
        self.with(from, |member, _| member.other_result.take())
            .expect("a result")
    }

    pub(crate) fn stats(&self, n: u16) -> MetaStats {
        let member = self.network.machine(&addr(n));
        member.expect("a member").meta.stats()
    }

    /// Checks that no member has dropped anything since it started.
    pub(crate) fn assert_lossless(&self) {
        for stats in (0..self.ids.len() as u16).map(|n| self.stats(n)) {
            let losses = [
                stats.queries_stale,
                stats.queries_rejected,
                stats.query_windows_evicted,
                stats.events_missed,
                stats.values_refused,
                stats.datagrams_malformed,
            ];
            assert!(losses.iter().all(|count| *count == 0), "{stats:?}");
        }
    }

    /// Checks also that no counter has grown for which the runtime would log a warning (ASK-11).
    pub(crate) fn assert_within_limits(&self) {
        self.assert_lossless();
        for stats in (0..self.ids.len() as u16).map(|n| self.stats(n)) {
            let limits = [
                stats.answers_limited,
                stats.questions_refused - stats.queries_refused_in_bursts,
                stats.queries_cache_full,
                stats.events_rejected,
            ];
            assert!(limits.iter().all(|count| *count == 0), "{stats:?}");
        }
    }

    /// Runs the load. The responder also replaces 4 kB of metadata every two seconds.
    pub(crate) fn run(&mut self, duration_seconds: u64) -> Period {
        let bytes_before = self.stats(RESPONDER).bytes_sent;
        let mut metadata_delay = Duration::ZERO;
        for _ in 0..100 * duration_seconds {
            let now = self.network.now();
            let age = now.duration_since(self.metadata.1);
            let reader = self.network.machine(&addr(BYSTANDER)).expect("a member");
            let seen = reader.meta.get(&addr(RESPONDER), &reader.foca);
            if self.plan.flood == Flood::Metadata {
                self.set_metadata(60_000);
            } else if seen.map_or(&[][..], |seen| seen) != self.metadata.0 {
                metadata_delay = metadata_delay.max(age);
            } else if age >= seconds(2) {
                self.set_metadata(4_000);
            }
            if let Flood::Events(senders) = self.plan.flood {
                (0..senders).for_each(|n| self.send_events(n));
            }
            self.network.run_for(millis(10));
        }
        let members = 0..self.ids.len() as u16;
        let reports = members.map(|n| self.with(n, |member, _| take(&mut member.report)));
        Period {
            seconds: duration_seconds,
            reports: reports.collect(),
            metadata_delay,
            responder_bytes: self.stats(RESPONDER).bytes_sent - bytes_before,
        }
    }

    fn set_metadata(&mut self, len: usize) {
        let byte = self
            .metadata
            .0
            .first()
            .map_or(0, |byte| byte.wrapping_add(1));
        let bytes = vec![byte; len];
        let set = self.with(RESPONDER, |member, now| {
            member.meta.set(now, &bytes, &member.foca)
        });
        assert_eq!(set, Ok(()));
        self.metadata = (bytes, self.network.now());
    }

    fn send_events(&mut self, n: u16) {
        self.with(n, |member, now| {
            while member
                .meta
                .send_event(now, &[0; 1_000], &member.foca)
                .is_ok()
            {
                member.report.events_sent += 1;
            }
        });
    }
}
