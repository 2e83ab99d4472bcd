//! The leader-only jobs of the applications, and the checks on who leads.

use std::collections::BTreeMap;
use std::task::Poll;

use super::cluster::Cluster;
use super::fenced_store::{Store, Write};
use super::invariant::Invariant;
use super::process::{is_candidate, poll_once};

#[derive(Default)]
pub(super) struct Jobs {
    /// The store of each election, which checks fencing tokens.
    pub(super) stores: BTreeMap<usize, Store>,
    /// Whether applications leave their elections alone.
    pub(super) is_suspended: bool,
    /// A host that cannot reach the stores.
    pub(super) cut_off_from_store: Option<u16>,
    /// The hosts that must lead at every tick, by election.
    pub(super) incumbents: BTreeMap<usize, u16>,
}

impl Jobs {
    pub(super) fn run(&mut self, cluster: &mut Cluster<'_>, host: u16) {
        if self.is_suspended {
            return;
        }
        for election in Vec::from_iter(cluster.world.elections_of(host)) {
            self.run_job(cluster, host, election);
        }
    }

    /// Checks that the incumbents lead, and that no two members do if the cluster `is_reliable`.
    pub(super) fn check(&self, cluster: &mut Cluster<'_>, is_reliable: bool) {
        for election in 0..cluster.world.elections.len() {
            let leaders = cluster.leaders_of(election);
            if is_reliable && leaders.len() > 1 {
                let seen = format!("{leaders:?} lead election {election}");
                cluster.violate(Invariant::Overlap, seen);
            }
            let incumbent = self.incumbents.get(&election);
            if let Some(incumbent) = incumbent.filter(|host| !leaders.contains(host)) {
                let seen = format!("{incumbent} stops leading election {election}");
                cluster.violate(Invariant::Tenure, seen);
            }
        }
    }

    /// Runs a job in the way that the documentation recommends. A process polls its `Election` only
    /// while it leads or after a wakeup, so that a missed wakeup fails the check.
    fn run_job(&mut self, cluster: &mut Cluster<'_>, host: u16, index: usize) {
        let job = &cluster.processes[&host].jobs[&index];
        let has_changed = job.election_changed.take();
        let led = job.leads;
        let had_written = job.has_written;
        if !has_changed && !led && job.election.is_some() {
            return;
        }
        let named = job.named;
        let now = cluster.now();
        let attempt = cluster.call(host, |process, node| {
            let job = process.jobs.get_mut(&index)?;
            let credentials = match &mut job.election {
                Some(election) => {
                    let waker = job.election_changed.clone().into();
                    while has_changed
                        && poll_once(election.changed(), &waker) == Poll::Ready(Ok(()))
                    {
                        job.named = election.leader().map(|leader| leader.id);
                    }
                    let leadership = election.leadership();
                    leadership.map(|term| (term.token, Some(term.holder)))
                }
                None => node.leading(is_candidate(index)).map(|token| (token, None)),
            };
            job.leads = credentials.is_some();
            job.has_written = false;
            process.has_led |= job.leads;
            let (token, holder) = credentials.filter(|_| self.cut_off_from_store != Some(host))?;
            let store = self.stores.entry(index).or_default();
            let write = store.write(process.number, token, holder);
            match (&write, &job.election) {
                (Write::Rejected(stored), Some(election)) => election.rejected(*stored),
                (Write::Rejected(_), None) => node.step_down(),
                (Write::Accepted | Write::SharedWith(_), _) => job.has_written = true,
            }
            if !job.has_written {
                process.rejected_at = Some(now);
            }
            Some((token, write))
        });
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
            Some((token, Write::SharedWith(other))) => {
                let seen = format!("{host} and process {other} write with token {token}");
                cluster.violate(Invariant::Fencing, seen);
            }
            Some((token, Write::Rejected(stored))) => {
                note(format!("is rejected: {token} for {stored}"));
            }
            Some((token, Write::Accepted)) if !had_written => note(format!("leads with {token}")),
            None if led && !leads => note("does not lead".to_owned()),
            Some(_) | None => {}
        }
    }
}
