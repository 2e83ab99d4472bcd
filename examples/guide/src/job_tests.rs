// SPDX-License-Identifier: CC0-1.0
//! The leader's loop under handovers, faults and failing jobs, in virtual time.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex, mpsc};

use foca_runtime_tokio::PostcardCodec;
use foca_sim::{Network, levels::DriverMachine};
use tokio::task::JoinHandle;
use tokio::time::{Instant, advance};

use super::*;

const PERIOD: u64 = 60;
/// The first two ticks. Each simulation starts `LEAD_TIME` before the first.
const FIRST: u64 = 1_800_000_000;
const SECOND: u64 = FIRST + PERIOD;
const LEAD_TIME: i64 = 20_000;
const STEP: Duration = Duration::from_millis(10);

fn addr(host: u8) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, host], 7946))
}

struct Member {
    node: Handle,
    task: JoinHandle<Result<()>>,
    /// How far its wall clock is ahead, in milliseconds.
    skew: Arc<AtomicI64>,
}

/// Three candidates, of which host 0 leads. Times are milliseconds after the first tick.
struct Cluster {
    network: Network<DriverMachine>,
    members: Vec<Member>,
    started: Instant,
    /// The tick and the host of each run.
    runs: Arc<Mutex<Vec<(u64, u8)>>>,
    /// Whether time waits for running jobs, which then take no virtual time.
    waits_for_jobs: bool,
}

impl Cluster {
    async fn start<J>(job: J) -> Result<Self>
    where
        J: Fn(u8) -> Result<()> + Clone + Send + 'static,
    {
        let mut cluster = Self {
            network: Network::new(42),
            members: Vec::new(),
            started: Instant::now(),
            runs: Arc::default(),
            waits_for_jobs: true,
        };
        for host in 0..3 {
            cluster.add(host, job.clone())?;
            // The loops then read their clocks at different moments.
            cluster.run_until(cluster.now() + 1_030).await;
        }
        Ok(cluster)
    }

    fn add<J>(&mut self, host: u8, job: J) -> Result<()>
    where
        J: Fn(u8) -> Result<()> + Clone + Send + 'static,
    {
        let id = NodeId::new(addr(host), 1_000 * u64::from(host + 1));
        let config = NodeConfig::new(id, PostcardCodec).seeds([addr(0)]);
        let config = configure(config.random_seed(host.into()), &format!("counter{host}"));
        let driver = DriverMachine::start(config, self.network.now())?;
        let node = driver.handle().clone();
        self.network.insert(addr(host), driver);

        let skew = Arc::new(AtomicI64::new(0));
        let (started, offset) = (self.started, Arc::clone(&skew));
        let clock = move || {
            let millis = time_since(started) + offset.load(Ordering::Relaxed);
            FIRST.saturating_add_signed(millis.div_euclid(1_000))
        };

        let runs = Arc::clone(&self.runs);
        let job = move |_: &Handle, tick| {
            runs.lock().expect("no panic").push((tick, host));
            job(host)
        };
        let handle = node.clone();
        let task = tokio::spawn(async move { lead(&handle, clock, PERIOD, job).await });
        self.members.push(Member { node, task, skew });
        Ok(())
    }

    fn now(&self) -> i64 {
        time_since(self.started)
    }

    async fn run_until(&mut self, time: i64) {
        while self.now() < time {
            self.network.run_for(STEP);
            if self.waits_for_jobs {
                sleep(STEP).await;
            } else {
                advance(STEP).await;
            }
            for host in 0..3 {
                let notice_commands = |driver: &mut DriverMachine, now| driver.command(now, |_| ());
                self.network.with(&addr(host), notice_commands);
            }
        }
    }

    /// Ends the leader's loop and leaves, as `run` does.
    fn stop_leader(&self) {
        self.members[0].task.abort();
        let node = self.members[0].node.clone();
        tokio::spawn(async move { node.leave_gracefully(Duration::from_secs(3)).await });
    }

    fn step_clock(&self, host: usize, millis: i64) {
        self.members[host].skew.fetch_add(millis, Ordering::Relaxed);
    }

    async fn runs_until(&mut self, time: i64) -> Vec<(u64, u8)> {
        self.run_until(time).await;
        let mut runs = self.runs.lock().expect("no panic").clone();
        runs.sort_unstable();
        runs
    }
}

fn time_since(started: Instant) -> i64 {
    started.elapsed().as_millis() as i64 - LEAD_TIME
}

