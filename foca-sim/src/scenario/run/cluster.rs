//! The simulated cluster of a scenario run: processes, network and measurements.

use foca_core::{Config, Instant};

use super::effect::Active;
use super::outcome::{Counted, FaultSpan, Outcome, Sample};
use super::queue::{Action, LEAVE_GRACE_PERIOD, Queue};
use super::seeds;
use super::select::Choices;
use super::traffic::Traffic;
use crate::Network;
use crate::scenario::identity::{Id, address};
use crate::scenario::measure::Recorder;
use crate::scenario::participant::{EventLog, News, Participant, Report};
use crate::scenario::schema::{Fault, Kind, Scenario};
use foca_sim_network::random::Dice;

pub(super) struct Cluster<'a, P: Participant> {
    pub(super) scenario: &'a Scenario,
    pub(super) network: Network<P>,
    pub(super) recorder: Recorder,
    pub(super) queue: Queue,
    pub(super) choices: Choices,
    pub(super) active: Active,
    pub(super) spans: Vec<FaultSpan>,
    pub(super) rng: Dice,
    recipe: &'a P::Recipe,
    seed: u64,
    log: EventLog,
    reports: Vec<Report>,
    /// Number of processes started so far, per member.
    processes: Vec<u64>,
    /// Number of member indices assigned so far, whether running or not.
    pub(super) numbered: usize,
    traffic: Traffic,
    samples: Vec<Sample>,
}

/// Process lifecycle.
impl<'a, P: Participant> Cluster<'a, P> {
    pub(super) fn new(
        scenario: &'a Scenario,
        recipe: &'a P::Recipe,
        seed: u64,
        network: Network<P>,
        members_max: usize,
    ) -> Self {
        Self {
            scenario,
            network,
            recorder: Recorder::new(members_max),
            queue: Queue::default(),
            choices: Choices::default(),
            active: Active::default(),
            spans: Vec::new(),
            rng: Dice::new(seeds::for_faults(seed)),
            recipe,
            seed,
            log: EventLog::default(),
            reports: Vec::new(),
            processes: vec![0; members_max],
            numbered: 0,
            traffic: Traffic::default(),
            samples: Vec::new(),
        }
    }

    pub(super) fn now(&self) -> Instant {
        self.network.now()
    }

    /// Runs the network until `to` and records the resulting events.
    pub(super) fn advance(&mut self, to: Instant) {
        self.network.run_until(to);
        self.read_reports();
        let running = self.recorder.views.running();
        self.traffic.read(to, running, self.network.stats());
    }

    /// Starts a process with an empty member list.
    pub(super) fn start(&mut self, member: usize, generation: u16) {
        let now = self.now();
        let id = Id {
            generation,
            ..Id::new(member)
        };
        self.processes[member] += 1;
        let seed = seeds::for_process(self.seed, member, self.processes[member]);
        let mut participant = P::start(self.recipe, id, seed, now, self.log.clone());
        let mut faults = self.scenario.faults.iter();
        if faults.any(Fault::spares_host) {
            participant.expect_refusals();
        }
        self.recorder.started(now, member, generation);
        // Replace an earlier process that is still leaving.
        let _ = self.network.remove(&id.addr);
        self.network.insert(id.addr, participant);
        self.read_reports();
    }

    /// Gives a member the full initial member list. Does nothing if the member has already
    /// restarted.
    pub(super) fn introduce(&mut self, member: usize) {
        let all_members: Vec<Id> = (0..self.scenario.nodes).map(Id::new).collect();
        if self.processes[member] == 1 {
            self.network.with(&address(member), |participant, now| {
                participant.know(now, &all_members)
            });
        }
        self.read_reports();
    }

    /// Starts a process and makes it join the cluster.
    pub(super) fn join(&mut self, member: usize, generation: u16) {
        self.start(member, generation);
        self.request_join(member, self.processes[member], 0);
    }

    /// Sends a join request and schedules a retry. Does nothing if the process has stopped or
    /// already has peers.
    pub(super) fn request_join(&mut self, member: usize, process: u64, attempts: u32) {
        let addr = address(member);
        let has_no_peers = self
            .network
            .machine(&addr)
            .is_some_and(|participant| participant.listed_len() == 0);
        if self.processes[member] != process
            || !self.recorder.views.is_running(member)
            || !has_no_peers
        {
            return;
        }
        if let Some(contact) = self.contact_of(member) {
            self.network.with(&addr, |participant, now| {
                participant.announce(now, address(contact))
            });
            self.read_reports();
        }
        let again = self.now() + Config::lan().announce_pause(attempts);
        let retry = Action::RetryJoin {
            member,
            process,
            attempts: attempts + 1,
        };
        self.queue.push(again, retry);
    }

    /// Stops a member's process without a leave notice.
    pub(super) fn crash(&mut self, spec: &Fault, member: usize) {
        let is_host_up = spec.spares_host() || (P::IS_AGENT && spec.kind == Kind::Restart);
        let _ = if is_host_up {
            self.network.kill(&address(member))
        } else {
            self.network.remove(&address(member))
        };
        self.recorder.stopped(self.now(), member, false);
    }

    /// Starts a graceful leave. The process keeps running for a grace period to send its leave
    /// notice.
    pub(super) fn leave(&mut self, member: usize) {
        let now = self.now();
        self.network
            .with(&address(member), |participant, now| participant.leave(now));
        self.read_reports();
        self.recorder.stopped(now, member, true);
        let process = self.processes[member];
        self.queue
            .push(now + LEAVE_GRACE_PERIOD, Action::Exit { member, process });
    }

