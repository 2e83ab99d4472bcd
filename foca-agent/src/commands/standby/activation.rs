//! When to start and stop the command. Times are durations since the start of the wrapper.

use std::time::Duration;

/// The time from the last confirmation to SIGKILL, and the unbroken leadership that a start needs.
/// They are equal because a successor can lead almost as soon as this host no longer does.
pub(super) const LEASE: Duration = Duration::from_secs(6);

/// The time between SIGTERM and SIGKILL.
const GRACE: Duration = Duration::from_secs(2);

/// The longest time between two confirmations of an unbroken leadership. It is less than the
/// handover delay of `lan`, so no other host can have led in between.
pub(super) const GAP_MAX: Duration = Duration::from_secs(1);

/// The number of interrupted terms in a row at which this host lets the next one try.
const INTERRUPTIONS_MAX: u8 = 2;

/// After the command has run this long, earlier interruptions no longer count.
const STEADY_TIME: Duration = Duration::from_secs(60);

/// The time without a leader until the first warning. It allows for a join timeout and a handover.
const WARNING_DELAY: Duration = Duration::from_secs(15);
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// What the agent has reported about its election.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Report {
    Leading,
    Following,
    NoLeader,
    Unresponsive,
}

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Action {
    Start,
    /// Send SIGTERM, and SIGKILL at [`Activation::kill_at`].
    Stop,
    StepDown,
    /// Warn that no leader is known.
    Warn,
}

#[derive(Clone, Copy)]
enum State {
    StandingBy,
    /// This host leads, but its predecessor's copy may still run.
    Waiting {
        since: Duration,
    },
    Active {
        since: Duration,
    },
}

pub(super) struct Activation {
    state: State,
    /// When the latest request was sent that confirmed the leadership.
    confirmed_at: Duration,
    /// How many terms of this host were interrupted since another host led.
    interruptions: u8,
    warn_at: Duration,
}

impl Activation {
    pub(super) const fn new() -> Self {
        Self {
            state: State::StandingBy,
            confirmed_at: Duration::ZERO,
            interruptions: 0,
            warn_at: WARNING_DELAY,
        }
    }

    /// Returns when the command must be stopped, if it runs and no confirmation arrives.
    pub(super) fn poll_timeout(&self) -> Option<Duration> {
        matches!(self.state, State::Active { .. }).then(|| self.confirmed_at + LEASE - GRACE)
    }

    /// Returns when to kill a command that gets SIGTERM now.
    pub(super) fn kill_at(&self, now: Duration) -> Duration {
        (now + GRACE).min(self.confirmed_at + LEASE)
    }

    pub(super) fn handle_timeout(&mut self, now: Duration) -> Option<Action> {
        if now < self.poll_timeout()? {
            return None;
        }
        self.interrupt();
        Some(Action::Stop)
    }

    /// Handles the outcome of a request that was sent at `sent_at`.
    pub(super) fn handle_report(
        &mut self,
        now: Duration,
        sent_at: Duration,
        report: Report,
    ) -> Option<Action> {
        // The clock comes first, because the report may be from before a pause of this host.
        if let Some(stop) = self.handle_timeout(now) {
            return Some(stop);
        }
        let is_unbroken = report == Report::Leading && now <= self.confirmed_at + GAP_MAX;
        if matches!(self.state, State::Waiting { .. }) && !is_unbroken {
            self.interrupt();
        }

        match report {
            Report::Leading => {
                self.warn_at = now + WARNING_DELAY;
                self.confirmed_at = sent_at;
                self.on_confirmed(now)
            }
            Report::Following => {
                self.warn_at = now + WARNING_DELAY;
                self.interruptions = 0;
                None
            }
            Report::NoLeader | Report::Unresponsive if now >= self.warn_at => {
                self.warn_at = now + WARNING_INTERVAL;
                Some(Action::Warn)
            }
            Report::NoLeader | Report::Unresponsive => None,
        }
    }

    fn on_confirmed(&mut self, now: Duration) -> Option<Action> {
        match self.state {
            // The election keeps a leader whose stalls are short or tolerated.
            State::StandingBy if self.interruptions >= INTERRUPTIONS_MAX => {
                self.interruptions = 0;
                return Some(Action::StepDown);
            }
            State::StandingBy if now <= self.confirmed_at + GAP_MAX => {
                self.state = State::Waiting { since: now };
            }
            State::Waiting { since } if self.confirmed_at >= since + LEASE => {
                self.state = State::Active { since: now };
                return Some(Action::Start);
            }
            State::Active { since } if now >= since + STEADY_TIME => self.interruptions = 0,
            State::StandingBy | State::Waiting { .. } | State::Active { .. } => {}
        }
        None
    }

    const fn interrupt(&mut self) {
        self.state = State::StandingBy;
        self.interruptions += 1;
    }
}

#[cfg(test)]
mod tests {
    use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

    use super::Action::{Start, StepDown, Stop, Warn};
    use super::*;

    const LEADS: Option<Report> = Some(Report::Leading);
    const FOLLOWS: Option<Report> = Some(Report::Following);
    const NO_LEADER: Option<Report> = Some(Report::NoLeader);
    const SILENT: Option<Report> = Some(Report::Unresponsive);
    const PAUSED: Option<Report> = None;

