//! The guarantee of shards under random churn and series of faults, with every preset, packet loss,
//! and large tags that keep changing.
//!
//! Each series starts from a settled service, and no host starts during one, so none is among the
//! limits that the manual lists. The exception is work that was paused beyond its lease.

use std::time::Duration;

use foca_core_support::random::SplitMix64;
use foca_core_support::{repeats, salted, seed_count};
use foca_runtime::Config;

use super::service::Service;
use crate::election::jobs::cluster::{SECOND, sleep};

/// A configuration, with its lease, its claim delay and the time for a cleanup in a partition, all
/// in milliseconds.
type Preset = (fn() -> Config, [u64; 3]);

const PRESETS: [Preset; 4] = [
    (Config::lan, [7_000, 1_000, 2_000]),
    (Config::wan, [20_000, 5_000, 5_000]),
    (Config::local, [1_600, 1_000, 1_000]),
    (Config::fast, [3_750, 1_000, 1_000]),
];

const HOSTS: [usize; 2] = [5, 7];

/// The size of a busy tag, and of the part that changes each second.
const TAG_BYTES: [usize; 2] = [8_000, 500];

struct Search {
    service: Service,
    random: SplitMix64,
    lease: Duration,
    claim_delay: Duration,
    cleanup_max: Duration,
    loss: u64,
    has_busy_tags: bool,
    history: Vec<String>,
}

impl Search {
    fn new(seed: u64) -> Self {
        let mut random = SplitMix64::new(salted(seed));
        let (preset, times) = PRESETS[seed as usize % PRESETS.len()];
        let [lease, claim_delay, cleanup_max] = times.map(Duration::from_millis);
        let mut service = Service::new(preset());
        service.count = [7, 32][random.below(2)];
        service.quorum = [None, None, Some(HOSTS[1] / 2 + 1)][random.below(3)];

        let (latency, loss) = ([1, 1, 10][random.below(3)], [0, 0, 5, 15][random.below(4)]);
        let has_busy_tags = random.below(4) == 0;
        service.net.set_latency(Duration::from_millis(latency));
        service.net.lose_percent(loss);
        let history = vec![format!(
            "seed {seed}: lease {lease:?}, quorum {:?}, {latency} ms, {loss} % loss, busy tags: \
             {has_busy_tags}",
            service.quorum
        )];
        Self {
            service,
            random,
            lease,
            claim_delay,
            cleanup_max,
            loss,
            has_busy_tags,
            history,
        }
    }

    fn note(&mut self, what: &str) {
        let (now, hosts) = (self.service.net.now(), self.service.hosts());
        self.history.push(format!("{now}: of {hosts:?}, {what}"));
    }

    #[track_caller]
    fn check(&self, holds: bool, rule: &str) {
        let (history, now) = (self.history.join("\n"), self.service.net.now());
        let loads = self.service.loads();
        assert!(holds, "{history}\n{now}: {rule}, with loads {loads:?}");
    }

    /// Runs for `time`, in which no work may start beside other work on its keys.
    #[track_caller]
    fn run(&mut self, time: Duration) {
        self.service.run(time);
        let overlaps = self.service.ledger.borrow().overlaps.clone();
        self.check(overlaps.is_empty(), &format!("overlaps: {overlaps:?}"));
    }

    fn up_to(&mut self, most: Duration) -> Duration {
        most * self.random.below(1_001) as u32 / 1_000
    }

    fn run_up_to(&mut self, most: Duration) {
        let time = self.up_to(most);
        self.run(time);
    }

    fn periods(&self, count: u32) -> Duration {
        self.service.config.probe_period * count
    }

    /// Picks from one to `most` of the running hosts.
    fn pick(&mut self, most: usize) -> Vec<u16> {
        let mut hosts = self.service.hosts();
        let count = 1 + self.random.below(most);
        Vec::from_iter((0..count).map(|_| hosts.remove(self.random.below(hosts.len()))))
    }

    fn pick_minority(&mut self) -> Vec<u16> {
        let hosts = self.service.hosts().len();
        let needed = self.service.quorum.unwrap_or(hosts / 2 + 1);
        self.pick(hosts - needed)
    }

    fn add(&mut self) {
        let host = self.service.add();
        if self.has_busy_tags {
            let (node, mut random) = (self.service.node(host), SplitMix64::new(host.into()));
            let mut tag = "x".repeat(TAG_BYTES[0]);
            self.service.spawn(host, async move {
                while node.set_tag("state", &tag).is_ok() {
                    let at = random.below(TAG_BYTES[0] - TAG_BYTES[1]);
                    let digits =
                        (0..TAG_BYTES[1]).map(|_| char::from(b'0' + random.below(10) as u8));
                    tag.replace_range(at..at + TAG_BYTES[1], &String::from_iter(digits));
                    sleep(SECOND).await;
                }
            });
        }

        // Otherwise its only seed could leave before it has joined.
        let node = self.service.node(host);
        let has_joined = || node.readiness().is_ready();
        self.service.run_until(60 * SECOND, |_| has_joined());
    }

