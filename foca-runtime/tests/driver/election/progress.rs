//! Leader election while a fault or a load lasts.

use std::num::NonZeroU32;
use std::time::Duration;

use foca_core_support::salted;
use foca_runtime::Config;
use foca_runtime::metadata::MetaSettings;

use super::Election;
use crate::support::log::Log;
use crate::support::sim::{Member, Net};

const SECOND: Duration = Duration::from_secs(1);
const TICK: Duration = Duration::from_millis(100);

/// The generation of the first member.
const EPOCH: u64 = 1_800_000_000_000;

/// Candidates with a quorum of over half. Member 0 is the most senior.
struct Cluster {
    net: Net,
    members: Vec<Member>,
    elections: Vec<Election>,
    quorum: usize,
    /// Varies the order of probes.
    seed: u64,
    settings: MetaSettings,
}

impl Cluster {
    fn start(count: u16, seed: u64) -> Self {
        Self::with_settings(count, seed, MetaSettings::default())
    }

    fn with_settings(count: u16, seed: u64, settings: MetaSettings) -> Self {
        let mut cluster = Self {
            net: Net::new(),
            members: Vec::new(),
            elections: Vec::new(),
            quorum: usize::from(count) / 2 + 1,
            seed,
            settings,
        };
        for n in 0..count {
            cluster.add(n, EPOCH + u64::from(n) * 200);
        }
        cluster.run(6 * SECOND);
        assert_eq!(cluster.leaders(), [0]);
        cluster
    }

    fn add(&mut self, n: u16, generation: u64) {
        let member = self.net.start(n, generation, |node| {
            node.config(Config::lan())
                .seeds([0, 1].map(Net::addr))
                .random_seed(salted(self.seed * 100 + u64::from(n)))
                .meta_settings(self.settings.clone())
                .tags([("role", "worker")])
        });
        let election = member.handle.election(|peer| peer.tag("role") == "worker");
        self.elections.push(election.quorum(self.quorum));
        self.members.push(member);
    }

    fn run(&mut self, time: Duration) {
        self.net
            .run(&mut self.members.iter_mut().collect::<Vec<_>>(), time);
    }

    /// Makes probes and pings take longer than the handover delay.
    fn use_wan(&mut self) {
        for member in &self.members {
            member.handle.set_config(Config::wan()).expect("allowed");
        }
        self.run(10 * SECOND);
    }

    fn set_tags(&self, n: usize, role: &str, load: &str) {
        let tags = [("role", role), ("load", load)];
        self.members[n].handle.set_tags(tags).expect("valid tags");
    }

    fn leaders(&self) -> Vec<usize> {
        let leads = |n: &usize| self.elections[*n].leadership().is_some();
        (0..self.elections.len()).filter(leads).collect()
    }

    /// Runs for `time`, and checks that `leader` leads throughout.
    fn keeps_leading(&mut self, leader: usize, time: Duration) {
        let started = self.net.now();
        while self.net.now() < started + time {
            self.run(TICK);
            assert!(
                self.leaders().contains(&leader),
                "seed {}: interrupted after {:?}",
                self.seed,
                self.net.now().duration_since(started)
            );
        }
    }
}

/// Rule: LEAD-6
#[test]
fn first_candidate_without_its_quorum_steps_down_while_its_application_sleeps() {
    for seed in 0..6 {
        let mut cluster = Cluster::start(5, seed);
        cluster.net.cut(&[0], &[2, 3, 4]);
        cluster.run(10 * SECOND);
        assert!(cluster.elections[1].leadership().is_some(), "seed {seed}");
        cluster.keeps_leading(1, 5 * SECOND);
        assert_eq!(cluster.leaders(), [1]);
    }
}

