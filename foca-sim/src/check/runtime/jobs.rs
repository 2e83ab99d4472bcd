//! The leader-only jobs of the applications, and the checks on who leads.

use std::collections::BTreeMap;
use std::task::Poll;

use super::cluster::Cluster;
use super::fenced_store::Store;
use super::invariant::Invariant;
use super::process::poll_once;
use super::tokens::Tokens;

#[derive(Default)]
pub(super) struct Jobs {
    /// The store of each election, which checks fencing tokens.
    pub(super) stores: BTreeMap<usize, Store>,
    tokens: Tokens,
    /// Whether applications leave their elections alone.
    pub(super) is_suspended: bool,
    /// A host that cannot reach the stores.
    pub(super) cut_off_from_store: Option<u16>,
    /// The hosts that must lead at every tick, by election.
    pub(super) incumbents: BTreeMap<usize, u16>,
    /// Once a partition has healed, the candidates that were on each incumbent's side of it.
    pub(super) sides: BTreeMap<usize, Vec<u16>>,
}

impl Jobs {
    pub(super) fn run(&mut self, cluster: &mut Cluster<'_>, host: u16) {
        if self.is_suspended {
            return;
        }
        let elections: Vec<_> = cluster.processes[&host].jobs.keys().copied().collect();
        for election in elections {
            self.run_job(cluster, host, election);
        }
    }

    /// Checks that the incumbents lead, and that no two members do if the cluster `is_reliable`.
    pub(super) fn check(&self, cluster: &mut Cluster<'_>, is_reliable: bool) {
        for election in 0..cluster.world.elections.len() {
            let leaders = cluster.leaders_of(election);
            if is_reliable && leaders.len() > 1 && !cluster.world.overlaps() {
                let seen = format!("{leaders:?} lead election {election}");
                cluster.violate(Invariant::Overlap, seen);
            }
            let incumbent = self.incumbents.get(&election);
            if let Some(incumbent) = incumbent.filter(|host| !leaders.contains(host))
                && !self.was_misled(cluster, election, *incumbent)
            {
                let seen = format!("{incumbent} stops leading election {election}");
                cluster.violate(Invariant::Tenure, seen);
            }
        }
    }

    /// Returns whether the other side of a healed partition has made `leader` list so many of its
    /// own side as down that it lacked its quorum. The manual makes this one exception to tenure.
    fn was_misled(&self, cluster: &Cluster<'_>, election: usize, leader: u16) -> bool {
        let is_listed = |host: &&u16| !cluster.declared_down.contains(&(leader, **host));
        let quorum = cluster.world.elections[election].quorum;
        let side = self.sides.get(&election);
        side.is_some_and(|side| side.iter().filter(is_listed).count() < quorum)
    }

    /// Runs a job in the way that the documentation recommends. A process polls its `Election` only
    /// while it leads or after a wakeup, so that a missed wakeup fails the check.
    fn run_job(&mut self, cluster: &mut Cluster<'_>, host: u16, index: usize) {
        let job = &cluster.processes[&host].jobs[&index];
        let has_changed = job.election_changed.take();
        let led = job.leads;
        let had_written = job.has_written;
        if !has_changed && !led {
            return;
        }

        let named = job.named;
        let mut fencing = Ok(());
        let attempt = cluster.call(host, |process, _| {
            let job = process.jobs.get_mut(&index)?;
            let waker = job.election_changed.clone().into();
            while has_changed && poll_once(job.election.changed(), &waker) == Poll::Ready(Ok(())) {
                job.named = job.election.leader().map(|leader| leader.id);
            }
            let leadership = job.election.leadership();
            job.leads = leadership.is_some();
            job.has_written = false;

            let term = leadership?;
            fencing = self.tokens.check(process.number, &term);
            if self.cut_off_from_store == Some(host) {
                return None;
            }
            let write = self.stores.entry(index).or_default().write(&term);
            job.has_written = write.is_ok();
            if let Err(stored) = write {
                job.election.rejected(stored);
                self.tokens.on_rejected(process.number, stored);
            }
            Some((term.token, write))
        });
        if let Err(seen) = fencing {
            cluster.violate(Invariant::Fencing, seen);
        }

        let job = &cluster.processes[&host].jobs[&index];
        let leads = job.leads;
        let now_named = job.named;
        let mut note = |line: String| cluster.note(format!("election {index}: {host} {line}"));
        match now_named {
            leader if leader == named => {}
            Some(leader) => note(format!("names {leader}")),
            None => note("names no leader".to_owned()),
        }
        match attempt.flatten() {
            Some((token, Err(stored))) => note(format!("is rejected: {token} for {stored}")),
            Some((token, Ok(()))) if !had_written => note(format!("leads with {token}")),
            None if led && !leads => note("does not lead".to_owned()),
            Some(_) | None => {}
        }
    }
}
