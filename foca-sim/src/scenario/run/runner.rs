//! Entry points and main loop of the scenario runner.

use foca_core::Instant;

use super::cluster::Cluster;
use super::faults::schedule_fault;
use super::outcome::{Counted, Outcome, Progress};
use super::queue::{Action, START_WITHIN};
use super::seeds;
use crate::Network;
use crate::scenario::agent_member::{AgentMember, AgentRecipe, HEADER_BYTES};
use crate::scenario::core_member::Ours;
use crate::scenario::error::ScenarioError;
use crate::scenario::participant::Participant;
use crate::scenario::runtime_member::{Recipe, RuntimeLayer, RuntimeMember};
use crate::scenario::schema::{Scenario, Start};
use crate::scenario::validate::members_max;

/// The implementation that the members of a scenario run.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub enum System {
    /// `foca-core`, configured by the scenario.
    Ours,
    /// `foca_runtime::protocol::Node`, configured by the scenario.
    Nodes,
    /// The production `foca_runtime::Driver` on a simulated socket, configured by the scenario.
    Drivers,
    /// `foca` 2.0.0 from crates.io, with `Config::new_lan` (or `new_wan`) for the cluster size.
    /// Ignores the scenario's settings. Requires the `peers` feature.
    Published,
}

/// Runs a scenario once with the given seed.
///
/// `progress` is called at each sample, and at the same interval during the warm-up.
///
/// # Errors
///
/// Fails if the scenario is [invalid](Scenario::validate) or `system` is not compiled in.
pub fn run(
    scenario: &Scenario,
    system: System,
    seed: u64,
    progress: &mut dyn FnMut(Progress),
) -> Result<Outcome, ScenarioError> {
    run_counted(scenario, system, seed, progress).map(|counted| counted.outcome)
}

/// Like [`run`], but also returns per-member statistics.
///
/// # Errors
///
/// Fails if the scenario is invalid or `system` is not compiled in.
pub fn run_counted(
    scenario: &Scenario,
    system: System,
    seed: u64,
    progress: &mut dyn FnMut(Progress),
) -> Result<Counted, ScenarioError> {
    scenario.validate()?;
    let config = scenario.config()?;
    let around = match system {
        System::Ours => return count_members::<Ours>(scenario, &config, seed, progress),
        #[cfg(feature = "peers")]
        System::Published => {
            use crate::scenario::foca2_member::{Published, recipe};
            return count_members::<Published>(scenario, &recipe(scenario)?, seed, progress);
        }
        #[cfg(not(feature = "peers"))]
        System::Published => {
            return Err(ScenarioError::Invalid(
                "foca 2.0.0 is not compiled in; rebuild with `--features peers`".to_owned(),
            ));
        }
        System::Nodes => RuntimeLayer::Node,
        System::Drivers => RuntimeLayer::Driver,
    };
    count_members::<RuntimeMember>(scenario, &Recipe { config, around }, seed, progress)
}

/// Like [`run`], but with a custom [`Participant`], such as one with your own identity and codec.
///
/// Members are configured by `recipe`; the scenario's protocol settings are ignored.
///
/// # Errors
///
/// Fails if the scenario is invalid.
pub fn run_members<P: Participant>(
    scenario: &Scenario,
    recipe: &P::Recipe,
    seed: u64,
    progress: &mut dyn FnMut(Progress),
) -> Result<Outcome, ScenarioError> {
    scenario.validate()?;
    count_members::<P>(scenario, recipe, seed, progress).map(|counted| counted.outcome)
}

/// Like [`run_members`] with members that are configured like `foca-agent`, but also returns
/// per-member statistics. Only for the `foca-sim` binary.
#[doc(hidden)]
pub fn run_agents(
    scenario: &Scenario,
    seed: u64,
    progress: &mut dyn FnMut(Progress),
) -> Result<Counted, ScenarioError> {
    run_agents_with_tags(scenario, 0, seed, progress)
}

/// Like [`run_agents`], but pads each agent's tags to `tag_bytes`. Only for the `foca-sim` binary.
#[doc(hidden)]
pub fn run_agents_with_tags(
    scenario: &Scenario,
    tag_bytes: u16,
    seed: u64,
    progress: &mut dyn FnMut(Progress),
) -> Result<Counted, ScenarioError> {
    scenario.validate()?;
    let mut recipe = AgentRecipe::new(scenario)?;
    recipe.tag_bytes = tag_bytes.into();
    count_members::<AgentMember>(scenario, &recipe, seed, progress)
}

