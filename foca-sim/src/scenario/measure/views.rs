//! Incremental tracking of view convergence.

/// A matrix of which member lists which, compared with the ground truth. Indexed by member number.
pub(in crate::scenario) struct Views {
    nodes: usize,
    /// The view entry of `observer` for `subject`, at index `observer * nodes + subject`. It is 0
    /// if the observer does not list the subject, and otherwise the listed generation plus one.
    listed: Vec<u16>,
    /// The current generation of each running member.
    truth: Vec<Option<u16>>,
    running: u64,
    /// Number of ordered pairs of running members in which the first lists the current generation
    /// of the second.
    right: u64,
    /// Number of view entries for a stopped member or an outdated generation.
    wrong: u64,
    /// Number of view entries for running members, in any generation.
    known: u64,
}

impl Views {
    pub(in crate::scenario) fn new(nodes: usize) -> Self {
        Self {
            nodes,
            listed: vec![0; nodes * nodes],
            truth: vec![None; nodes],
            running: 0,
            right: 0,
            wrong: 0,
            known: 0,
        }
    }

    /// Records that a process started, with an empty view.
    pub(in crate::scenario) fn start(&mut self, n: usize, generation: u16) {
        self.change_truth(n, Some(generation));
        self.running += 1;
    }

    /// Records that a process stopped. Its view is dropped and entries about it become stale.
    pub(in crate::scenario) fn stop(&mut self, n: usize) {
        for subject in 0..self.nodes {
            self.set(n, subject, None);
        }
        self.change_truth(n, None);
        self.running -= 1;
    }

    /// Records that a process changed its generation.
    pub(in crate::scenario) fn renew(&mut self, n: usize, generation: u16) {
        self.change_truth(n, Some(generation));
    }

    /// Sets or removes an observer's entry for `subject`, and returns the previous one.
    pub(in crate::scenario) fn set(
        &mut self,
        observer: usize,
        subject: usize,
        generation: Option<u16>,
    ) -> Option<u16> {
        let place = observer * self.nodes + subject;
        let before = self.listed[place];
        let after = generation.map_or(0, |generation| generation.saturating_add(1));
        if before != after {
            self.count(before, subject, false);
            self.listed[place] = after;
            self.count(after, subject, true);
        }
        before.checked_sub(1)
    }

    /// Returns the generation at which `observer` lists `subject`, if it does.
    pub(in crate::scenario) fn listed(&self, observer: usize, subject: usize) -> Option<u16> {
        self.listed[observer * self.nodes + subject].checked_sub(1)
    }

    pub(in crate::scenario) fn is_running(&self, n: usize) -> bool {
        self.truth.get(n).is_some_and(Option::is_some)
    }

    pub(in crate::scenario) const fn running(&self) -> u64 {
        self.running
    }

    /// Returns whether every running member lists exactly its running peers.
    pub(in crate::scenario) const fn are_complete(&self) -> bool {
        self.wrong == 0 && self.right == self.running * self.running.saturating_sub(1)
    }

    /// Like `are_complete`, but ignores generations, because a member that renewed its identity may
    /// still be listed under the old one.
    pub(in crate::scenario) const fn are_complete_by_address(&self) -> bool {
        self.right + self.wrong == self.known
            && self.known == self.running * self.running.saturating_sub(1)
    }

    /// Returns whether member `n` lists all running peers.
    pub(in crate::scenario) fn knows_all(&self, n: usize) -> bool {
        self.running_peers(n)
            .all(|peer| self.listed(n, peer).is_some())
    }

    /// Returns whether all running peers list member `n`.
    pub(in crate::scenario) fn is_known_by_all(&self, n: usize) -> bool {
        self.running_peers(n)
            .all(|peer| self.listed(peer, n).is_some())
    }

    fn running_peers(&self, n: usize) -> impl Iterator<Item = usize> {
        (0..self.nodes).filter(move |peer| *peer != n && self.is_running(*peer))
    }

    /// Returns the fraction of ordered pairs of running members in which the first lists the
    /// current generation of the second, from 0 to 1.
    pub(in crate::scenario) fn completeness(&self) -> f64 {
        let pairs = self.running * self.running.saturating_sub(1);
        match pairs {
            0 => 1.0,
            pairs => self.right as f64 / pairs as f64,
        }
    }

    /// Returns the number of entries for a stopped member or an outdated generation.
    pub(in crate::scenario) const fn wrong(&self) -> u64 {
        self.wrong
    }

    fn change_truth(&mut self, subject: usize, generation: Option<u16>) {
        for observer in 0..self.nodes {
            let listed = self.listed[observer * self.nodes + subject];
            self.count(listed, subject, false);
        }
        self.truth[subject] = generation;
        for observer in 0..self.nodes {
            let listed = self.listed[observer * self.nodes + subject];
            self.count(listed, subject, true);
        }
    }

    /// Adds a view entry to the convergence counters, or subtracts it. There is no need to check
    /// that the entry's observer is running, because the views of stopped members are empty.
    fn count(&mut self, listed: u16, subject: usize, is_added: bool) {
        let Some(generation) = listed.checked_sub(1) else {
            return;
        };
        let truth = self.truth[subject];
        let counter = if truth == Some(generation) {
            &mut self.right
        } else {
            &mut self.wrong
        };
        let known = u64::from(truth.is_some());
        if is_added {
            *counter += 1;
            self.known += known;
        } else {
            *counter -= 1;
            self.known -= known;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn views_are_complete_with_current_generations() {
        let mut views = Views::new(3);
        views.start(0, 0);
        assert!(views.are_complete());
        views.start(1, 0);
        assert!(!views.are_complete());
        views.set(0, 1, Some(0));
        views.set(1, 0, Some(0));
        assert!(views.are_complete());

        views.renew(1, 1);
        assert_eq!((views.completeness(), views.wrong()), (0.5, 1));
        assert!(
            views.are_complete_by_address(),
            "0 lists the earlier generation"
        );
        views.set(0, 1, Some(1));
        assert!(views.are_complete());

        views.start(2, 0);
        for (observer, subject) in [(0, 2), (1, 2), (2, 0)] {
            views.set(observer, subject, Some(0));
        }
        assert!(!views.knows_all(2), "2 does not list 1");
        assert!(views.is_known_by_all(2));
        views.stop(1);
        assert!(views.knows_all(2) && views.is_known_by_all(2));
        assert_eq!((views.completeness(), views.wrong()), (1.0, 1));
        assert!(!views.are_complete(), "0 still lists 1");
        assert!(!views.are_complete_by_address(), "0 still lists 1");
        assert_eq!(views.set(0, 1, None), Some(1));
        assert!(views.are_complete());
        assert_eq!(views.listed(1, 2), None, "the view went with the process");
    }
}
