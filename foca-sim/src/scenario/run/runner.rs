//! Entry points and main loop of the scenario runner.

use foca_core::Instant;

use super::cluster::World;
use super::faults::{first_due, push_begin};
use super::outcome::{Counted, Outcome, Progress};
use super::queue::{Act, START_WITHIN};
use super::seeds;
use crate::Network;
use crate::scenario::core_member::Ours;
use crate::scenario::error::ScenarioError;
use crate::scenario::participant::Participant;
use crate::scenario::runtime_member::{Around, Deployed, Recipe};
use crate::scenario::schema::{Scenario, Start};
use crate::scenario::validate::joining;

/// The implementation that the members of a scenario run.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub enum System {
    /// `foca-core`, configured by the scenario.
    Ours,
    /// `foca_runtime::Node`, configured by the scenario.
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
    run_counted(scenario, system, seed, progress).map(|it| it.outcome)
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
    match system {
        System::Ours => count_members::<Ours>(scenario, &scenario.config()?, seed, progress),
        System::Nodes => run_deployed(scenario, Around::Node, seed, progress),
        System::Drivers => run_deployed(scenario, Around::Driver, seed, progress),
        System::Published => run_published(scenario, seed, progress),
    }
}

fn run_deployed(
    scenario: &Scenario,
    around: Around,
    seed: u64,
    progress: &mut dyn FnMut(Progress),
) -> Result<Counted, ScenarioError> {
    let config = scenario.config()?;
    let recipe = Recipe { config, around };
    count_members::<Deployed>(scenario, &recipe, seed, progress)
}

#[cfg(feature = "peers")]
fn run_published(
    scenario: &Scenario,
    seed: u64,
    progress: &mut dyn FnMut(Progress),
) -> Result<Counted, ScenarioError> {
    use crate::scenario::foca2_member::{Published, recipe};
    let recipe = recipe(scenario)?;
    count_members::<Published>(scenario, &recipe, seed, progress)
}

#[cfg(not(feature = "peers"))]
fn run_published(
    _: &Scenario,
    _: u64,
    _: &mut dyn FnMut(Progress),
) -> Result<Counted, ScenarioError> {
    Err(ScenarioError::Invalid(
        "the published foca is not built in: build with `--features peers`".to_owned(),
    ))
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
    count_members::<P>(scenario, recipe, seed, progress).map(|it| it.outcome)
}

fn count_members<P: Participant>(
    scenario: &Scenario,
    recipe: &P::Recipe,
    seed: u64,
    progress: &mut dyn FnMut(Progress),
) -> Result<Counted, ScenarioError> {
    let mut network = Network::new(seeds::of_links(seed));
    scenario.network.build(&mut network, scenario.nodes);
    let members_max = scenario.nodes + scenario.faults.iter().map(joining).sum::<usize>();
    let mut world = World::<P>::new(scenario, recipe, seed, network, members_max);
    begin(&mut world);
    let end = Instant::ZERO + scenario.warm_up.0 + scenario.duration.0;
    let mut calm_since = Instant::ZERO + scenario.warm_up.0;
    if scenario.start == Start::Join {
        calm_since = Instant::ZERO;
    }
    let whole = end.duration_since(Instant::ZERO).as_secs_f64();
    while let Some((at, act)) = world.queue.pop(end) {
        if matches!(act, Act::Watch) {
            world.network.run_until(at);
            world.read_reports();
            let done = at.duration_since(Instant::ZERO).as_secs_f64() / whole;
            let sample = world.look();
            progress(Progress { done, sample });
            push_watch(&mut world, at);
            continue;
        }
        world.advance(at);
        match act {
            Act::Watch => {}
            Act::Start(member) => world.join(member, 0),
            Act::Meet(member) => world.meet(member),
            Act::Ask {
                member,
                process,
                unanswered,
            } => world.ask(member, process, unanswered),
            Act::Gone { member, process } => world.gone(member, process),
            Act::WarmedUp => world.open(),
            Act::Begin { fault, due } => world.begin(fault, due),
            Act::End { token } => world.end(token),
            Act::Return { member, generation } => {
                world.join(member, generation);
                world.ledger.fault(at);
            }
            Act::Sample => {
                let sample = world.sample();
                let done = at.duration_since(Instant::ZERO).as_secs_f64() / whole;
                progress(Progress { done, sample });
                if scenario.ends_early && world.is_over() {
                    break;
                }
                world.queue.push(at + scenario.sample_every.0, Act::Sample);
            }
        }
        if matches!(
            act,
            Act::Begin { .. } | Act::End { .. } | Act::Return { .. }
        ) {
            calm_since = at;
        }
    }
    if !(scenario.ends_early && world.is_over()) {
        world.advance(end);
    }
    Ok(world.finish(seed, calm_since))
}

/// Schedules the next progress report, unless the warm-up is over by then.
fn push_watch<P: Participant>(world: &mut World<'_, P>, now: Instant) {
    let scenario = world.scenario;
    let next = now + scenario.sample_every.0;
    if next < Instant::ZERO + scenario.warm_up.0 {
        world.queue.push(next, Act::Watch);
    }
}

fn begin<P: Participant>(world: &mut World<'_, P>) {
    let scenario = world.scenario;
    world.numbered = scenario.nodes;
    let span_us = START_WITHIN.as_micros() as u64;
    let opens = Instant::ZERO + scenario.warm_up.0;
    match scenario.start {
        Start::Known => {
            for member in 0..scenario.nodes {
                world.start(member, 0);
                let after_us = world.random.below(span_us);
                let at = Instant::from_micros(after_us);
                world.queue.push(at, Act::Meet(member));
            }
        }
        Start::Join => {
            for member in 0..scenario.nodes {
                let after_us = match member {
                    0 => 0,
                    _ => world.random.below(span_us),
                };
                world
                    .queue
                    .push(Instant::from_micros(after_us), Act::Start(member));
            }
        }
    }
    push_watch(world, Instant::ZERO);
    world.queue.push(opens, Act::WarmedUp);
    for (n, fault) in scenario.faults.iter().enumerate() {
        let due = first_due(world, fault);
        push_begin(world, n, due);
    }
    world.queue.push(opens, Act::Sample);
}
