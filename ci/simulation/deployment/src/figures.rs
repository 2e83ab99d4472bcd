//! Convergence times, false Downs, delays and traffic after an event.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use foca_core::Event;
use foca_runtime::Updates;
use serde::Serialize;

use crate::cluster::Cluster;
use crate::host::Agent;
use crate::ticks::Ticks;
use crate::user_events::Stream;

/// The views and leaders are inspected this many times in a probe period.
const SAMPLES_PER_PERIOD: u32 = 20;

/// How much longer than its settling time a cluster may take to converge. It is less than the minute
/// after which a newcomer gives up waiting for agreement.
const OVERTIME: Duration = Duration::from_secs(20);

/// Number of probe periods that gossip gets to end after convergence, and over which the idle
/// traffic is then averaged.
const IDLE_PERIODS: u32 = 20;

/// The figures of the settling time, followed by those of the recovery.
#[derive(Default, Serialize)]
pub(crate) struct Figures {
    seconds_with_incomplete_views: f64,
    seconds_with_incomplete_tags: f64,
    seconds_with_unready_agents: f64,
    seconds_without_leader: f64,
    seconds_with_two_leaders: f64,
    ticks_lost: usize,
    ticks_repeated: usize,
    /// How often the average agent has reported a process as down that had not failed.
    false_downs: f64,
    /// Those in which the event affects both the agent and the process, or neither.
    false_downs_within_group: f64,
    user_event_seconds_median: f64,
    user_event_seconds_p99: f64,
    user_events_lost_percent: f64,
    most_bytes_sent: usize,
    most_bytes_received: usize,
    all_bytes: usize,
    /// What was still wrong when the time to converge had passed.
    unconverged: Vec<&'static str>,
    /// The most that a host receives in a probe period after that.
    idle_bytes_received: usize,
}

/// The bytes that each host has sent, and that were sent to it.
#[derive(Default)]
pub(crate) struct Traffic {
    sent: BTreeMap<SocketAddr, usize>,
    received: BTreeMap<SocketAddr, usize>,
}

impl Traffic {
    /// Starts to count.
    pub(crate) fn tap(cluster: &mut Cluster) -> Rc<RefCell<Self>> {
        let traffic = Rc::<RefCell<Self>>::default();
        let shared = Rc::clone(&traffic);
        cluster.network.tap(move |_, from, to, datagram| {
            let mut traffic = shared.borrow_mut();
            *traffic.sent.entry(*from).or_default() += datagram.len();
            *traffic.received.entry(*to).or_default() += datagram.len();
        });
        traffic
    }
}

/// Checks an agent's view whenever that has changed.
struct Observer {
    updates: Updates,
    is_complete: bool,
    has_all_tags: bool,
}

impl Observer {
    fn new(agent: &Agent) -> Self {
        Self {
            updates: agent.driver.handle().watch(),
            is_complete: false,
            has_all_tags: false,
        }
    }

    fn update(&mut self, cluster: &Cluster) {
        if let Some(update) = self.updates.try_next() {
            self.is_complete = cluster.is_complete(&update.view);
            self.has_all_tags = cluster.has_all_tags(&update.view);
        }
    }
}

/// Returns what is wrong with the cluster now, in the order of the times in [`Figures`].
fn sample(cluster: &Cluster, observers: &mut [Observer]) -> [(&'static str, bool); 5] {
    observers.iter_mut().for_each(|it| it.update(cluster));
    let is_ready = |agent: &Agent| agent.driver.handle().readiness().is_ready();
    let leaders = cluster.leaders();
    [
        ("views", !observers.iter().all(|it| it.is_complete)),
        ("tags", !observers.iter().all(|it| it.has_all_tags)),
        ("readiness", !cluster.agents().all(is_ready)),
        ("no leader", leaders == 0),
        ("two leaders", leaders > 1),
    ]
}

/// Runs the cluster until it has got over the event, or should have.
pub(crate) fn measure(cluster: &mut Cluster, traffic: &RefCell<Traffic>) -> Figures {
    // Verdicts from the time of a pause or partition were not false.
    cluster.agents().flat_map(Agent::take_events).for_each(drop);

    let case = cluster.case;
    let mut figures = Figures::default();
    let mut observers: Vec<_> = cluster.agents().map(Observer::new).collect();
    let mut user_events = Stream::new(cluster);
    let mut ticks = Ticks::default();
    let step = case.probe_period() / SAMPLES_PER_PERIOD;
    let mut time = Duration::ZERO;
    while time < case.unsteady_time() + case.settling_time() {
        cluster.update_faults(time);
        user_events.send(cluster, time);
        cluster.run_for(step);
        user_events.receive(cluster);
        time += step;
        ticks.run(cluster, time);

        let seconds = [
            &mut figures.seconds_with_incomplete_views,
            &mut figures.seconds_with_incomplete_tags,
            &mut figures.seconds_with_unready_agents,
            &mut figures.seconds_without_leader,
            &mut figures.seconds_with_two_leaders,
        ];
        for (seconds, (_, is_wrong)) in seconds.into_iter().zip(sample(cluster, &mut observers)) {
            *seconds += step.as_secs_f64() * f64::from(is_wrong);
        }
        count_false_downs(cluster, &mut figures);
    }

    let Traffic { sent, received } = traffic.take();
    let unconverged = wait_for_convergence(cluster, &mut observers);
    Figures {
        ticks_lost: ticks.lost(),
        ticks_repeated: ticks.repeated(),
        user_event_seconds_median: user_events.delay(50),
        user_event_seconds_p99: user_events.delay(99),
        user_events_lost_percent: user_events.lost_percent(),
        most_bytes_sent: sent.values().copied().max().unwrap_or(0),
        most_bytes_received: received.values().copied().max().unwrap_or(0),
        all_bytes: sent.values().sum(),
        unconverged,
        idle_bytes_received: measure_idle_traffic(cluster, traffic),
        ..figures
    }
}

/// Runs the cluster until nothing is wrong, for at most [`OVERTIME`]. Returns what still is.
fn wait_for_convergence(cluster: &mut Cluster, observers: &mut [Observer]) -> Vec<&'static str> {
    let deadline = cluster.network.now() + OVERTIME;
    loop {
        let faults = sample(cluster, observers).into_iter();
        let faults: Vec<_> = faults.filter(|it| it.1).map(|it| it.0).collect();
        if faults.is_empty() || cluster.network.now() >= deadline {
            return faults;
        }
        cluster.run_for(cluster.case.probe_period());
    }
}

fn measure_idle_traffic(cluster: &mut Cluster, traffic: &RefCell<Traffic>) -> usize {
    let time = cluster.case.probe_period() * IDLE_PERIODS;
    cluster.run_for(time);
    traffic.take();
    cluster.run_for(time);
    let most = traffic.take().received.into_values().max();
    most.unwrap_or(0) / IDLE_PERIODS as usize
}

/// Drains the agents' events, and counts those that report a process as down that has not failed.
fn count_false_downs(cluster: &Cluster, figures: &mut Figures) {
    let weight = 1.0 / cluster.agents().count() as f64;
    for agent in cluster.agents() {
        for event in agent.take_events() {
            if let Event::MemberDown(id) = event
                && !cluster.has_failed(&id)
            {
                figures.false_downs += weight;
                if cluster.is_affected(&id) == cluster.is_affected(&agent.id) {
                    figures.false_downs_within_group += weight;
                }
            }
        }
    }
}
