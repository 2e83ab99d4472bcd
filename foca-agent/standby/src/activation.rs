//! When to start and stop the command. Times are the host's uptime.
//!
//! | from | when | to |
//! |---|---|---|
//! | `StandingBy` | the agent leads | `Waiting` |
//! | `StandingBy` | it leads after [`INTERRUPTIONS_MAX`] interruptions | the same, and step down |
//! | `StandingBy` | a lease arrives that is at most [`GAP_MAX`] old | `TakingOver`, and start |
//! | `Waiting` | it has led for [`LEASE`] | `Active`, and start |
//! | `Waiting` | it has inherited a lease | `Probation`, and start |
//! | `Waiting` | the leadership has a gap | `StandingBy` |
//! | `TakingOver` | the agent leads | `Probation` |
//! | `Probation` | the copy has run for [`PROBATION`] | `Active` |
//! | any with a copy | [`Activation::poll_timeout`] passes | `StandingBy`, and stop |

use std::time::Duration;

use foca_agent_api::election::ElectionStatus;

use crate::lease::{LEASE, Lease};
use crate::subreaper::{GRACE, kill_at};

/// The longest time between two confirmations of an unbroken leadership. It is less than the
/// handover delay of `lan`, so no other host can have led in between.
pub(super) const GAP_MAX: Duration = Duration::from_secs(1);

/// The time that one report accounts for. Beyond it, short stalls add up to a long one.
const REPORT_SPAN: Duration = Duration::from_millis(300);

/// For this long after its start, an heir that has led stops after [`GAP_MAX`] without
/// confirmation.
const PROBATION: Duration = Duration::from_secs(10);

/// An heir whose command exits sooner passes no lease, or a broken service would race around the
/// hosts.
const RUN_TIME_MIN: Duration = Duration::from_secs(4);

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

