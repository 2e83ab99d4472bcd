//! A cluster with metadata, in which members change their version and which newcomers of both versions join.

use std::time::Duration;

use foca_runtime::Instant;
use foca_sim::Network;
use foca_sim::scenario::{Diary, Id, News, Participant, address};

use crate::mixed::{Mixed, Outcomes, Uses, Version, either};

const RUNS: u64 = 5;
const MEMBERS: usize = 20;
const NEWCOMERS: usize = 4;
/// The most that it may take until everybody lists everybody.
const JOINING_MAX: Duration = Duration::from_secs(10);

/// Whether all runs go well.
pub(crate) fn holds(uses: Uses) -> bool {
    let problem = (1..=RUNS).find_map(|seed| run(uses, seed).err());
    let verdict = match &problem {
        None => "holds",
        Some(problem) => &format!("MISSED, {problem}"),
    };
    println!("upgrade, {uses:?}: {verdict}");
    problem.is_none()
}

fn run(uses: Uses, seed: u64) -> Result<(), String> {
    let mut cluster = Cluster {
        network: Network::new(seed),
        uses,
        started: seed * 1_000,
        diary: Diary::default(),
    };
    for n in 0..MEMBERS {
        cluster.start(Id::new(n), Version::of(n), 0);
    }
    cluster.await_complete_views()?;
    cluster.change_tags(30);
    cluster.replace(7, Version::Released);
    cluster.replace(8, Version::Today);
    cluster.change_tags(30);
    for n in MEMBERS..MEMBERS + NEWCOMERS {
        // Through a member of the other version.
        cluster.start(Id::new(n), Version::of(n), n - MEMBERS + 1);
    }
    cluster.await_complete_views()?;
    cluster.change_tags(5);
    let last = cluster.change_tags(1);
    cluster.for_each(|member, n, now| either!(member, it => it.send_event(now, n as u8)));
    cluster.network.run_for(Duration::from_secs(10));
    cluster.check_metadata(&last)?;
    cluster.check_events()?;
    cluster.check_peace()?;
    cluster.check_queries()
}

struct Cluster {
    network: Network<Mixed>,
    uses: Uses,
    /// The seed of the last member.
    started: u64,
    diary: Diary,
}

impl Cluster {
    fn start(&mut self, id: Id, version: Version, contact: usize) {
        self.started += 1;
        let (now, diary) = (self.network.now(), self.diary.clone());
        let member = Mixed::new(version, self.uses, id, self.started, now, diary);
        self.network.insert(id.addr, member);
        let join = |member: &mut Mixed, now| member.announce(now, address(contact));
        self.network.with(&id.addr, join);
    }

    /// A member says goodbye and returns as another version.
    fn replace(&mut self, n: usize, version: Version) {
        let leave = |member: &mut Mixed, now| member.leave(now);
        self.network.with(&address(n), leave);
        self.network.run_for(Duration::from_secs(5));
        let before = self.network.remove(&address(n)).expect("a member");
        let next = before.identity().next().expect("another generation");
        self.start(next, version, 0);
    }

    fn await_complete_views(&mut self) -> Result<(), String> {
        let limit = self.network.now() + JOINING_MAX;
        let is_complete = self.network.run_until_condition(limit, |network| {
            let others = network.machines().len() - 1;
            let mut members = network.machines().map(|(_, member)| member);
            members.all(|member| member.listed_len() == others)
        });
        let problem = || format!("not everybody lists everybody after {JOINING_MAX:?}");
        is_complete.then_some(()).ok_or_else(problem)
    }

    fn for_each(&mut self, mut act: impl FnMut(&mut Mixed, usize, Instant)) {
        for n in 0..MEMBERS + NEWCOMERS {
            self.network
                .with(&address(n), |member, now| act(member, n, now));
        }
    }

    /// Everybody tells the others the time, once a second. Returns the last one.
    fn change_tags(&mut self, seconds: u64) -> String {
        let mut time = String::new();
        for _ in 0..seconds {
            time = self.network.now().as_micros().to_string();
            self.for_each(|member, _, now| either!(member, it => it.tag(now, "time", &time)));
            self.network.run_for(Duration::from_secs(1));
        }
        time
    }

    /// Everybody with metadata knows that of all others, in the bytes of today and of the release.
    fn check_metadata(&self, time: &str) -> Result<(), String> {
        // A map with one entry, and two texts with their lengths.
        let bytes = [&[1, 4], &b"time"[..], &[time.len() as u8], time.as_bytes()].concat();
        let taking_part = || self.network.machines().filter(|(_, it)| it.has_metadata());
        for (observer, member) in taking_part() {
            for (addr, _) in taking_part() {
                let known = either!(member, it => it.metadata_of(addr));
                if known.as_ref() != Some(&bytes) {
                    return Err(format!(
                        "{observer} knows {known:?} of {addr}, not {bytes:?}"
                    ));
                }
            }
        }
        Ok(())
    }

    /// Everybody with events has received one of each member with events.
    fn check_events(&mut self) -> Result<(), String> {
        let mut sent = Vec::new();
        let mut received = Vec::new();
        self.for_each(|member, n, _| {
            if member.has_metadata() {
                sent.push(vec![n as u8]);
                received.push((n, either!(member, it => it.received())));
            }
        });
        match received.into_iter().find(|(_, events)| *events != sent) {
            Some((n, events)) => Err(format!("member {n} received {events:?}, not {sent:?}")),
            None => Ok(()),
        }
    }

    /// Members that support queries answer each other, whatever their version. Other members are not disturbed.
    fn check_queries(&mut self) -> Result<(), String> {
        let mut supporting = 0;
        self.for_each(|member, _, now| {
            supporting += usize::from(member.has_queries());
            either!(member, host => host.query_all(now));
        });
        let mut outcomes = Outcomes::default();
        for _ in 0..50 {
            self.network.run_for(Duration::from_millis(100));
            self.for_each(|member, _, _| either!(member, host => host.poll_queries(&mut outcomes)));
        }
        let expected = Outcomes {
            answered: supporting * (supporting - 1),
            unsupported: supporting * (MEMBERS + NEWCOMERS - supporting),
        };
        if outcomes != expected {
            return Err(format!("queries: {outcomes:?}, not {expected:?}"));
        }
        self.check_calm()
    }

    /// Nobody has suspected anybody, or received what it cannot use.
    fn check_peace(&self) -> Result<(), String> {
        self.check_calm()?;
        for (addr, member) in self.network.machines() {
            let rejected = either!(member, it => it.rejected() + it.malformed());
            if rejected > 0 {
                return Err(format!("{addr} rejected {rejected} datagrams"));
            }
        }
        Ok(())
    }

    /// Nobody has suspected anybody.
    fn check_calm(&self) -> Result<(), String> {
        let mut reports = Vec::new();
        self.diary.move_to(&mut reports);
        let is_trouble = |news| !matches!(news, News::Up(_) | News::Left(_) | News::Renamed { .. });
        if let Some(report) = reports.iter().find(|report| is_trouble(report.news)) {
            return Err(format!("a member reported {report:?}"));
        }
        Ok(())
    }
}
