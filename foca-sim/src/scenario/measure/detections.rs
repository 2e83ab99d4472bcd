//! Detection latency of crashes and graceful leaves.

use std::collections::BTreeMap;
use std::time::Duration;

use foca_core::Instant;
use serde::Serialize;

/// The detection times of one crash or graceful leave.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Detection {
    /// Index of the member that stopped.
    pub member: usize,
    /// When the member stopped, in seconds since the end of the warm-up.
    pub at_seconds: f64,
    /// Whether the member left gracefully instead of crashing.
    pub graceful: bool,
    /// Seconds until the first peer reported the member as down or left. `None` if none did.
    pub first_seconds: Option<f64>,
    /// Seconds until no peer listed the member any more. `None` if that never happened.
    pub all_seconds: Option<f64>,
    /// Whether the member restarted later in the run.
    pub returned: bool,
    /// Whether there was nothing to detect, because every peer that listed the stopped member also
    /// stopped before it could report the member as down or left.
    pub unseen: bool,
}

/// Tracks the detection of each member that stopped, in chronological order.
#[derive(Default)]
pub(in crate::scenario) struct Detections {
    all: Vec<Detection>,
    open: BTreeMap<usize, Open>,
}

struct Open {
    index: usize,
    at: Instant,
    /// The member's generation when it stopped.
    generation: u16,
    /// Number of running peers that still list the stopped member, in its final generation or an
    /// earlier one.
    listed_by: u64,
}

impl Detections {
    /// Records that `member` stopped at a time when `listed_by` running peers listed it.
    pub(in crate::scenario) fn record_stop(
        &mut self,
        at: (Instant, Duration),
        member: usize,
        generation: u16,
        graceful: bool,
        listed_by: u64,
    ) {
        let (at, since_warm_up) = at;
        self.open.insert(
            member,
            Open {
                index: self.all.len(),
                at,
                generation,
                listed_by,
            },
        );
        self.all.push(Detection {
            member,
            at_seconds: since_warm_up.as_secs_f64(),
            graceful,
            first_seconds: None,
            all_seconds: None,
            returned: false,
            unseen: false,
        });
        self.settle_without_observer(at, member);
    }

    /// Stops waiting for an observer to detect that `member` stopped, because the observer has
    /// stopped too. `before` is the generation of `member` that the observer listed.
    pub(in crate::scenario) fn unlisted(
        &mut self,
        at: Instant,
        member: usize,
        before: Option<u16>,
    ) {
        if let Some(open) = self.open.get_mut(&member)
            && before.is_some_and(|generation| generation <= open.generation)
        {
            open.listed_by = open.listed_by.saturating_sub(1);
            self.settle_without_observer(at, member);
        }
    }

    /// Records that `member` restarted.
    pub(in crate::scenario) fn returned(&mut self, member: usize) {
        if let Some(open) = self.open.remove(&member) {
            self.all[open.index].returned = true;
        }
    }

    /// Records that a peer reported `member` as down or left.
    pub(in crate::scenario) fn reported(&mut self, at: Instant, member: usize) {
        if let Some(open) = self.open.get(&member) {
            let first = &mut self.all[open.index].first_seconds;
            first.get_or_insert(at.duration_since(open.at).as_secs_f64());
        }
    }

    /// Records that an observer now lists a different generation of `member`.
    pub(in crate::scenario) fn relisted(
        &mut self,
        at: Instant,
        member: usize,
        before: Option<u16>,
        after: Option<u16>,
    ) {
        let Some(open) = self.open.get_mut(&member) else {
            return;
        };
        let was = before.is_some_and(|generation| generation <= open.generation);
        let is = after.is_some_and(|generation| generation <= open.generation);
        open.listed_by = (open.listed_by + u64::from(is)).saturating_sub(u64::from(was));
        self.settle(at, member);
    }

    /// Returns whether all members have learned of every permanent crash or leave.
    pub(in crate::scenario) fn are_done(&self) -> bool {
        let done = |detection: &Detection| detection.all_seconds.is_some() || detection.unseen;
        self.open.values().all(|open| done(&self.all[open.index]))
    }

    pub(in crate::scenario) fn into_all(self) -> Vec<Detection> {
        self.all
    }

    /// Like `settle`, but called when an observer of `member` has itself stopped. If that observer
    /// was the only peer still listing `member`, and no peer has reported `member` as down or left,
    /// records that there was nothing to detect.
    fn settle_without_observer(&mut self, at: Instant, member: usize) {
        if let Some(open) = self.open.get(&member)
            && open.listed_by == 0
            && self.all[open.index].first_seconds.is_none()
        {
            self.all[open.index].unseen = true;
        } else {
            self.settle(at, member);
        }
    }

    fn settle(&mut self, at: Instant, member: usize) {
        if let Some(open) = self.open.get(&member)
            && open.listed_by == 0
        {
            let all = &mut self.all[open.index].all_seconds;
            all.get_or_insert(at.duration_since(open.at).as_secs_f64());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn crash(detections: &mut Detections, member: usize, listed_by: u64) {
        detections.record_stop((Instant::ZERO, Duration::ZERO), member, 0, false, listed_by);
    }

    #[test]
    fn crash_without_observers_is_not_detected() {
        let mut detections = Detections::default();
        crash(&mut detections, 0, 1);
        assert!(!detections.are_done());
        detections.unlisted(Instant::ZERO, 0, Some(0));
        crash(&mut detections, 1, 0);
        assert!(detections.are_done());
        for detection in detections.into_all() {
            assert!(detection.unseen, "{detection:?}");
            assert_eq!(
                (detection.first_seconds, detection.all_seconds),
                (None, None)
            );
        }
    }

    #[test]
    fn observer_that_stops_is_not_waited_for() {
        let mut detections = Detections::default();
        crash(&mut detections, 0, 2);
        detections.reported(Instant::ZERO + SECOND, 0);
        detections.relisted(Instant::ZERO + SECOND, 0, Some(0), None);
        detections.unlisted(Instant::ZERO + SECOND * 2, 0, Some(0));
        let all = detections.into_all();
        assert_eq!(
            (all[0].first_seconds, all[0].all_seconds),
            (Some(1.0), Some(2.0))
        );
        assert!(!all[0].unseen);
    }
}
