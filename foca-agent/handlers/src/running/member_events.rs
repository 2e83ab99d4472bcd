//! Handlers for serf's `member-*` events, derived from changes of the roster.
//!
//! They do not follow the history, which omits tags beyond its size limit.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use foca_agent_api::member_names::{few, name_or_addr};
use foca_runtime_tokio::{Update, Updates};
use tokio::time::{Instant, sleep_until};
use tracing::debug;

use crate::running::backlog::Backlog;
use crate::running::runner::Runner;
use crate::running::serf_format::line;

/// Time per cluster member that is added to the minimum interval between batches of handler runs.
/// The interval grows with the cluster because changes become more frequent, and starting a process
/// for each change would keep a core busy.
const BATCH_INTERVAL_PER_MEMBER: Duration = Duration::from_micros(25);

/// Threshold below which the interval between batches of handler runs is treated as zero.
const BATCH_INTERVAL_MIN: Duration = Duration::from_millis(10);

/// Upper limit of the interval between batches of handler runs.
const BATCH_INTERVAL_MAX: Duration = Duration::from_millis(500);

/// Time between two checks for mistyped filters, as a multiple of the interval between batches of
/// handler runs. The checks are spaced out because each scans all members.
const BATCHES_PER_FILTER_CHECK: u32 = 40;

/// Checks the handler's filters as the membership changes, and logs one warning if a filter looks
/// mistyped.
pub(crate) async fn check_filters(runner: &Runner) {
    let mut updates = runner.handle.watch();
    // Updates coalesce during the pause, so the last one is always checked.
    while let Some(Update { view, .. }) = updates.next().await {
        if runner.handler.warn_about_filters(&view) {
            break;
        }
        tokio::time::sleep(batch_interval(view.len()) * BATCHES_PER_FILTER_CHECK).await;
    }
}

/// The queue of the handlers for membership changes.
pub(crate) struct MemberQueue {
    /// `None` once this agent has left or stopped.
    updates: Option<Updates>,
    runners: Vec<Arc<Runner>>,
    backlog: Backlog,
    /// The minimum interval between batches, for the current size of the cluster.
    interval: Duration,
}

impl MemberQueue {
    pub(crate) fn new(updates: Updates, runners: Vec<Arc<Runner>>) -> Self {
        Self {
            updates: Some(updates),
            backlog: Backlog::new(runners.iter().map(|it| it.handler.clone()).collect()),
            runners,
            interval: Duration::ZERO,
        }
    }

    /// Runs the handlers for all changes, up to and including this agent's own leave.
    pub(crate) async fn run(mut self) {
        while let Some(updates) = &mut self.updates {
            let update = updates.next().await;
            self.add(update);
            while !self.backlog.is_empty() {
                self.run_batch().await;
            }
        }
    }

    /// Runs the handlers one at a time, because they often maintain one list.
    async fn run_batch(&mut self) {
        let batch = self.backlog.take_batch();
        if batch.is_empty() {
            return;
        }
        debug!("starting a batch of {} handler runs", batch.len());
        let earliest = Instant::now() + self.interval;

        for run in batch {
            let runner = Arc::clone(&self.runners[run.handler]);
            let names = few(run.members.iter().map(|it| name_or_addr(it)), ", ");
            let trigger = format!("{} of {names}", run.event);
            let input: String = run.members.iter().map(|it| line(it)).collect();
            let variables = [("SERF_EVENT", run.event)];
            let work = runner.run(&trigger, &variables, input.into());
            self.read_during(work, Some(&runner)).await;
        }

        // Pauses would use up the time that a stop leaves.
        if self.updates.is_some() && Instant::now() < earliest {
            self.read_during(sleep_until(earliest), None).await;
            if !self.backlog.is_empty() {
                for runner in &self.runners {
                    runner.counters.add_delayed_batch();
                }
            }
        }
    }

    /// Awaits `work`, and reads the updates meanwhile. Unread ones coalesce, so that a return hides
    /// the departure before it. That is left to happen only while the backlog is full.
    async fn read_during(&mut self, work: impl Future, running: Option<&Runner>) {
        let mut work = pin!(work);
        while let Some(updates) = &mut self.updates {
            tokio::select! {
                biased;
                update = updates.next() => self.add(update),
                _ = &mut work => return,
            }
            if let Some(running) = running.filter(|_| self.backlog.is_full()) {
                running.drop_event(running);
                break;
            }
        }
        work.await;
    }

    fn add(&mut self, update: Option<Update>) {
        if update.as_ref().is_none_or(|it| it.view.me().is_none()) {
            self.updates = None;
        }
        let Some(update) = update else {
            return;
        };
        let changes = update.roster_changes(|_| true);
        if let Some(own) = changes.iter().rfind(|change| change.member().is_me) {
            for runner in &self.runners {
                runner.set_me(own.member());
            }
        }
        self.backlog.add(&changes);
        self.interval = batch_interval(update.view.len());
    }
}