    /// Starts and stops hosts in quick succession, so that their views differ.
    fn churn(&mut self) {
        let cleanup = self.up_to(4 * SECOND);
        self.service.cleanup.set(cleanup);
        let mut staying = self.service.hosts();
        for _ in 0..4 {
            if staying.len() < HOSTS[1] && self.service.hosts().len() < HOSTS[1] {
                self.note("one starts");
                self.add();
                staying.extend(self.service.hosts().last());
                self.run_up_to(self.claim_delay);
            }
            if staying.len() > HOSTS[0] && self.random.below(3) > 0 {
                let host = staying.remove(self.random.below(staying.len() - 1));
                self.note(&format!("{host} leaves, with cleanups of {cleanup:?}"));
                self.service.begin_leave(host);
            }
            self.run_up_to(2 * self.claim_delay);
        }
        self.run(cleanup + 4 * SECOND);
    }

    /// Replaces each host in turn by one with another count.
    fn deploy(&mut self) {
        self.service.count = 1 + self.random.below(40) as u32;
        self.note(&format!("the count becomes {}", self.service.count));
        for host in self.service.hosts() {
            self.add();
            self.run_up_to(3 * self.claim_delay);
            self.service
                .node(host)
                .set_tag("drain", "stop")
                .expect("room");
            self.run_up_to(2 * SECOND);
            self.service.begin_leave(host);
            let node = self.service.node(host);
            self.service.run_until(30 * SECOND, |_| node.has_ended());
        }
    }

    /// Cuts off a minority, which must stop within its lease and before the majority starts.
    fn cut(&mut self) {
        let side = self.pick_minority();
        let rest = self.service.others(&side);
        let kinds = [
            "are cut off",
            "cannot send",
            "cannot receive",
            "are rejected",
        ];
        let kind = self.random.below(kinds.len());
        self.note(&format!("{side:?} {}", kinds[kind]));
        match kind {
            0 => self.service.net.cut(&side, &rest),
            1 => self.service.net.cut_one_way(&side, &rest),
            2 => self.service.net.cut_one_way(&rest, &side),
            _ => self.service.reject(&side),
        }

        if self.random.below(4) == 0 {
            self.run_up_to(self.lease);
        } else {
            self.run(self.lease);
            let has_stopped = side.iter().all(|it| self.service.working(*it).is_empty());
            self.check(has_stopped, "a minority stops within its lease");
            self.run_up_to(self.periods(15));
        }

        self.heal();
    }

    fn heal(&mut self) {
        self.note("that heals");
        self.service.net.heal();
        for host in self.service.hosts() {
            self.service.net.socket(host, |it| it.rejected_by.clear());
        }
    }

    /// Rejects a host for less than its lease, then cuts off another, which takes it for failed.
    fn two_outages(&mut self) {
        let mut hosts = self.service.hosts();
        let [first, second] = [(); 2].map(|()| hosts.remove(self.random.below(hosts.len())));
        self.note(&format!("{first} is rejected"));
        self.service.reject(&[first]);
        self.run(self.lease * 2 / 5);
        self.run_up_to(self.lease * 2 / 5);
        self.heal();

        self.note(&format!("{second} is cut off"));
        self.service.cut_off(&[second]);
        self.run(2 * self.lease);
        self.heal();
    }

    /// Cuts off a minority as it drains, so that it misses the claims of its successors.
    fn undrain_after_a_cut(&mut self) {
        let side = self.pick_minority();
        self.drain(&side, "stop");
        self.note(&format!("{side:?} are cut off"));
        self.service.cut_off(&side);
        self.run(self.lease + self.periods(8));
        self.run_up_to(self.periods(6));

        self.heal();
        self.run_up_to(self.claim_delay / 4);
        self.drain(&side, "");

        // Without this wait, only about one such return in ten would overlap.
        self.run(self.lease);
        let has_waited = side.iter().all(|it| self.service.working(*it).is_empty());
        self.check(has_waited, "a host that may have missed claims waits");
    }

    fn drain(&mut self, hosts: &[u16], reason: &str) {
        self.note(&format!("{hosts:?} set `drain` to {reason:?}"));
        for host in hosts {
            let node = self.service.node(*host);
            node.set_tag("drain", reason).expect("room");
        }
    }

    fn crash_loop(&mut self) {
        let host = self.pick(1)[0];
        for _ in 0..5 {
            self.note(&format!("{host} crashes"));
            self.service.kill(host);
            self.run_up_to(2 * self.claim_delay);
            self.service.start_at(host, |config| config);
            self.service.share(host);
            self.run_up_to(3 * self.claim_delay);
        }
    }

