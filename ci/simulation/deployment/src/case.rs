//! A deployment and its event, as `ci/simulation/regressions.py` draws them.

use std::num::NonZeroU32;
use std::ops::Range;
use std::time::Duration;

use foca_core::Config;
use foca_sim_network::{Access, Link};
use serde::Deserialize;

#[derive(Clone, Copy, Deserialize, PartialEq)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Event {
    Join,
    /// The affected hosts start, but reach their seed only after `seed_delay_ms`.
    LateSeed,
    /// All agents start within a few seconds, and each has all as its seeds.
    ColdStart,
    /// The process is killed and starts again at once.
    Restart,
    /// The host is silent for a while, and then starts a new process.
    Reboot,
    DeviceReboot,
    TagChange,
    /// The process dies, so its host responds with ICMP port unreachable.
    Crash,
    /// The host goes silent.
    PowerOff,
    Leave,
    Pause,
    Partition,
    /// The queue of the affected hosts' shared uplink delays datagrams by 1 to 3 probe periods.
    Bufferbloat,
    /// The link to the affected hosts fails for 2 to 5 probe periods, once in every 30.
    Blackouts,
    /// The link to the affected hosts fails once, for `outage_periods`.
    Blip,
    /// The affected hosts keep stalling: for half of `outage_periods`, three quarters, and all of
    /// it in turn.
    Stalls,
    /// The affected hosts keep stalling for `outage_periods`, with no time to lead in between.
    Thrashing,
    /// The candidates stall one after another, for `outage_periods` each.
    StallsInTurn,
    /// Nothing happens, apart from the firewall and the user events.
    Nothing,
}

/// A firewall mistake that is made with the event, and repaired after [`UNSTEADY_PERIODS`].
#[derive(Clone, Copy, Deserialize, PartialEq)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Firewall {
    /// One affected host and one other agent cannot reach each other.
    BlockedPair,
    /// The affected hosts reach only the first three other agents, which include their seed.
    SeedsOnly,
}

/// Number of probe periods for which a lasting or repeated fault goes on.
const UNSTEADY_PERIODS: u32 = 120;

/// Probe periods between the starts of two stalls. A whole number would keep step with the probes.
const STALL_CYCLE: f64 = 12.35;

/// Probe periods for which a thrashing host runs between two stalls.
const THRASHING_GAP: f64 = 1.15;

/// Probe periods between the end of one candidate's stall and the start of the next one's.
const TURN_GAP: f64 = 3.85;

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Preset {
    Fast,
    Lan,
    Wan,
}

/// Hosts are numbered, the agents first. An agent has tags, and a device only the core.
#[derive(Clone, Copy, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Case {
    pub(crate) event: Event,
    pub(crate) agents: u16,
    devices: u16,
    /// The number of further agents that crashed well before the event.
    departed: u16,
    /// The number of hosts that the event affects.
    affected: u16,
    /// Whether those are the first agents, which include the leader, or the last.
    affects_leader: bool,
    joins_through_device: bool,
    /// The devices' `members_max`, or 0 for no limit.
    members_max: usize,
    preset: Preset,
    round_trip_ms: u64,
    loss_percent: u32,
    /// The size of an affected agent's tags.
    pub(crate) tag_bytes: usize,
    /// The size of the other agents' tags.
    pub(crate) peer_tag_bytes: usize,
    /// An affected host's uplink in kbit/s, or 0 for no limit.
    uplink_kbit: u32,
    /// An affected host's downlink in kbit/s, or 0 for no limit.
    pub(crate) downlink_kbit: u32,
    firewall: Option<Firewall>,
    outage_periods: f64,
    /// Multiplies the length of each pause, stall and blackout, and the delay of a bloated link.
    pub(crate) stretch: u32,
    seed_delay_ms: u64,
    pause_tolerance_periods: u32,
    /// How late all timers fire, in percent of the probe period.
    timer_delay_percent: u32,
    /// The rate at which the first seed sends user events.
    user_events_per_period: f64,
    pub(crate) random_seed: u64,
}

impl Case {
    pub(crate) fn hosts(&self) -> Range<u16> {
        0..self.agents + self.devices
    }

    pub(crate) fn departed(&self) -> Range<u16> {
        self.hosts().end..self.hosts().end + self.departed
    }

    pub(crate) fn is_agent(&self, host: u16) -> bool {
        host < self.agents || self.departed().contains(&host)
    }

    fn unaffected_agents(&self) -> impl Iterator<Item = u16> {
        (0..self.agents).filter(|host| !self.affected().contains(host))
    }

    pub(crate) fn affected(&self) -> Range<u16> {
        let end = if self.event == Event::DeviceReboot {
            self.hosts().end
        } else if self.affects_leader {
            self.affected
        } else {
            self.agents
        };
        end - self.affected..end
    }

    /// Returns whether an agent joins the election. Affected agents and others do, but only a few
    /// of each, because a large election would take most of the simulation's time.
    pub(crate) fn is_candidate(&self, host: u16) -> bool {
        host < self.agents && (host < 3 || host + 3 >= self.agents)
    }

    /// Returns the seed with which the cluster forms. The event does not affect it.
    pub(crate) fn first_seed(&self) -> u16 {
        let unaffected = self.unaffected_agents().next();
        unaffected.expect("the event spares an agent")
    }

    /// Returns the seed of the hosts that start during the event.
    pub(crate) fn later_seed(&self) -> u16 {
        if self.joins_through_device {
            self.agents
        } else {
            self.first_seed()
        }
    }

    pub(crate) fn config(&self) -> Config {
        let tolerance = self.probe_period() * self.pause_tolerance_periods;
        let config = self.preset().with(|it| it.pause_tolerance += tolerance);
        config.expect("a valid tolerance")
    }

