//! The demo's timeline: the current step, measured times and recent events.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use foca_runtime_tokio::Event;
use tokio::time::Instant;

use crate::cluster::{Cluster, Observation};

/// Maximum number of event lines kept.
const LINES_MAX: usize = 64;

/// Maximum number of lines logged for each kind of event in one demo step. Without it, a cluster of
/// fifty would log every event fifty times, once per member.
pub(crate) const LINES_PER_KIND_MAX: usize = 5;

/// The steps of the demonstration, in order.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Step {
    Join,
    Kill,
    Restart,
    Leave,
}

impl Step {
    pub(crate) const ALL: [Self; 4] = [Self::Join, Self::Kill, Self::Restart, Self::Leave];
}

/// The times that the cluster took to converge after each demo action, such as killing a member.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Times {
    pub(crate) joined: Option<Duration>,
    pub(crate) suspected: Option<Duration>,
    pub(crate) down: Option<Duration>,
    pub(crate) back: Option<Duration>,
    pub(crate) left: Option<Duration>,
}

/// The progress of the demo and its recent events.
pub(crate) struct Timeline {
    pub(crate) members: usize,
    /// Index of the member that is killed and restarted.
    pub(crate) victim: usize,
    /// Index of the member that leaves.
    pub(crate) leaver: usize,
    pub(crate) step: Step,
    pub(crate) times: Times,
    /// Number of times that a running member was suspected or declared down.
    pub(crate) false_alarms: u64,
    started: Instant,
    /// When the current demo step performed its action. Convergence times are measured from this
    /// instant.
    action_at: Instant,
    lines: VecDeque<String>,
    /// Timestamp of the most recent line. An older event that is logged later gets this timestamp
    /// too, so that the lines stay in order.
    last_line_at: Duration,
    /// Number of events of each kind in this step.
    kinds: BTreeMap<&'static str, usize>,
}

impl Timeline {
    pub(crate) fn new(members: usize) -> Self {
        let now = Instant::now();
        Self {
            members,
            victim: members - 1,
            leaver: members - 2,
            step: Step::Join,
            times: Times::default(),
            false_alarms: 0,
            started: now,
            action_at: now,
            lines: VecDeque::new(),
            last_line_at: Duration::ZERO,
            kinds: BTreeMap::new(),
        }
    }

    pub(crate) fn elapsed(&self) -> Duration {
        self.started.elapsed()
    }

    /// Makes `step` the current demo step, and starts measuring its convergence time.
    pub(crate) fn start_step(&mut self, step: Step) {
        self.step = step;
        self.kinds.clear();
        self.action_at = Instant::now();
    }

    /// Restarts the time measurement of the current demo step, so that it excludes the time that
    /// the step's action took.
    pub(crate) fn action_is_done(&mut self) {
        self.action_at = Instant::now();
    }

    pub(crate) fn since_action(&self) -> Duration {
        self.action_at.elapsed()
    }

    /// Returns up to `count` of the most recent lines, oldest first.
    pub(crate) fn latest(&self, count: usize) -> impl Iterator<Item = &str> {
        let skipped = self.lines.len().saturating_sub(count);
        self.lines.iter().skip(skipped).map(String::as_str)
    }

    /// Appends a line, and returns it prefixed with its timestamp.
    pub(crate) fn log(&mut self, what: &str) -> String {
        self.log_at(self.elapsed(), what)
    }

    fn log_at(&mut self, at: Duration, what: &str) -> String {
        self.last_line_at = self.last_line_at.max(at);
        let line = format!("{:>7.2} s  {what}", self.last_line_at.as_secs_f64());
        if self.lines.len() == LINES_MAX {
            self.lines.pop_front();
        }
        self.lines.push_back(line.clone());
        line
    }

    /// Records a membership event, and returns its log line. Returns `None` if the event is
    /// redundant or too many of its kind were logged.
    pub(crate) fn observe(
        &mut self,
        observation: &Observation,
        cluster: &Cluster,
    ) -> Option<String> {
        let (what, subject) = match &observation.event {
            Event::MemberUp(id) => ("up", Some(id)),
            Event::MemberSuspect(id) => ("suspect", Some(id)),
            Event::MemberRefuted(id) => ("refuted", Some(id)),
            Event::MemberDown(id) => ("down", Some(id)),
            Event::MemberLeft(id) => ("left", Some(id)),
            Event::Lost(_) => ("its event queue overflow", None),
            // These duplicate the events above.
            Event::Renamed { .. }
            | Event::Conflict(_)
            | Event::Joined
            | Event::Alone
            | Event::Renewed(_)
            | Event::Defunct
            | Event::Left
            | _ => return None,
        };

        if let Event::MemberSuspect(id) | Event::MemberDown(id) = &observation.event {
            if cluster.is_running(id) {
                self.false_alarms += 1;
            } else if self.step == Step::Kill && cluster.index_of(id) == Some(self.victim) {
                let took = observation.at.duration_since(self.action_at);
                self.times.suspected.get_or_insert(took);
            }
        }

        let count = self.kinds.entry(what).or_default();
        *count += 1;
        let count = *count;

        let subject = match subject.map(|id| (id, cluster.index_of(id))) {
            Some((_, Some(index))) => format!("member {} ", index + 1),
            Some((id, None)) => format!("{} ", id.socket_addr()),
            None => String::new(),
        };
        let mut line = format!("member {} sees {subject}{what}", observation.observer + 1);
        match count {
            ..=LINES_PER_KIND_MAX => {}
            count if count == LINES_PER_KIND_MAX + 1 => line = "... and so on".to_owned(),
            _ => return None,
        }
        Some(self.log_at(observation.at.duration_since(self.started), &line))
    }
}

/// Formats a duration in milliseconds or seconds, with about three significant digits.
pub(crate) fn format_duration(time: Duration) -> String {
    let seconds = time.as_secs_f64();
    let milliseconds = seconds * 1_000.0;
    if milliseconds < 10.0 {
        format!("{milliseconds:.1} ms")
    } else if milliseconds < 1_000.0 {
        format!("{milliseconds:.0} ms")
    } else {
        format!("{seconds:.2} s")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latest_lines_are_kept() {
        let mut timeline = Timeline::new(3);
        for number in 0..1_000 {
            timeline.log(&format!("line {number}"));
        }
        let latest: Vec<&str> = timeline.latest(2).collect();
        assert_eq!(latest.len(), 2);
        assert!(latest[0].ends_with("line 998") && latest[1].ends_with("line 999"));
        assert_eq!(timeline.latest(usize::MAX).count(), LINES_MAX);
    }

    #[test]
    fn times_have_a_suitable_unit() {
        let words = |micros| format_duration(Duration::from_micros(micros));
        assert_eq!(words(412), "0.4 ms");
        assert_eq!(words(12_345), "12 ms");
        assert_eq!(words(999_400), "999 ms");
        assert_eq!(words(1_634_000), "1.63 s");
    }
}