/// Rule: LEAD-9
#[test]
fn first_candidate_with_only_one_way_links_steps_down_once() {
    let mut cluster = Cluster::start(5, 0);
    // Too large to be pushed, and no peer can pull it.
    cluster.set_tags(0, "worker", &"x".repeat(2_000));
    cluster.run(SECOND);
    cluster.net.cut_one_way(&[0], &[1, 2, 3]);
    cluster.net.cut_one_way(&[4], &[0]);
    cluster.run(15 * SECOND);

    // The candidate needs a peer's refutation, which gossip brings over these links only by chance.
    let first = cluster.members[0].handle.clone();
    let has_refutation = |_| {
        let mut peers = (1..5).filter_map(|n| first.member(Net::addr(n)));
        peers.any(|peer| peer.incarnation > 0)
    };
    let members = &mut cluster.members.iter_mut().collect::<Vec<_>>();
    cluster.net.run_until(members, 60 * SECOND, has_refutation);
    assert!(has_refutation(cluster.net.now()));
    cluster.run(10 * SECOND);

    let identity = cluster.members[0].handle.identity();
    cluster.keeps_leading(1, 30 * SECOND);
    assert_eq!(cluster.members[0].handle.identity(), identity);
}

#[test]
fn lack_of_candidates_is_logged_once_a_minute() {
    for (role, quorum, warning) in [
        ("wroker", 0, "candidates=0 quorum=1"),
        ("worker", 4, "candidates=3 quorum=4"),
    ] {
        let log = Log::begin();
        let mut cluster = Cluster::start(3, 0);
        assert!(!log.text().contains("election"), "{}", log.text());
        let node = &cluster.members[1].handle;
        let election = node.election(move |peer| peer.tag("role") == role);
        let election = election.quorum(quorum);
        for _ in 0..90 {
            assert!(election.leader().is_none());
            cluster.run(SECOND);
        }
        assert_eq!(log.text().matches(warning).count(), 2, "{}", log.text());
    }
}

#[test]
fn lack_of_candidates_is_not_logged_before_a_newcomers_tags_arrive() {
    // The padding is too large to be pushed, so the tags arrive after the member.
    let padding = "x".repeat(2_000);
    for role in [Some("worker"), Some("web"), None] {
        let log = Log::begin();
        let is_logged = || log.text().contains("too few active members");
        let mut cluster = Cluster::start(2, 0);
        let tags = role.map(|role| [("role", role), ("padding", &*padding)]);
        let newcomer = cluster.net.start(2, EPOCH + 6_000, |node| {
            let node = node.config(Config::lan()).seeds([Net::addr(0)]);
            node.tags(tags.into_iter().flatten())
        });
        let _election = role.map(|_| newcomer.handle.election(|_| true).quorum(1));
        cluster.members.push(newcomer);

        // Member 1 withdraws as soon as it knows of its replacement.
        let node = cluster.members[1].handle.clone();
        let members = &mut cluster.members.iter_mut().collect::<Vec<_>>();
        cluster
            .net
            .run_until(members, SECOND, |_| node.members().len() == 2);
        cluster.set_tags(1, "drained", "");
        assert!(cluster.elections[1].leader().is_none());
        assert!(!is_logged(), "{role:?}");

        cluster.run(Config::lan().handover_delay);
        let _ = cluster.elections[1].leader();
        assert_eq!(is_logged(), role != Some("worker"), "{role:?}");
    }
}

#[test]
fn lack_of_candidates_is_logged_at_once_if_no_newcomer_can_fill_the_quorum() {
    let log = Log::begin();
    let mut cluster = Cluster::start(2, 0);
    let everyone = cluster.members[1].handle.election(|_| true).quorum(4);
    let untagged = cluster.net.start(2, EPOCH + 6_000, |node| {
        node.config(Config::lan()).seeds([Net::addr(0)])
    });
    cluster.members.push(untagged);
    cluster.run(TICK);

    // The filter accepts the newcomer, which must not count twice.
    assert!(everyone.leader().is_none());
    let text = log.text();
    assert!(text.contains("candidates=3 quorum=4"), "{text}");
}