    fn preset(&self) -> Config {
        match self.preset {
            Preset::Fast => Config::fast(),
            Preset::Lan => Config::lan(),
            Preset::Wan => Config::wan(),
        }
    }

    pub(crate) fn device_config(&self) -> Config {
        let config = self.config().with(|settings| {
            if self.members_max > 0 {
                settings.members_max = self.members_max;
            }
        });
        config.expect("a valid limit")
    }

    pub(crate) fn probe_period(&self) -> Duration {
        self.preset().probe_period
    }

    pub(crate) fn timer_delay(&self) -> Duration {
        self.probe_period() * self.timer_delay_percent / 100
    }

    /// Returns for how long faults go on after the start of the event.
    pub(crate) fn unsteady_time(&self) -> Duration {
        let is_repeated = matches!(
            self.event,
            Event::Bufferbloat | Event::Blackouts | Event::Stalls | Event::Thrashing
        );
        if self.event == Event::StallsInTurn {
            // The lead must have time to go round more than once.
            self.probe_period() * UNSTEADY_PERIODS * 5
        } else if is_repeated || self.firewall.is_some() {
            self.probe_period() * UNSTEADY_PERIODS
        } else if self.event == Event::LateSeed {
            Duration::from_millis(self.seed_delay_ms)
        } else {
            self.probe_period().mul_f64(self.outage_periods)
        }
    }

    /// Returns the time in which a cluster with this preset forms, or gets over an event.
    pub(crate) fn settling_time(&self) -> Duration {
        Duration::from_secs(match self.preset {
            Preset::Fast => 6,
            Preset::Lan => 30,
            Preset::Wan => 90,
        })
    }

    pub(crate) fn link(&self) -> Link {
        let one_way = Duration::from_millis(self.round_trip_ms) / 2;
        Link {
            latency: one_way * 9 / 10..=one_way * 11 / 10,
            loss_per_million: self.loss_percent * 10_000,
            ..Link::default()
        }
    }

    /// Returns the links to and from the affected hosts, at a time after the start of the event.
    pub(crate) fn links_at(&self, time: Duration) -> [Link; 2] {
        let [mut down, mut up] = [self.link(), self.link()];
        if time >= self.unsteady_time() {
            return [down, up];
        }

        let periods = time.div_duration_f64(self.probe_period());
        let stretch = f64::from(self.stretch);
        let blackout = (2.0 + (periods / 30.0).floor()) * stretch;
        let is_cut = match self.event {
            Event::Blackouts => (10.0..10.0 + blackout).contains(&(periods % 30.0)),
            Event::Blip => periods < self.outage_periods,
            Event::LateSeed => true,
            _ => false,
        };
        if self.event == Event::Bufferbloat {
            // A queue fills and drains no faster than time passes, so it reorders nothing.
            let swing = (1.0 + (periods % 20.0 - 10.0).abs() / 5.0) * stretch;
            let to_edge = periods.min(f64::from(UNSTEADY_PERIODS) - periods);
            let delay = self.probe_period().mul_f64(swing.min(to_edge));
            up.latency = *up.latency.start() + delay..=*up.latency.end() + delay;
        } else if is_cut {
            down.loss_per_million = 1_000_000;
            up.loss_per_million = 1_000_000;
        }
        [down, up]
    }

    /// Returns the hosts that are stalled, at a time after the start of the event.
    pub(crate) fn stalled_at(&self, time: Duration) -> Vec<u16> {
        let periods = time.div_duration_f64(self.probe_period());
        let outage = self.outage_periods * f64::from(self.stretch);
        let (hosts, length, cycle) = match self.event {
            Event::Stalls => {
                let share = [0.5, 0.75, 1.0][(periods / STALL_CYCLE) as usize % 3];
                (self.affected(), outage * share, STALL_CYCLE)
            }
            Event::Thrashing => (self.affected(), outage, outage + THRASHING_GAP),
            Event::StallsInTurn => {
                let cycle = outage + TURN_GAP;
                let candidates: Vec<_> = self.hosts().filter(|it| self.is_candidate(*it)).collect();
                let host = candidates[(periods / cycle) as usize % candidates.len()];
                (host..host + 1, outage, cycle)
            }
            _ => return Vec::new(),
        };
        let is_stalled = time < self.unsteady_time() && periods % cycle < length;
        hosts.filter(|_| is_stalled).collect()
    }

    /// Returns the two groups of hosts between which the firewall drops all datagrams.
    pub(crate) fn blocked_hosts(&self) -> Option<[Vec<u16>; 2]> {
        Some(match self.firewall? {
            Firewall::BlockedPair => {
                let peer = self.unaffected_agents().skip(1).last()?;
                [vec![self.affected().start], vec![peer]]
            }
            Firewall::SeedsOnly => {
                let seeds: Vec<_> = self.unaffected_agents().take(3).collect();
                let peers = self.hosts().filter(|host| !seeds.contains(host));
                [self.affected().collect(), peers.collect()]
            }
        })
    }

    /// Returns how many user events are sent until a time after the start of the event. The last
    /// has a third of the settling time to arrive.
    pub(crate) fn user_events_until(&self, time: Duration) -> usize {
        let time = time.min(self.unsteady_time() + self.settling_time() * 2 / 3);
        (time.div_duration_f64(self.probe_period()) * self.user_events_per_period) as usize
    }

    pub(crate) fn uplink(&self) -> Access {
        Access {
            bytes_per_second_out: NonZeroU32::new(self.uplink_kbit * 125),
            ..Access::default()
        }
    }
}