    const fn seconds(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    /// Gives each report once a second, for a number of seconds. Returns the actions and their times.
    fn actions(script: &[(Option<Report>, usize)]) -> Vec<(u64, Action)> {
        let mut activation = Activation::new();
        let reports = script.iter().flat_map(|(report, len)| vec![*report; *len]);
        let act = |(at, report): (u64, Option<Report>)| {
            let now = seconds(at);
            Some((at, activation.handle_report(now, now, report?)?))
        };
        (0..).zip(reports).filter_map(act).collect()
    }

    #[test]
    fn start_needs_six_unbroken_seconds() {
        assert_eq!(actions(&[(FOLLOWS, 100), (LEADS, 100)]), [(106, Start)]);
        for gap in [FOLLOWS, NO_LEADER, SILENT, PAUSED] {
            assert_eq!(actions(&[(LEADS, 6), (gap, 1), (LEADS, 9)]), [(13, Start)]);
        }
    }

    #[test]
    fn command_stops_four_seconds_after_the_last_confirmation() {
        for gap in [FOLLOWS, NO_LEADER, SILENT, PAUSED] {
            assert_eq!(actions(&[(LEADS, 11), (gap, 2), (LEADS, 9)]), [(6, Start)]);
            let restart = [(6, Start), (14, Stop), (21, Start)];
            assert_eq!(actions(&[(LEADS, 11), (gap, 3), (LEADS, 9)]), restart);
        }
    }

    #[test]
    fn late_response_confirms_only_the_time_of_its_request() {
        let mut activation = Activation::new();
        for now in (0..10).map(seconds) {
            activation.handle_report(now, now, Report::Leading);
        }
        activation.handle_report(seconds(12), seconds(10), Report::Leading);
        assert_eq!(activation.poll_timeout(), Some(seconds(14)));
        let kills = [12, 14, 15, 100].map(|now| activation.kill_at(seconds(now)).as_secs());
        assert_eq!(kills, [14, 16, 16, 16]);
    }

    #[test]
    fn leader_gives_way_at_its_second_interruption() {
        for stall in [NO_LEADER, SILENT, PAUSED] {
            for runs_for in [1, 5, 30] {
                let script = [(LEADS, runs_for), (stall, 5), (NO_LEADER, 2)].repeat(2);
                let seen = actions(&[&script[..], &[(LEADS, 2)]].concat());
                assert_eq!(seen.last(), Some(&(2 * runs_for as u64 + 14, StepDown)));
            }
        }
    }

    #[test]
    fn leader_stays_if_interruptions_are_rare_harmless_or_handovers() {
        for cycle in [
            [(LEADS, 70), (NO_LEADER, 5)],
            [(LEADS, 7), (NO_LEADER, 2)],
            [(LEADS, 3), (FOLLOWS, 5)],
        ] {
            let seen = actions(&cycle.repeat(5));
            assert!(seen.iter().all(|it| it.1 != StepDown), "{cycle:?}");
        }
    }

    #[test]
    fn only_a_lasting_lack_of_a_leader_is_warned_about() {
        for report in [NO_LEADER, SILENT] {
            assert_eq!(actions(&[(report, 100)]), [(15, Warn), (75, Warn)]);
            let script = [(report, 14), (FOLLOWS, 1), (report, 14), (LEADS, 1)];
            assert_eq!(actions(&script.repeat(3)), []);
        }
    }

    /// The election has one leader at a time, with gaps as short as [`GAP_MAX`]. Requests are
    /// delayed and lost, and the command ignores SIGTERM.
    #[test]
    fn copies_never_overlap_under_random_faults() {
        let mut hashes = (0_u64..).map(|n| BuildHasherDefault::<DefaultHasher>::new().hash_one(n));
        let mut below = |limit| hashes.next().unwrap() % limit;
        let mut hosts = [(); 3].map(|()| (Activation::new(), None, Duration::ZERO));
        let (mut leader, mut leads_from, mut starts) = (0, Duration::ZERO, 0);

        for now in (0..500_000).map(|step| Duration::from_millis(100) * step) {
            if below(100) == 0 {
                (leader, leads_from) = (below(3), now + GAP_MAX);
            }
            for (host, (activation, response, runs_until)) in (0..).zip(&mut hosts) {
                let report = match below(100) {
                    0 => Report::Unresponsive,
                    _ if now < leads_from => Report::NoLeader,
                    _ if host == leader => Report::Leading,
                    _ => Report::Following,
                };
                let delay_max = if below(50) == 0 { 8_000 } else { 200 };
                response.get_or_insert((
                    now + Duration::from_millis(below(delay_max)),
                    now,
                    report,
                ));
                let action = match response.take_if(|(due, ..)| *due <= now) {
                    Some((_, sent_at, report)) => activation.handle_report(now, sent_at, report),
                    None => activation.handle_timeout(now),
                };
                match action {
                    Some(Start) => (*runs_until, starts) = (Duration::MAX, starts + 1),
                    Some(Stop) => *runs_until = activation.kill_at(now),
                    Some(StepDown | Warn) | None => {}
                }
            }
            assert!(
                hosts.iter().filter(|host| now < host.2).count() <= 1,
                "{now:?}"
            );
        }
        assert!(starts > 500, "{starts}");
    }
}
