//! Fault injection for scenarios.

use std::collections::BTreeSet;
use std::time::Duration;

use foca_core::Instant;

use super::cluster::Cluster;
use super::effect::{Effect, Lasting, Occurrence, Once, ProcessFault};
use super::outcome::FaultSpan;
use super::queue::Action;
use super::select::{Field, draw};
use crate::scenario::identity::{address, number};
use crate::scenario::network::{Losses, either};
use crate::scenario::participant::Participant;
use crate::scenario::reachability::Barrier;
use crate::scenario::schema::{Direction, Fault, Generation, Kind, Selection};

/// Schedules a fault occurrence at `due` plus a random delay of up to `within`.
pub(super) fn schedule_fault<P: Participant>(
    cluster: &mut Cluster<'_, P>,
    fault: usize,
    due: Instant,
) {
    let within = cluster.scenario.faults[fault].within.0;
    let span_us = u64::try_from(within.as_micros()).unwrap_or(u64::MAX);
    let later = Duration::from_micros(cluster.rng.below(span_us));
    cluster
        .queue
        .push(due + later, Action::StartFault { fault, due });
}

impl<P: Participant> Cluster<'_, P> {
    /// Starts an occurrence of a fault that was scheduled for `due`.
    pub(super) fn start_fault(&mut self, fault: usize, due: Instant) {
        let scenario = self.scenario;
        let spec = &scenario.faults[fault];
        let warm_up = Instant::ZERO + scenario.warm_up.0;
        let until = spec.until.map(|until| warm_up + until.0);
        let end = warm_up + scenario.duration.0;

        *self.active.times.entry(fault).or_default() += 1;
        let members = if spec.kind == Kind::Join {
            Vec::new()
        } else {
            self.choose(fault, Field::Members)
        };
        // Members still count as healthy under a network-wide fault.
        if !matches!(spec.kind, Kind::Partition) && spec.members != Selection::default() {
            members
                .iter()
                .for_each(|member| self.recorder.targeted(*member));
        }

        let now = self.now();
        let over = match Effect::from_kind(spec.kind) {
            Effect::Once(once) => {
                self.apply_instant(&once, spec, &members);
                (spec.kind == Kind::Restart).then(|| now + downtime(spec))
            }
            Effect::Lasting(effect) => {
                let over = spec.lasts.map(|lasts| now + lasts.0);
                let over = [over, until].into_iter().flatten().min().unwrap_or(end);
                self.apply_lasting(effect, fault, &members, over);
                Some(over)
            }
        };

        let joined = (spec.kind == Kind::Join).then(|| spec.count.unwrap_or(1));
        self.spans.push(FaultSpan {
            fault,
            members: joined.unwrap_or(members.len()),
            start: now.duration_since(warm_up),
            end: over.map(|over| over.duration_since(warm_up)),
        });

        if let Some(every) = spec.every {
            self.repeat(fault, due + every.0);
        }
        self.recorder.fault(now);
    }

    /// Ends a fault occurrence.
    pub(super) fn end(&mut self, token: u64) {
        let Some(over) = self.active.faults.remove(&token) else {
            return;
        };
        let scenario = self.scenario;
        let spec = &scenario.faults[over.fault];
        match over.effect {
            Lasting::Process(hold) => {
                for (member, process) in over.members {
                    // The fault does not carry over to a restarted process.
                    if self.process(member) == process && self.recorder.views.is_running(member) {
                        let active = &self.active;
                        let other = active.latest(scenario, over.effect, (member, process));
                        self.hold(hold, other, member);
                    }
                }
            }
            Lasting::Loss => self.apply_loss(spec, &over.members),
            Lasting::Cut | Lasting::Parts => {
                self.recorder.reachability.remove(token);
                self.apply_reachability();
            }
        }
        if let Some(rest) = spec.rest {
            self.repeat(over.fault, self.now() + rest.0);
        }
        let now = self.now();
        self.recorder.fault(now);
    }

    fn repeat(&mut self, fault: usize, due: Instant) {
        let scenario = self.scenario;
        let spec = &scenario.faults[fault];
        let warm_up = Instant::ZERO + scenario.warm_up.0;
        let until = warm_up + spec.until.unwrap_or(scenario.duration).0;
        let times = self.active.times.get(&fault).copied().unwrap_or(0);
        if due < until && spec.times.is_none_or(|max| times < max) {
            schedule_fault(self, fault, due);
        }
    }

    fn choose(&mut self, fault: usize, field: Field) -> Vec<usize> {
        let scenario = self.scenario;
        let spec = &scenario.faults[fault];
        let selection = match field {
            Field::Members => &spec.members,
            Field::Towards => match &spec.towards {
                Some(towards) => towards,
                None => return (0..self.numbered).collect(),
            },
        };
        let running = self.running();
        let among = (running.as_slice(), scenario.nodes);
        let mut chosen = self
            .choices
            .choose((fault, field), selection, among, &mut self.rng);
        chosen.retain(|member| running.contains(member));
        chosen
    }

    fn apply_instant(&mut self, once: &Once, spec: &Fault, members: &[usize]) {
        match once {
            Once::Crash => members.iter().for_each(|member| self.crash(spec, *member)),
            Once::Leave => members.iter().for_each(|member| self.leave(*member)),
            Once::Restart => members
                .iter()
                .for_each(|member| self.restart(spec, *member)),
            Once::Join => {
                for _ in 0..spec.count.unwrap_or(1) {
                    self.numbered += 1;
                    self.join(self.numbered - 1, 0);
                }
            }
            Once::JumpClock => {
                let by = spec.by.unwrap_or_default().0;
                members
                    .iter()
                    .for_each(|member| self.network.jump_clock(&address(*member), by));
                self.read_reports();
            }
        }
    }

    /// Applies a lasting fault and schedules its end.
    fn apply_lasting(&mut self, effect: Lasting, fault: usize, members: &[usize], over: Instant) {
        let scenario = self.scenario;
        let spec = &scenario.faults[fault];
        self.active.started += 1;
        let token = self.active.started;
        let processes: Vec<_> = members
            .iter()
            .map(|member| (*member, self.process(*member)))
            .collect();
        let occurrence = Occurrence {
            fault,
            effect,
            members: processes.clone(),
        };
        self.active.faults.insert(token, occurrence);
        self.queue.push(over, Action::EndFault { token });

        let barrier = match effect {
            Lasting::Process(hold) => {
                let members = members.iter();
                return members.for_each(|member| self.hold(hold, Some(spec), *member));
            }
            Lasting::Loss => return self.apply_loss(spec, &processes),
            Lasting::Cut => {
                let towards = self.choose(fault, Field::Towards);
                let [from, to] =
                    [members, &towards].map(|side| side.iter().copied().collect::<BTreeSet<_>>());
                Barrier::Cut(from, to)
            }
            Lasting::Parts => Barrier::Parts(self.parts_of(spec, members)),
        };
        self.recorder.reachability.insert(token, barrier);
        self.apply_reachability();
    }

    /// Pauses, blocks or slows a member's process, as `hold` and `spec` describe. If `spec` is
    /// `None`, ends that kind of fault instead.
    fn hold(&mut self, hold: ProcessFault, spec: Option<&Fault>, member: usize) {
        let addr = address(member);
        let begins = spec.is_some();
        if hold == ProcessFault::Pause {
            self.recorder.set_paused(member, begins);
        }
        match (hold, begins) {
            (ProcessFault::Pause, true) => self.network.pause(&addr),
            (ProcessFault::Pause, false) => self.network.resume(&addr),
            (ProcessFault::Block, true) => self.network.block(&addr),
            (ProcessFault::Block, false) => self.network.unblock(&addr),
            (ProcessFault::Slow, _) => {
                let per_datagram = spec.and_then(|spec| spec.per_datagram).unwrap_or_default();
                self.network.slow(&addr, per_datagram.0);
            }
        }
    }

    fn restart(&mut self, spec: &Fault, member: usize) {
        let generation = self.recorder.generation(member);
        let generation = match spec.generation.unwrap_or(Generation::New) {
            Generation::New => generation.saturating_add(1),
            Generation::Same => generation,
        };
        if spec.graceful.unwrap_or(false) {
            self.leave(member)
        } else {
            self.crash(spec, member)
        }
        let at = self.now() + downtime(spec);
        self.queue.push(at, Action::Return { member, generation });
    }

    fn parts_of(&mut self, spec: &Fault, members: &[usize]) -> Vec<u32> {
        let mut parts = vec![0; self.numbered];
        match (spec.kind, spec.parts) {
            (Kind::Isolate, _) => {
                for (part, member) in (1..).zip(members) {
                    parts[*member] = part;
                }
            }
            (_, None) => members.iter().for_each(|member| parts[*member] = 1),
            (_, Some(count)) => {
                let mut rest = members.to_vec();
                for part in (1..count).rev() {
                    let chosen = draw(&rest, rest.len() / (part + 1), &mut self.rng);
                    rest.retain(|member| !chosen.contains(member));
                    chosen
                        .iter()
                        .for_each(|member| parts[*member] = part as u32);
                }
            }
        }
        parts
    }

    fn apply_reachability(&mut self) {
        if self.recorder.reachability.is_open() {
            self.network.heal();
            return;
        }
        let reachability = self.recorder.reachability.clone();
        self.network.partition(move |from, to| {
            let pair = number(from).zip(number(to));
            pair.is_some_and(|(from, to)| reachability.blocks(from, to))
        });
    }

    /// Recomputes the packet loss of the members or links that `spec` affects, by combining all
    /// active loss faults.
    fn apply_loss(&mut self, spec: &Fault, members: &[(usize, u64)]) {
        let scenario = self.scenario;
        if spec.members == Selection::default() {
            let loss = self.losses_of(None).inward;
            scenario.network.set_links(&mut self.network, loss);
            return;
        }
        for (member, _) in members {
            let losses = self.losses_of(Some(*member));
            scenario
                .network
                .set_access(&mut self.network, *member, losses);
        }
    }

    /// Returns the combined loss rates of a member, or of the whole network for `None`.
    fn losses_of(&self, member: Option<usize>) -> Losses {
        let mut losses = Losses::default();
        let losses_now = self.active.faults.values();
        for loss in losses_now.filter(|other| other.effect == Lasting::Loss) {
            let spec = &self.scenario.faults[loss.fault];
            let is_of_all = spec.members == Selection::default();
            let concerned = match member {
                None => is_of_all,
                Some(member) => {
                    !is_of_all && loss.members.iter().any(|(other, _)| *other == member)
                }
            };
            if !concerned {
                continue;
            }
            let part = spec.percent.unwrap_or(0.0) / 100.0;
            let direction = spec.direction.unwrap_or(Direction::Both);
            if direction != Direction::Out {
                losses.inward = either(losses.inward, part);
            }
            if direction != Direction::In {
                losses.outward = either(losses.outward, part);
            }
        }
        losses
    }
}

/// Returns how long a restarting process stays down.
fn downtime(restart: &Fault) -> Duration {
    restart.back_after.map_or(BACK_AFTER, |span| span.0)
}

/// Default downtime of a restarting process.
const BACK_AFTER: Duration = Duration::from_secs(1);