impl From<ElectionStatus> for Report {
    fn from(status: ElectionStatus) -> Self {
        match status.leader {
            Some(_) if status.leading => Self::Leading,
            Some(_) => Self::Following,
            None => Self::NoLeader,
        }
    }
}

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Action {
    Start,
    /// Start on an inherited lease.
    TakeOver,
    /// Send SIGTERM, and SIGKILL at [`Activation::kill_at`].
    Stop,
    StepDown,
    /// Give [`Activation::take_lease`] to the leader.
    PassLease,
    /// Log why there is no handover.
    LeaseLost(&'static str),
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
    /// The copy runs on its predecessor's last confirmation, while the election catches up.
    TakingOver {
        since: Duration,
    },
    /// The copy started on a lease, and this host leads, which its peers may not know yet.
    Probation {
        since: Duration,
    },
    Active {
        since: Duration,
    },
}

pub(super) struct Activation {
    state: State,
    lease: Option<Lease>,
    /// When the latest request was sent that confirmed the leadership.
    confirmed_at: Duration,
    /// Up to when reports have shown that this host and its agent were running.
    awake_until: Duration,
    /// When this host or its agent last resumed after a stall of over [`GAP_MAX`].
    resumed_at: Duration,
    /// How many terms of this host were interrupted since another host led.
    interruptions: u8,
    warn_at: Duration,
}

impl Activation {
    pub(super) fn new(now: Duration) -> Self {
        Self {
            state: State::StandingBy,
            lease: None,
            confirmed_at: Duration::ZERO,
            awake_until: now,
            resumed_at: Duration::ZERO,
            interruptions: 0,
            warn_at: now + WARNING_DELAY,
        }
    }

    /// Returns when the command must be stopped, if it runs and no confirmation arrives.
    pub(super) fn poll_timeout(&self) -> Option<Duration> {
        let deadline = self.confirmed_at + LEASE - GRACE;
        match self.state {
            State::StandingBy | State::Waiting { .. } => None,
            State::TakingOver { .. } => Some(deadline.min(self.awake_until + GAP_MAX)),
            State::Probation { .. } => Some(self.confirmed_at.min(self.awake_until) + GAP_MAX),
            State::Active { .. } => Some(deadline),
        }
    }

    /// Returns when to kill a command that gets SIGTERM now.
    pub(super) fn kill_at(&self, now: Duration) -> Duration {
        kill_at(now, self.confirmed_at + LEASE)
    }

    /// Returns when a running copy is killed if no confirmation arrives. The wrapper's death must
    /// not postpone that.
    pub(super) fn deadline(&self) -> Duration {
        self.kill_at(self.poll_timeout().unwrap_or_default())
    }

    /// Returns whether the next host must wait if the command exits by itself now.
    pub(super) fn is_crash_loop(&self, now: Duration) -> bool {
        matches!(self.state, State::TakingOver { since } | State::Probation { since }
            if now < since + RUN_TIME_MIN)
    }

    /// Handles the end of every process of this host's copy, without our SIGKILL.
    pub(super) const fn on_ended(&mut self) {
        let confirmed_at = self.confirmed_at;
        self.lease = Some(Lease::Own { confirmed_at });
    }

    /// Gives up the lease, and returns its last confirmation.
    pub(super) fn take_lease(&mut self) -> Option<Duration> {
        self.lease.take().map(Lease::confirmed_at)
    }

    /// Handles the lease of a peer. It says nothing about a copy that already runs here.
    pub(super) const fn inherit(&mut self, confirmed_at: Duration) {
        if matches!(self.state, State::StandingBy | State::Waiting { .. }) {
            self.lease = Some(Lease::Inherited { confirmed_at });
        }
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

        if now > self.awake_until + GAP_MAX {
            (self.resumed_at, self.awake_until) = (now, sent_at);
        }
        self.awake_until = sent_at.min(self.awake_until + REPORT_SPAN);

        let is_unbroken = report == Report::Leading && now <= self.confirmed_at + GAP_MAX;
        if matches!(self.state, State::Waiting { .. }) && !is_unbroken {
            self.interrupt();
        }

        let action = match report {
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
        };
        action.or_else(|| self.use_lease(now, report))
    }

    fn use_lease(&mut self, now: Duration, report: Report) -> Option<Action> {
        if now >= self.lease?.confirmed_at() + LEASE {
            self.lease = None;
            return Some(Action::LeaseLost("the lease has expired"));
        }
        let Lease::Inherited { confirmed_at } = self.lease? else {
            return (report == Report::Following).then_some(Action::PassLease);
        };

        if confirmed_at < self.resumed_at {
            self.lease = None;
            return Some(Action::LeaseLost(
                "this host has stalled since the lease began",
            ));
        }

        if matches!(self.state, State::Waiting { .. }) {
            self.state = State::Probation { since: now };
        } else if now <= confirmed_at + GAP_MAX {
            // Only so new a lease outlasts the handover delay.
            self.confirmed_at = confirmed_at;
            self.state = State::TakingOver { since: now };
        } else {
            return None;
        }
        self.lease = None;
        Some(Action::TakeOver)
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
                self.lease = None;
                return Some(Action::Start);
            }
            State::TakingOver { since } => self.state = State::Probation { since },
            State::Probation { since } if self.confirmed_at >= since + PROBATION => {
                self.state = State::Active { since };
            }
            State::Active { since } if now >= since + STEADY_TIME => self.interruptions = 0,
            State::StandingBy
            | State::Waiting { .. }
            | State::Probation { .. }
            | State::Active { .. } => {}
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

    use super::Action::{LeaseLost, PassLease, Start, StepDown, Stop, TakeOver, Warn};
    use super::*;

    const LEADS: Option<Report> = Some(Report::Leading);
    const FOLLOWS: Option<Report> = Some(Report::Following);
    const NO_LEADER: Option<Report> = Some(Report::NoLeader);
    const SILENT: Option<Report> = Some(Report::Unresponsive);
    const PAUSED: Option<Report> = None;

    const EXPIRED: Action = LeaseLost("the lease has expired");

    const fn seconds(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    /// Gives each report once a second, for a number of seconds. Returns the actions and their times.
    fn actions(script: &[(Option<Report>, usize)]) -> Vec<(u64, Action)> {
        actions_from(0, &mut Activation::new(Duration::ZERO), script)
    }

    fn actions_from(
        start: u64,
        activation: &mut Activation,
        script: &[(Option<Report>, usize)],
    ) -> Vec<(u64, Action)> {
        let reports = script.iter().flat_map(|(report, len)| vec![*report; *len]);
        let act = |(at, report): (u64, Option<Report>)| {
            let now = seconds(at);
            Some((at, activation.handle_report(now, now, report?)?))
        };
        (start..).zip(reports).filter_map(act).collect()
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
        let mut activation = Activation::new(Duration::ZERO);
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

    /// Like [`actions`] in tenths of a second, for a host that inherits a lease of time zero.
    fn heir(arrives_at: u64, script: &[(Option<Report>, usize)]) -> Vec<(u64, Action)> {
        let mut activation = Activation::new(Duration::ZERO);
        let reports = script.iter().flat_map(|(report, len)| vec![*report; *len]);
        let act = |(at, report): (u64, Option<Report>)| {
            if at == arrives_at {
                activation.inherit(Duration::ZERO);
            }
            let now = seconds(at) / 10;
            Some((at, activation.handle_report(now, now, report?)?))
        };
        (0..).zip(reports).filter_map(act).collect()
    }

    #[test]
    fn new_lease_starts_at_once_and_keeps_its_deadline() {
        assert_eq!(heir(10, &[(NO_LEADER, 39), (LEADS, 200)]), [(10, TakeOver)]);
        assert_eq!(heir(10, &[(FOLLOWS, 200)]), [(10, TakeOver), (40, Stop)]);
    }

    #[test]
    fn older_lease_needs_leadership_before_it_expires() {
        assert_eq!(heir(11, &[(FOLLOWS, 59), (LEADS, 200)]), [(59, TakeOver)]);
        let late = [(60, EXPIRED), (120, Start)];
        assert_eq!(heir(11, &[(FOLLOWS, 60), (LEADS, 200)]), late);
    }

    #[test]
    fn stall_of_over_a_second_voids_a_lease() {
        let stall = |len| [(NO_LEADER, 15), (PAUSED, len), (LEADS, 30)];
        assert_eq!(heir(0, &stall(8)), [(0, TakeOver)]);
        assert_eq!(heir(0, &stall(10)), [(0, TakeOver), (25, Stop)]);
        for arrives_at in [11, 30] {
            assert!(matches!(heir(arrives_at, &stall(9))[..], [(_, TakeOver)]));
            assert!(matches!(
                heir(arrives_at, &stall(10))[..],
                [(_, LeaseLost(_))]
            ));
        }
    }

    #[test]
    fn short_stalls_add_up_unless_the_heir_recovers() {
        let stalls = |len, reports| heir(0, &[(LEADS, reports), (PAUSED, len)].repeat(40));
        assert_eq!(stalls(2, 1), [(0, TakeOver)]);
        assert_eq!(stalls(3, 1)[..2], [(0, TakeOver), (28, Stop)]);
        assert_eq!(stalls(7, 1)[..2], [(0, TakeOver), (16, Stop)]);
        assert_eq!(stalls(7, 4), [(0, TakeOver)]);
    }

    #[test]
    fn heir_stops_after_one_second_in_its_first_ten() {
        let millis = Duration::from_millis;
        // It either leads when the lease arrives, or two seconds later.
        for leads_from in [0, 2_000] {
            let mut activation = Activation::new(Duration::ZERO);
            activation.inherit(Duration::ZERO);
            for now in (0..12_000).step_by(200) {
                let (report, deadline) = match now {
                    _ if now < leads_from => (Report::NoLeader, now + 1_000),
                    ..10_000 => (Report::Leading, now + 1_000),
                    _ => (Report::Leading, now + 4_000),
                };
                activation.handle_report(millis(now), millis(now), report);
                assert_eq!(activation.poll_timeout(), Some(millis(deadline)), "{now}");
                assert_eq!(activation.deadline(), millis(deadline + 2_000));
                assert_eq!(activation.is_crash_loop(millis(now)), now < 4_000);
            }
        }
    }

    #[test]
    fn own_lease_is_passed_once_and_never_used() {
        let ended = || {
            let mut activation = Activation::new(Duration::ZERO);
            let seen = actions_from(0, &mut activation, &[(LEADS, 11), (NO_LEADER, 4)]);
            assert_eq!(seen, [(6, Start), (14, Stop)]);
            activation.on_ended();
            activation
        };
        let seen = actions_from(15, &mut ended(), &[(LEADS, 9)]);
        assert_eq!(seen, [(16, EXPIRED), (21, Start)]);

        let mut activation = ended();
        assert_eq!(
            actions_from(15, &mut activation, &[(FOLLOWS, 1)]),
            [(15, PassLease)]
        );
        assert_eq!(activation.take_lease(), Some(seconds(10)));
        assert_eq!(activation.take_lease(), None);
    }

    #[test]
    fn inherited_lease_is_dropped_beside_a_copy() {
        // It arrives with the report that starts the copy, or afterwards.
        for (at, expected) in [(6, &[(6, Start)][..]), (7, &[])] {
            let mut activation = Activation::new(Duration::ZERO);
            actions_from(0, &mut activation, &[(LEADS, at)]);
            activation.inherit(seconds(6));
            assert_eq!(
                actions_from(at as u64, &mut activation, &[(LEADS, 20)]),
                expected
            );
        }
    }

    /// The election has one leader at a time, with gaps as short as [`GAP_MAX`]. Requests are
    /// delayed and lost, and the command ignores SIGTERM.
    #[test]
    fn copies_never_overlap_under_random_faults() {
        let mut hashes = (0_u64..).map(|n| BuildHasherDefault::<DefaultHasher>::new().hash_one(n));
        let mut below = |limit| hashes.next().unwrap() % limit;
        let mut hosts = [(); 3].map(|()| (Activation::new(Duration::ZERO), None, Duration::ZERO));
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
                    Some(_) | None => {}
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