#[test]
fn isolated_candidate_keeps_its_identity() {
    let mut cluster = Cluster::start(5, 0);
    cluster
        .members
        .iter()
        .for_each(|member| member.tolerate(60));
    cluster.net.cut(&[0], &[1, 2, 3, 4]);
    cluster.run(30 * SECOND);
    cluster.net.heal();
    cluster.run(10 * SECOND);
    assert_eq!(cluster.members[0].handle.identity().generation(), EPOCH);
}

#[test]
fn successor_in_a_minority_waits_for_its_pings() {
    let mut cluster = Cluster::start(5, 0);
    cluster.use_wan();
    cluster.net.cut(&[0, 1], &[2, 3, 4]);
    cluster.elections[0].step_down();
    for _ in 0..20 {
        cluster.run(SECOND / 2);
        assert!(!cluster.leaders().contains(&1));
    }
}

/// Rule: LEAD-8
#[test]
fn returned_peer_counts_after_two_probe_periods() {
    let mut cluster = Cluster::start(2, 0);
    cluster.use_wan();
    cluster.net.cut(&[0], &[1]);
    cluster.run(200 * SECOND);
    cluster.net.heal();
    let is_alone = |member: &Member| member.handle.members().is_empty();
    assert!(cluster.members.iter().all(is_alone));
    for _ in 0..120 {
        if cluster.members.iter().all(is_alone) {
            cluster.run(SECOND);
        }
    }
    cluster.run(8 * SECOND);
    assert!(cluster.leaders().is_empty());
    cluster.run(15 * SECOND);
    assert_eq!(cluster.leaders().len(), 1);
}

#[test]
fn leadership_passes_over_every_candidate_without_a_quorum() {
    let mut cluster = Cluster::start(7, 0);
    cluster.net.cut(&[0, 1], &[3, 4, 5, 6]);
    for _ in 0..25 {
        cluster.run(SECOND);
        assert!(cluster.leaders().len() <= 1);
    }
    assert_eq!(cluster.leaders(), [2]);
}

#[test]
fn leader_keeps_leading_when_the_host_of_a_follower_fails() {
    for seed in 0..6 {
        let mut cluster = Cluster::start(3, seed);
        cluster.net.cut(&[2], &[0, 1]);
        cluster.keeps_leading(0, 12 * SECOND);
    }
}

#[test]
#[ignore = "slow simulation, which the gate runs"]
fn leader_keeps_leading_when_a_minority_returns() {
    for seconds in [5, 7, 9, 12, 30] {
        let mut cluster = Cluster::start(5, seconds);
        cluster.net.cut(&[1, 2], &[0, 3, 4]);
        cluster.keeps_leading(0, Duration::from_secs(seconds));
        cluster.net.heal();
        cluster.keeps_leading(0, 15 * SECOND);
        assert_eq!(cluster.leaders(), [0]);
    }
}

#[test]
fn leader_keeps_leading_when_a_member_with_a_slow_clock_starts() {
    let mut cluster = Cluster::start(3, 0);
    cluster.members[2].driver = None;
    cluster.add(3, EPOCH - 3_600_000);
    cluster.keeps_leading(0, 10 * SECOND);
    assert_eq!(cluster.leaders(), [0]);
}

#[test]
fn leader_keeps_leading_while_it_changes_its_tags_on_every_request() {
    let mut unlimited = MetaSettings::default();
    unlimited.spread_bytes_per_second = NonZeroU32::MAX;
    for settings in [MetaSettings::default(), unlimited] {
        let mut cluster = Cluster::with_settings(3, 0, settings);
        for call in 0..1_500 {
            cluster.set_tags(0, "worker", &call.to_string());
            cluster.run(SECOND / 800);
        }
        assert_eq!(cluster.leaders(), [0]);
    }
}