    /// Removes a process that has left gracefully. Does nothing if a newer process of the same
    /// member has replaced it.
    pub(super) fn exit(&mut self, member: usize, process: u64) {
        if self.processes[member] == process {
            let _ = self.network.remove(&address(member));
        }
    }

    /// Returns the indices of the running members, in ascending order.
    pub(super) fn running(&self) -> Vec<usize> {
        let all_members = 0..self.numbered;
        all_members
            .filter(|n| self.recorder.views.is_running(*n))
            .collect()
    }

    /// Returns the sequence number of a member's current process.
    pub(super) fn process(&self, member: usize) -> u64 {
        self.processes[member]
    }

    /// Picks the peer to join through: member 0 if possible, otherwise a random running peer.
    fn contact_of(&mut self, member: usize) -> Option<usize> {
        if member != 0 && self.recorder.views.is_running(0) {
            return Some(0);
        }
        let mut others = self.running();
        others.retain(|n| *n != member);
        let choice = self.rng.below(others.len() as u64) as usize;
        others.get(choice).copied()
    }

    /// Passes the members' pending events to the recorder.
    pub(super) fn read_reports(&mut self) {
        let mut reports = std::mem::take(&mut self.reports);
        self.log.move_to(&mut reports);
        for mut report in reports.drain(..) {
            // Convert from the member's own clock to network time.
            let ahead = self.network.clock_ahead(&address(report.observer));
            report.at = Instant::ZERO + report.at.duration_since(Instant::ZERO + ahead);
            self.recorder.take(&report);
            if report.news == News::Missed
                && let Some(machine) = self.network.machine(&address(report.observer))
                && self.recorder.views.is_running(report.observer)
            {
                let listed = machine.listed();
                self.recorder.resync(report.at, report.observer, &listed);
            }
        }
        self.reports = reports;
    }
}

/// Measurements.
impl<P: Participant> Cluster<'_, P> {
    /// Ends the warm-up, and applies any `access` entries that were held back during it.
    pub(super) fn open(&mut self) {
        let (now, scenario) = (self.now(), self.scenario);
        scenario.network.build(&mut self.network, scenario.nodes);
        self.recorder.open(now);
        self.traffic.open();
    }

    pub(super) fn sample(&mut self) -> Sample {
        let rates = self.traffic.sample();
        let sample = Sample {
            messages_per_node_second: rates.messages,
            bytes_per_node_second: rates.bytes,
            ..self.snapshot()
        };
        self.samples.push(sample);
        sample
    }

    /// Returns the cluster state with zero traffic rates. Time is relative to the end of the
    /// warm-up.
    pub(super) fn snapshot(&self) -> Sample {
        let views = &self.recorder.views;
        let since_start = self.now().duration_since(Instant::ZERO);
        let warm_up = self.scenario.warm_up.0;
        Sample {
            at_seconds: match since_start.checked_sub(warm_up) {
                Some(since) => since.as_secs_f64(),
                None => -warm_up.saturating_sub(since_start).as_secs_f64(),
            },
            completeness: views.completeness(),
            wrong_entries: views.wrong(),
            running: views.running(),
            declarations_false: self.recorder.tallies().declarations_false,
            wrongly_down: self.recorder.wrongly_down(),
            messages_per_node_second: 0.0,
            bytes_per_node_second: 0.0,
        }
    }

    /// Returns whether all faults are over, all crashes are detected and views have converged.
    pub(super) fn is_over(&self) -> bool {
        !self.queue.has_changes()
            && self.recorder.all_detections_done()
            && self.recorder.complete_at().is_some()
    }

    pub(super) fn finish(self, seed: u64, last_change: Instant) -> Counted {
        let now = self.network.now();
        let rates = self.traffic.total();
        let seconds = self.recorder.since_opened(now);
        let complete_at_end = self.recorder.views.are_complete();

        let since_last_change = |at: Instant| at.duration_since(last_change).as_secs_f64();
        let heal_seconds = self.recorder.complete_at().map(since_last_change);
        let last_heal_seconds = self.recorder.complete_since.map(since_last_change);
        let listed_seconds = self
            .recorder
            .complete_by_address_at()
            .map(since_last_change);

        debug_assert!(
            self.views_match_events(),
            "a member list disagrees with its events"
        );

        let newcomer = self.recorder.newcomer;
        let (tallies, detections) = self.recorder.finish(now);
        let members = self
            .network
            .machines()
            .filter_map(|(addr, _)| self.network.node_stats(addr));
        let outcome = Outcome {
            seed,
            seconds: seconds.as_secs_f64(),
            tallies,
            detections,
            heal_seconds,
            listed_seconds,
            complete_at_end,
            messages_per_node_second: rates.messages,
            bytes_per_node_second: rates.bytes,
            samples: self.samples,
            trace: format!("{:016x}", self.network.trace_hash()),
            datagrams_sent: self.network.stats().datagrams_sent,
        };
        Counted {
            outcome,
            members: members.collect(),
            newcomer,
            faults: self.spans,
            last_heal_seconds,
        }
    }

    /// Returns whether each member's list matches the one reconstructed from its events.
    fn views_match_events(&self) -> bool {
        self.running().into_iter().all(|observer| {
            let reported = (0..self.numbered).filter_map(|subject| {
                let generation = self.recorder.views.listed(observer, subject)?;
                Some(Id {
                    generation,
                    ..Id::new(subject)
                })
            });
            let listed = self.network.machine(&address(observer)).map(|machine| {
                let mut listed = machine.listed();
                listed.sort_unstable();
                listed
            });
            listed == Some(reported.collect())
        })
    }
}