fn count_members<P: Participant>(
    scenario: &Scenario,
    recipe: &P::Recipe,
    seed: u64,
    progress: &mut dyn FnMut(Progress),
) -> Result<Counted, ScenarioError> {
    let network = network(scenario, seed);
    let mut cluster = Cluster::<P>::new(scenario, recipe, seed, network, members_max(scenario));
    schedule_initial_actions(&mut cluster);

    let end = Instant::ZERO + scenario.warm_up.0 + scenario.duration.0;
    let mut last_change = Instant::ZERO + scenario.warm_up.0;
    if scenario.start == Start::Join {
        last_change = Instant::ZERO;
    }
    let whole = end.duration_since(Instant::ZERO).as_secs_f64();

    while let Some((at, action)) = cluster.queue.pop(end) {
        if matches!(action, Action::WarmUpProgress) {
            cluster.network.run_until(at);
            cluster.read_reports();
            let done = at.duration_since(Instant::ZERO).as_secs_f64() / whole;
            let sample = cluster.snapshot();
            progress(Progress { done, sample });
            schedule_progress(&mut cluster, at);
            continue;
        }

        cluster.advance(at);
        match action {
            Action::WarmUpProgress => {}
            Action::Start(member) => cluster.join(member, 0),
            Action::Introduce(member) => cluster.introduce(member),
            Action::RetryJoin {
                member,
                process,
                attempts,
            } => cluster.request_join(member, process, attempts),
            Action::Exit { member, process } => cluster.exit(member, process),
            Action::WarmedUp => cluster.open(),
            Action::StartFault { fault, due } => cluster.start_fault(fault, due),
            Action::EndFault { token } => cluster.end(token),
            Action::Return { member, generation } => {
                cluster.join(member, generation);
                cluster.recorder.fault(at);
            }
            Action::Sample => {
                let sample = cluster.sample();
                let done = at.duration_since(Instant::ZERO).as_secs_f64() / whole;
                progress(Progress { done, sample });
                if scenario.ends_early && cluster.is_over() {
                    break;
                }
                cluster
                    .queue
                    .push(at + scenario.sample_every.0, Action::Sample);
            }
        }

        if matches!(
            action,
            Action::StartFault { .. } | Action::EndFault { .. } | Action::Return { .. }
        ) {
            last_change = at;
        }
    }

    if !(scenario.ends_early && cluster.is_over()) {
        cluster.advance(end);
    }
    Ok(cluster.finish(seed, last_change))
}

fn network<P: Participant>(scenario: &Scenario, seed: u64) -> Network<P> {
    let mut network = Network::new(seeds::for_links(seed));
    if P::IS_AGENT {
        network.count_headers(HEADER_BYTES);
        network.omit_payloads_from_trace();
    }
    let mut spec = scenario.network.clone();
    // Such agents stand for a cluster that has long been running, but still have to fetch all tags.
    // On slow uplinks that would outlast the warm-up, so `access` applies from its end.
    if P::IS_AGENT && scenario.start == Start::Known {
        spec.access.clear();
    }
    spec.build(&mut network, scenario.nodes);
    network
}

/// Schedules the next progress report, unless the warm-up is over by then.
fn schedule_progress<P: Participant>(cluster: &mut Cluster<'_, P>, now: Instant) {
    let scenario = cluster.scenario;
    let next = now + scenario.sample_every.0;
    if next < Instant::ZERO + scenario.warm_up.0 {
        cluster.queue.push(next, Action::WarmUpProgress);
    }
}

fn schedule_initial_actions<P: Participant>(cluster: &mut Cluster<'_, P>) {
    let scenario = cluster.scenario;
    cluster.numbered = scenario.nodes;
    let span_us = START_WITHIN.as_micros() as u64;
    let opens = Instant::ZERO + scenario.warm_up.0;

    match scenario.start {
        Start::Known => {
            for member in 0..scenario.nodes {
                cluster.start(member, 0);
                let after_us = cluster.rng.below(span_us);
                let at = Instant::from_micros(after_us);
                cluster.queue.push(at, Action::Introduce(member));
            }
        }
        Start::Join => {
            for member in 0..scenario.nodes {
                let after_us = match member {
                    0 => 0,
                    _ => cluster.rng.below(span_us),
                };
                cluster
                    .queue
                    .push(Instant::from_micros(after_us), Action::Start(member));
            }
        }
    }

    schedule_progress(cluster, Instant::ZERO);
    cluster.queue.push(opens, Action::WarmedUp);
    for (n, fault) in scenario.faults.iter().enumerate() {
        schedule_fault(cluster, n, opens + fault.at.0);
    }
    cluster.queue.push(opens, Action::Sample);
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::scenario::{EventLog, Id, address};

    /// Returns the payload bytes of a member's first datagram, and the time that it takes to arrive
    /// over an uplink of 1,000 bytes per second.
    fn first_datagram<P: Participant>(scenario: &Scenario, recipe: &P::Recipe) -> (u64, Duration) {
        let mut network = network::<P>(scenario, 1);
        let first_len = std::rc::Rc::new(std::cell::OnceCell::new());
        let seen = first_len.clone();
        network.tap(move |_, _, _, payload| {
            seen.get_or_init(|| payload.len() as u64);
        });
        let member = P::start(recipe, Id::new(1), 1, Instant::ZERO, EventLog::default());
        network.insert(address(1), member);
        network.with(&address(1), |member, now| member.announce(now, address(0)));
        let has_arrived = |network: &Network<P>| network.stats().datagrams_unreachable > 0;
        assert!(network.run_until_condition(Instant::from_micros(1_000_000), has_arrived));
        let elapsed = network.now().duration_since(Instant::ZERO);
        (*first_len.get().unwrap(), elapsed)
    }

    #[test]
    fn only_agents_spend_bandwidth_on_headers() {
        let scenario = Scenario::from_toml(
            "nodes = 2\nstart = 'join'\n[network]\n\
             link = { latency_min = '1ms', latency_max = '1ms' }\n\
             access = [{ members = [1], bytes_per_second_out = 1000 }]",
        )
        .unwrap();
        let (payload, elapsed) = first_datagram::<Ours>(&scenario, &scenario.config().unwrap());
        assert_eq!(elapsed, Duration::from_millis(payload + 1));
        let recipe = AgentRecipe::new(&scenario).unwrap();
        let (payload, elapsed) = first_datagram::<AgentMember>(&scenario, &recipe);
        assert_eq!(elapsed, Duration::from_millis(payload + 20 + 8 + 1));
    }
}