    /// Has a newcomer stall again and again, but within its lease. It must still get its share.
    fn stalls(&mut self) {
        self.add();
        let hosts = self.service.hosts();
        let host = hosts[hosts.len() - 1];
        self.note(&format!("{host} starts, and keeps stalling"));
        for _ in 0..100 {
            self.service.pause(&[host], true);
            self.run_up_to(self.lease / 3);
            self.service.pause(&[host], false);
            self.run(self.periods(1));
            if self.service.is_even(&hosts) {
                return;
            }
        }
        self.check(false, "a host that stalls gets its share");
    }

    fn pause(&mut self) {
        let (side, time) = (self.pick_minority(), self.up_to(3 * self.lease));
        self.note(&format!("{side:?} pause for {time:?}"));
        self.service.pause(&side, true);
        self.run(time.min(self.lease));
        self.service.run(time.saturating_sub(self.lease));
        self.service.pause(&side, false);

        self.service.run(Duration::ZERO);
        if time > self.lease {
            let has_stopped = side.iter().all(|it| self.service.working(*it).is_empty());
            self.check(has_stopped, "a host stops at once if its lease has ended");
        }

        // Only the cleanups of the paused work may overlap with its successor.
        let cleanup = self.service.cleanup.get();
        self.service.run(cleanup);
        let overlaps = &mut self.service.ledger.borrow_mut().overlaps;
        overlaps.retain(|[earlier, _]| !side.contains(&earlier.host));
    }

    fn crash(&mut self) {
        let host = self.pick(1)[0];
        self.note(&format!("{host} crashes, and restarts"));
        self.service.start_at(host, |config| config);
        self.service.share(host);
    }

    fn faults(&mut self) {
        let cleanup = self.cleanup_max * self.random.below(3) as u32 / 2;
        self.service.cleanup.set(cleanup);
        self.run(self.periods(30));

        // Only after partitions in quick succession can an old claim pass for a current one.
        self.cut();
        self.expect_recovery();
        let conflicts = self.service.logged("holds it too");
        self.check(conflicts == 0, "a single partition causes no conflict");

        self.run(self.periods(10));
        for _ in 0..3 {
            match self.random.below(3) {
                0 => self.pause(),
                _ => self.cut(),
            }
            let most = [self.claim_delay, 3 * self.lease][self.random.below(2)];
            self.run_up_to(most);
        }
    }

    /// Asserts that all shards run again in even shares, and that all hosts know their holders.
    fn expect_recovery(&mut self) {
        let is_known = |service: &Service, host, holder| {
            service.working(holder).into_iter().all(|number| {
                let known = service.shards(host).holder(number);
                known.is_some_and(|it| it.name() == format!("w{holder}"))
            })
        };
        let has_recovered = |service: &Service| {
            let hosts = service.hosts();
            let knows_all = |host: &u16| hosts.iter().all(|it| is_known(service, *host, *it));
            service.is_even(&hosts) && hosts.iter().all(knows_all)
        };
        for _ in 0..30 {
            self.run(self.lease / 2);
            if has_recovered(&self.service) {
                return;
            }
        }
        self.check(false, "all shards run again");
    }

    fn search(mut self) {
        for _ in 0..HOSTS[0] {
            self.add();
        }
        self.expect_recovery();
        match self.random.below(3) {
            0 => self.deploy(),
            _ => self.churn(),
        }
        self.expect_recovery();

        // A fixed quorum warns while the service starts.
        let mut warnings = self.service.warnings();
        warnings.retain(|line| line.contains("shard"));
        let is_healthy = self.loss == 0 && self.service.quorum.is_none();
        self.check(!is_healthy || warnings.is_empty(), &format!("{warnings:?}"));

        self.faults();
        self.expect_recovery();
        self.crash();
        self.expect_recovery();
    }

    /// Runs the schedules that leave a host with outdated claims, which `faults` rarely draws.
    fn search_stale_claims(mut self) {
        for _ in 0..HOSTS[0] {
            self.add();
        }
        self.service.cleanup.set(self.cleanup_max);
        self.expect_recovery();

        let schedules = [
            Self::two_outages,
            Self::undrain_after_a_cut,
            Self::crash_loop,
            Self::stalls,
        ];
        for schedule in schedules {
            // Until then, a new or returned voter would stop counting as soon as it fails (MAJ-3).
            self.run(self.periods(30));
            schedule(&mut self);
            self.expect_recovery();
        }
    }
}

/// Rule: SHARD-2, SHARD-3, SHARD-4, SHARD-5, SHARD-6, SHARD-7, SHARD-11
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn no_shard_has_two_holders_and_all_run_again() {
    for seed in 0..seed_count(repeats(16)) {
        Search::new(seed.into()).search();
    }
}

/// Rule: SHARD-3, SHARD-6, SHARD-7
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn no_shard_is_taken_on_stale_claims() {
    for seed in 0..seed_count(repeats(16)) {
        Search::new(seed.into()).search_stale_claims();
    }
}