/// Rule: LEAD-2
#[test]
fn candidacy_counts_only_once_it_is_published() {
    let mut settings = MetaSettings::default();
    settings.spread_bytes_per_second = NonZeroU32::new(1_000).unwrap();
    let mut cluster = Cluster::with_settings(3, 0, settings);
    cluster.run(10 * SECOND);
    // This uses up the rate limit for ten seconds.
    cluster.set_tags(0, "drained", &"x".repeat(10_000));
    cluster.run(3 * SECOND);
    // The senior keeps its rank, because it does not read the election meanwhile.
    assert!(cluster.elections[1].leadership().is_some());
    cluster.set_tags(0, "worker", "");
    for _ in 0..150 {
        cluster.run(TICK);
        assert!(cluster.leaders().len() <= 1);
    }
    assert_eq!(cluster.leaders(), [0]);
}

#[test]
fn step_down_does_not_wait_for_the_rate_limit() {
    let mut settings = MetaSettings::default();
    settings.spread_bytes_per_second = NonZeroU32::new(1_000).unwrap();
    let mut cluster = Cluster::with_settings(3, 0, settings);
    cluster.run(10 * SECOND);
    cluster.set_tags(0, "worker", &"x".repeat(10_000));
    cluster.elections[0].step_down();
    cluster.run(3 * SECOND);
    assert_eq!(cluster.leaders(), [1]);
}

/// Rule: LEAD-10
#[test]
fn drain_does_not_wait_for_the_rate_limit() {
    let mut settings = MetaSettings::default();
    settings.spread_bytes_per_second = NonZeroU32::new(1_000).unwrap();
    let mut cluster = Cluster::with_settings(3, 0, settings);
    cluster.run(10 * SECOND);
    cluster.set_tags(0, "worker", &"x".repeat(10_000));
    cluster.set_tags(0, "drained", &"x".repeat(10_000));
    assert_eq!(cluster.leaders(), [0; 0]);
    cluster.run(SECOND * 5 / 2);
    assert_eq!(cluster.leaders(), [1]);
}

#[test]
fn undrain_waits_whenever_it_follows_a_large_drain() {
    let mut cluster = Cluster::start(3, 0);
    cluster.run(10 * SECOND);
    let senior = cluster.members[0].handle.clone();
    let tags = [("role", "drained"), ("shards", &"x".repeat(30_000))];
    senior.set_tags(tags).unwrap();
    // The delay for that change starts after three seconds.
    cluster.run(3 * SECOND + TICK / 10);
    assert!(cluster.elections[1].leadership().is_some());
    // Brings the node's clock up to date.
    senior.set_tag("role", "drained").unwrap();
    cluster.run(Duration::ZERO);
    senior.set_tag("role", "worker").unwrap();
    assert_eq!(cluster.leaders(), [1]);
}

/// Rule: LEAD-8
#[test]
fn candidate_that_has_not_lost_its_lead_steps_down_without_backing_off() {
    let mut ticks = Vec::new();
    for seed in 0..15 {
        let mut cluster = Cluster::start(7, seed);
        cluster.net.cut(&[0, 1], &[3, 4, 5, 6]);
        let until_successor = (0..160).position(|_| {
            cluster.run(TICK);
            cluster.leaders() == [2]
        });
        ticks.push(until_successor.unwrap_or_else(|| panic!("no successor with seed {seed}")));
    }

    // In about one run of seven, the second candidate starts its pings only once it is first.
    ticks.sort_unstable();
    assert!(ticks[ticks.len() / 2] < 120, "{ticks:?}");
}

/// Rule: LEAD-8
#[test]
fn leader_stops_in_each_short_cut_and_keeps_its_rank() {
    let mut cluster = Cluster::start(3, 0);
    let cut = |cluster: &mut Cluster| {
        cluster.net.cut(&[0], &[1, 2]);
        let has_stopped = (0..35).any(|_| {
            cluster.run(TICK);
            cluster.leaders().is_empty()
        });
        assert!(has_stopped);
        cluster.net.heal();
    };
    for _ in 0..3 {
        cut(&mut cluster);
        cluster.run(10 * SECOND);
        assert_eq!(cluster.leaders(), [0]);
    }
}