fn succeed(_host: u8) -> Result<()> {
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn graceful_handover_runs_the_tick_once() -> Result<()> {
    let before = (-3_010..=-110).step_by(290).map(|time| (time, 1));
    let after = (110..=1_000).step_by(290).map(|time| (time, 0));
    for (time, host) in before.chain(after) {
        let mut cluster = Cluster::start(succeed).await?;
        cluster.run_until(time).await;
        cluster.stop_leader();
        assert_eq!(cluster.runs_until(2_100).await, [(FIRST, host)], "{time}");
        assert_eq!(cluster.runs_until(8_000).await, [(FIRST, host)], "{time}");
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn unnoticed_crash_loses_only_its_tick() -> Result<()> {
    let noticed = vec![(FIRST, 1), (SECOND, 1)];
    for (time, runs) in [(-5_000, noticed), (-1_000, vec![(SECOND, 1)])] {
        let mut cluster = Cluster::start(succeed).await?;
        cluster.run_until(time).await;
        cluster.members[0].task.abort();
        cluster.network.remove(&addr(0));
        assert_eq!(cluster.runs_until(65_000).await, runs, "{time}");
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn only_the_majority_of_a_partition_runs_the_tick() -> Result<()> {
    let mut cluster = Cluster::start(succeed).await?;
    cluster.run_until(-10_000).await;
    let touches_leader = |from: &_, to: &_| *from == addr(0) || *to == addr(0);
    cluster.network.partition(touches_leader);
    assert_eq!(cluster.runs_until(5_000).await, [(FIRST, 1)]);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn handover_between_skewed_clocks_loses_or_repeats_the_tick() -> Result<()> {
    for (skew, runs) in [(-1_000, vec![]), (1_000, vec![(FIRST, 0), (FIRST, 1)])] {
        let mut cluster = Cluster::start(succeed).await?;
        cluster.step_clock(0, skew);
        cluster.run_until(-skew / 2).await;
        cluster.stop_leader();
        assert_eq!(cluster.runs_until(8_000).await, runs, "{skew}");
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn clock_steps_neither_stop_the_loop_nor_cause_a_burst() -> Result<()> {
    let day = 86_400;
    for (seconds, later_ticks) in [
        (-10, vec![]),
        (100, vec![]),
        (day, vec![FIRST + 86_400]),
        (-day, vec![FIRST - 86_400]),
    ] {
        let mut cluster = Cluster::start(succeed).await?;
        cluster.run_until(1_000).await;
        cluster.step_clock(0, seconds * 1_000);
        cluster.run_until(15_000).await;
        let runs = cluster.runs.lock().expect("no panic");
        let ticks: Vec<u64> = runs.iter().map(|(tick, _)| *tick).collect();
        assert_eq!(ticks, [vec![FIRST], later_ticks].concat(), "{seconds}");
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn failed_job_is_not_repeated_and_moves_to_the_next_member() -> Result<()> {
    let job = |host| match host {
        0 => Err("no disk".into()),
        1 => panic!("a bug in the job"),
        _ => Ok(()),
    };
    let mut cluster = Cluster::start(job).await?;
    // The leader fails before its peers have reached the tick.
    cluster.step_clock(0, 1_000);
    let ticks = (FIRST..).step_by(PERIOD as usize);
    let runs: Vec<_> = ticks.zip([0, 1, 2, 2]).collect();
    assert_eq!(cluster.runs_until(185_000).await, runs);
    Ok(())
}

/// The runtime has one thread, which the drivers need while the job blocks.
#[tokio::test(start_paused = true)]
async fn hung_job_keeps_the_leadership_only_until_its_timeout() -> Result<()> {
    let (release, released) = mpsc::channel::<()>();
    let released = Arc::new(Mutex::new(released));
    let mut cluster = Cluster::start(move |_| {
        let released = released.lock().expect("no panic");
        let outcome = released.recv_timeout(Duration::from_secs(60));
        assert_eq!(outcome, Err(mpsc::RecvTimeoutError::Disconnected));
        Ok(())
    })
    .await?;

    cluster.waits_for_jobs = false;
    let observer = &cluster.members[2].node;
    let election = observer
        .election(|member| member.tag("role") == "counter")
        .quorum(1);
    for (time, leader) in [(29_000, addr(0)), (36_000, addr(1))] {
        cluster.run_until(time).await;
        let seen = election.leader().map(|member| member.id.socket_addr());
        assert_eq!(seen, Some(leader), "{time}");
    }

    drop(release);
    cluster.waits_for_jobs = true;
    assert_eq!(cluster.runs_until(65_000).await, [(FIRST, 0), (SECOND, 1)]);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn loop_ends_with_its_node() -> Result<()> {
    let mut cluster = Cluster::start(succeed).await?;
    cluster.network.remove(&addr(0));
    cluster.run_until(0).await;
    assert!(cluster.members[0].task.is_finished());
    Ok(())
}
