//! Convergence times, false Downs and traffic after an event.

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

/// The number of times that the views and leaders are inspected.
const SAMPLES: u32 = 120;

#[derive(Default, Serialize)]
pub(crate) struct Figures {
    seconds_with_incomplete_views: f64,
    seconds_with_incomplete_tags: f64,
    seconds_without_one_leader: f64,
    /// How often the average agent has reported a running process as down.
    false_downs: f64,
    most_bytes_sent: usize,
    most_bytes_received: usize,
    all_bytes: usize,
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

/// Runs the cluster for `time`.
pub(crate) fn measure(
    cluster: &mut Cluster,
    time: Duration,
    traffic: &RefCell<Traffic>,
) -> Figures {
    // Verdicts from the time of a pause or partition were not false.
    take_false_downs(cluster);

    let mut figures = Figures::default();
    let mut observers: Vec<_> = cluster.agents().map(Observer::new).collect();
    let step = time / SAMPLES;
    for _ in 0..SAMPLES {
        cluster.network.run_for(step);
        observers.iter_mut().for_each(|it| it.update(cluster));
        if !observers.iter().all(|it| it.is_complete) {
            figures.seconds_with_incomplete_views += step.as_secs_f64();
        }
        if !observers.iter().all(|it| it.has_all_tags) {
            figures.seconds_with_incomplete_tags += step.as_secs_f64();
        }
        let leaders = cluster
            .agents()
            .filter_map(|it| it.election.as_ref()?.leadership());
        if leaders.count() != 1 {
            figures.seconds_without_one_leader += step.as_secs_f64();
        }
        figures.false_downs += take_false_downs(cluster) as f64 / cluster.agents().count() as f64;
    }

    let Traffic { sent, received } = &*traffic.borrow();
    Figures {
        most_bytes_sent: sent.values().copied().max().unwrap_or(0),
        most_bytes_received: received.values().copied().max().unwrap_or(0),
        all_bytes: sent.values().sum(),
        ..figures
    }
}

/// Drains the agents' events, and counts those that report a running process as down.
fn take_false_downs(cluster: &Cluster) -> usize {
    let events = cluster.agents().flat_map(|agent| {
        let mut events = agent.driver.handle().events();
        std::iter::from_fn(move || events.try_next())
    });
    events
        .filter(|event| matches!(event, Event::MemberDown(id) if cluster.is_running(id)))
        .count()
}