/// Returns the minimum interval between batches of handler runs in a cluster of this size. Returns
/// zero if the interval would be no longer than starting a command takes anyway.
fn batch_interval(members: usize) -> Duration {
    let members = u32::try_from(members).unwrap_or(u32::MAX);
    match BATCH_INTERVAL_PER_MEMBER * members {
        interval if interval < BATCH_INTERVAL_MIN => Duration::ZERO,
        interval => interval.min(BATCH_INTERVAL_MAX),
    }
}

#[cfg(test)]
mod tests {
    use foca_agent_support::{alone, started};
    use foca_runtime_support::log::Log;
    use foca_runtime_tokio::{NodeConfig, NodeId, PostcardCodec, bind, spawn};

    use super::*;
    use crate::running::metrics::metrics;
    use crate::running::simulation::succeeded;
    use crate::spec::parse_handler;

    #[test]
    fn only_large_clusters_wait_between_batches() {
        let millis = [1, 399, 400, 10_000, usize::MAX].map(|size| batch_interval(size).as_millis());
        assert_eq!(millis, [0, 0, 10, 250, 500]);
    }

    #[tokio::test(start_paused = true)]
    async fn batches_that_wait_are_counted() {
        let socket = bind(([127, 0, 0, 1], 0).into()).unwrap();
        let id = NodeId::starting_now(socket.local_addr().unwrap());
        let (node, _task) = spawn(socket, NodeConfig::new(id, PostcardCodec).name("db3")).unwrap();
        let mut runner = Runner::new(parse_handler("true").unwrap(), &node, None);
        runner.script = Some(Box::new(|_, _| Box::pin(async { succeeded() })));
        let runners = [Arc::new(runner)];
        let delayed = || {
            let text = metrics(runners.iter().map(|it| (&it.handler, &it.counters)));
            let name = r#"foca_handler_batches_delayed_total{handler="1",on="*"} "#;
            text.lines()
                .find_map(|line| line.strip_prefix(name)?.parse::<u64>().ok())
        };
        let mut queue = MemberQueue::new(node.watch(), runners.to_vec());
        queue.add(node.watch().try_next());
        queue.updates.as_mut().unwrap().next().await.unwrap();

        queue.interval = BATCH_INTERVAL_MAX;
        queue.run_batch().await;
        assert_eq!(delayed(), Some(0));

        node.set_tags([("role", "db")]).unwrap();
        let update = queue.updates.as_mut().unwrap().next().await;
        queue.add(update);
        queue.interval = BATCH_INTERVAL_MAX;
        let earliest = Instant::now() + BATCH_INTERVAL_MAX;
        tokio::join!(queue.run_batch(), async {
            tokio::time::sleep(BATCH_INTERVAL_MAX / 2).await;
            node.set_tags([("role", "web")]).unwrap();
        });
        assert!(Instant::now() >= earliest);
        assert_eq!(delayed(), Some(1));
    }

    #[tokio::test(start_paused = true)]
    async fn full_backlog_merges_changes_and_warns() {
        let log = Log::begin();
        let node = alone();
        let runner = Runner::new(parse_handler("member-update=slow").unwrap(), &node, None);
        let runner = Arc::new(runner);
        // Each change adds a line for each handler.
        let mut queue = MemberQueue::new(node.watch(), vec![Arc::clone(&runner); 100_000]);
        let work = async {
            for role in ["db", "web"] {
                node.set_tags([("role", role)]).unwrap();
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
        };
        queue.read_during(work, Some(&runner)).await;

        assert!(
            log.text()
                .contains("handler member-update=slow is too slow")
        );
        assert_eq!(queue.backlog.take_batch()[0].members[0].tag("role"), "db");
        queue.read_during(async {}, Some(&runner)).await;
        assert_eq!(queue.backlog.take_batch()[0].members[0].tag("role"), "web");
    }

    #[tokio::test(start_paused = true)]
    async fn missing_member_fails_but_a_remembered_one_does_not() {
        let node = started(|config| config.retain_departed(Duration::from_secs(600)));
        let id = |port| NodeId::new(([127, 0, 0, 9], port).into(), 1);
        let mut updates = node.watch();
        updates.next().await.unwrap();
        node.remember(&id(1), std::time::SystemTime::now(), [("name", "db2")]);
        node.expect_members(Vec::new(), [(id(2), [("name", "db3"), ("role", "db")])]);
        tokio::time::sleep(Duration::from_secs(61)).await;

        let update = updates.try_next().unwrap();
        let handler = parse_handler("member-failed=true").unwrap();
        let changes = update.roster_changes(|_| true);
        let mut backlog = Backlog::new(vec![handler]);
        backlog.add(&changes);
        let [run] = &backlog.take_batch()[..] else {
            panic!("one run was expected");
        };
        assert_eq!((run.event, run.handler), ("member-failed", 0));
        let lines: Vec<_> = run.members.iter().map(|it| line(it)).collect();
        assert_eq!(lines, ["db3\t127.0.0.9\tdb\trole=db\n"]);
        let history = changes
            .iter()
            .flat_map(|change| foca_http::EventSink::History.events(change));
        let history: Vec<_> = history
            .map(|(event, member)| (event, member.name()))
            .collect();
        assert_eq!(history, [("down", "db3")]);
    }
}
