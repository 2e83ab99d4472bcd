#!/usr/bin/env python3
"""Searches for deployments in which the current code fails, or does much worse than the release.

Each case draws a cluster, a preset, a network, a load of tags and user events, and one everyday
event, which ci/simulation/deployment simulates with each version. Every case must converge, and its
traffic must then return to the idle rate. A figure that breaks a rule, or is much worse than the
release's, with the first seed is reported if it does so with most further seeds.

With the `lan` preset on good links, the rules include these:

* If two groups of five or more lose contact for up to four probe periods, almost no member is
  declared down.
* A healthy majority has a leader, unless the leader stalls within its pause tolerance.
* Stalls repeat no tick of `lead`. They lose few ticks, unless hosts keep being declared down.

The exceptions are TRADE_OFFS, which are deliberate and each have a ceiling, and the LIMITS that the
manual states. `--first N --cases 1` repeats one case, and `--agents 1000` tries a large cluster.
`.ci/run deployments` runs only the first 100 of the 400 cases.
"""

import argparse
import functools
import json
import os
import random
import shutil
import statistics
import subprocess
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).resolve() / "regressions"

FURTHER_SEEDS = range(2, 9)

# What the busiest host of an idle cluster may receive in a probe period. That is about 120 bytes,
# or 500 if every probe needs a relay.
IDLE_BYTES_MAX = 1_000

PROBE_PERIOD_MS = {"fast": 100, "lan": 1_000, "wan": 5_000}
PROBE_RTT_MS = {"fast": 50, "lan": 500, "wan": 3_000}
# The last two of each preset exceed its `probe_rtt`, except with `wan`.
ROUND_TRIPS_MS = {
    "fast": [1, 1, 6, 14, 70, 120],
    "lan": [1, 1, 30, 90, 300, 600, 1_200],
    "wan": [90, 300, 1_200],
}

# The events in which an agent starts.
STARTS = ["join", "restart", "reboot", "late-seed", "cold-start"]
STALLS = ["stalls", "thrashing", "stalls-in-turn"]
FAILURES = ["crash", "power-off", "pause", "partition", *STALLS]
UNSTEADY_LINKS = ["bufferbloat", "blackouts", "blip"]
EVENTS = [*STARTS, "device-reboot", "tag-change", "leave", *FAILURES, *UNSTEADY_LINKS, "nothing"]
# These have the most variants, so they are drawn more often.
EVENTS += ["join", "join", "blip", "stalls", "nothing"]
OUTAGE_PERIODS: dict[str, list[float]] = {
    "blip": [3, 4, 4, 6, 8],
    "stalls": [3, 4.5, 4.5],
    "thrashing": [3, 4.5],
    "stalls-in-turn": [3, 4],
}
# These faults end just within the extra time for late members, or within the pause tolerance. Twice
# as long, they exceed it.
STRETCHABLE = ["pause", "blackouts", "bufferbloat", *STALLS]
JOIN_TIMEOUT_MS = 10_000
# These surround the last call at 9 s, the join timeout, and the lead of a lone host at 12 s.
SEED_DELAYS_MS = [9_300, 13_000, 8_000, 9_900, 11_000, 4_000, 20_000, 30_000]


@dataclass(frozen=True)
class Case:
    """ci/simulation/deployment/src/case.rs explains the fields."""

    event: str
    agents: int
    devices: int
    affected: int
    affects_leader: bool
    joins_through_device: bool
    members_max: int
    preset: str
    round_trip_ms: int
    loss_percent: int
    tag_bytes: int
    peer_tag_bytes: int
    uplink_kbit: int
    downlink_kbit: int
    departed: int
    outage_periods: float
    timer_delay_percent: int
    user_events_per_period: float
    pause_tolerance_periods: int
    firewall: str | None = None
    stretch: int = 1
    seed_delay_ms: int = 0

    @property
    def has_good_links(self) -> bool:
        """Whether the links are good apart from the event."""
        faults = [self.loss_percent, self.uplink_kbit, self.downlink_kbit, self.firewall]
        return self.round_trip_ms < 100 and not self.is_far and not any(faults)

    @property
    def is_good_lan(self) -> bool:
        return self.preset == "lan" and self.has_good_links

    @property
    def has_healthy_majority(self) -> bool:
        is_minority = self.event != "stalls-in-turn" and 2 * self.affected < self.agents
        return self.is_good_lan and is_minority

    @property
    def has_long_turns(self) -> bool:
        return self.event == "stalls-in-turn" and self.stretch > 1

    @property
    def is_far(self) -> bool:
        return self.round_trip_ms > PROBE_RTT_MS[self.preset]


@dataclass(frozen=True)
class Margin:
    """A figure may be the release's times the factor, plus the slack."""

    factor: float
    slack: float

    def is_exceeded(self, release: float, candidate: float) -> bool:
        return candidate > release * self.factor + self.slack


@dataclass(frozen=True)
class TradeOff:
    """Figures that are worse than in the release on purpose, up to a ceiling."""

    figures: list[str]
    applies: Callable[[Case], bool]
    ceiling: Callable[[Case], Margin]
    reason: str


@dataclass(frozen=True)
class Limit:
    """Cases beyond a limit that the manual states. They need not converge in time."""

    applies: Callable[[Case], bool]
    text: str


@dataclass(frozen=True)
class Rule:
    """A ceiling for a figure that holds whatever a release does."""

    figure: str
    applies: Callable[[Case], bool]
    ceiling: float
    text: str


RULES = [
    # That is ten reports among 50 agents.
    Rule(
        "false_downs",
        lambda case: (
            case.is_good_lan
            and case.event == "blip"
            and case.outage_periods <= 4
            and 5 <= case.affected <= case.agents - 5
        ),
        0.2,
        "a short blip between groups must down almost nobody",
    ),
    # A leader steps down at a repeated stall that peers notice. This allows for four stalls, each
    # with its handover delay.
    Rule(
        "seconds_without_leader",
        lambda case: case.has_healthy_majority,
        25,
        "a healthy majority must have a leader",
    ),
    # This allows for each of six candidates to be replaced once, after a stall of four periods.
    Rule(
        "ticks_lost",
        lambda case: case.is_good_lan and case.event in STALLS and not case.has_long_turns,
        25,
        "stalls must not keep losing jobs",
    ),
    # The same for eight periods. With less tolerance, one leader after another is declared down.
    Rule(
        "ticks_lost",
        lambda case: case.is_good_lan and case.has_long_turns and case.pause_tolerance_periods > 0,
        49,
        "long stalls must not keep losing jobs",
    ),
    Rule(
        "ticks_repeated",
        lambda case: (
            case.has_good_links
            and case.event in [*STALLS, "late-seed"]
            and case.seed_delay_ms < JOIN_TIMEOUT_MS
        ),
        0,
        "a stall, or a seed that appears within the join timeout, must not repeat a job",
    ),
    # A longer list of seeds takes several rounds.
    Rule(
        "seconds_with_unready_agents",
        lambda case: case.has_good_links and case.event == "cold-start" and case.agents <= 16,
        1.5,
        "seeds must not wait for each other",
    ),
]

# Empty this list after each release.
TRADE_OFFS: list[TradeOff] = []

# docs/PERFORMANCE.md states these under "Sizing", and examples/firmware/README.md the last.
LIMITS = [
    Limit(
        lambda case: (case.preset, case.uplink_kbit) == ("fast", 64),
        "`fast` needs a faster uplink than 64 kbit/s",
    ),
    Limit(
        lambda case: case.is_far and case.uplink_kbit == 64 and case.tag_bytes >= 10_000,
        "large tags on a link that is both thin and far need `wan`",
    ),
    Limit(
        lambda case: case.event in STARTS and case.affected >= 8 and case.uplink_kbit == 64,
        "a mass start needs a faster uplink than 64 kbit/s",
    ),
    Limit(
        lambda case: (
            case.event in STARTS
            and case.is_far
            and case.downlink_kbit == 128
            and case.affected * case.tag_bytes >= 160_000
        ),
        "a mass start with large tags is slow behind downlinks that are thin and far",
    ),
    # With a faster uplink, such a join must still converge.
    Limit(
        lambda case: (
            case.event in [*STARTS, "device-reboot"]
            and case.joins_through_device
            and case.members_max > 0
            and case.uplink_kbit == 64
        ),
        "a member needs another seed than a full device",
    ),
]


def margins(case: Case) -> dict[str, Margin]:
    """Returns the margins beyond which a figure is much worse."""
    time = Margin(1.5, (PROBE_PERIOD_MS[case.preset] / 4 + 2 * case.round_trip_ms) / 1_000)
    # A percentile of many deliveries varies less than the time of one recovery.
    delay = Margin(1.25, (PROBE_PERIOD_MS[case.preset] / 10 + case.round_trip_ms / 2) / 1_000)
    return {
        "seconds_with_incomplete_views": time,
        "seconds_with_incomplete_tags": time,
        "seconds_with_unready_agents": time,
        "seconds_without_leader": time,
        "seconds_with_two_leaders": time,
        "ticks_lost": Margin(1.5, 3),
        "ticks_repeated": Margin(1.5, 1),
        "false_downs": Margin(2, 0.5),
        "false_downs_within_group": Margin(2, 0.5),
        "user_event_seconds_median": delay,
        "user_event_seconds_p99": delay,
        "user_events_lost_percent": Margin(2, 2),
        "most_bytes_sent": Margin(2, 20_000),
        "most_bytes_received": Margin(2, 20_000),
        "all_bytes": Margin(1.5, 50_000),
    }


def draw(number: int, agents: int | None) -> Case:
    pick = random.Random(number).choice
    # The events take turns, so that a short search has all of them.
    event = EVENTS[number % len(EVENTS)]
    # Stalls in turn last long, and concern only the few candidates.
    sizes = [3, 5, 8] if event == "stalls-in-turn" else [3, 5, 8, 14, 25, 50, 80]
    agents = pick([agents or size for size in sizes])
    devices = pick([2, 20, 60] if event == "device-reboot" else [0, 0, 0, 0, 2, 20, 60])
    group = devices if event == "device-reboot" else agents
    preset = pick(["lan", "lan", "lan", "fast", "wan"])
    # At 128 kbit/s, one full datagram would take longer than the ack timeout of `fast`.
    downlinks = [0, 0, 0, 1_000, 1_000 if preset == "fast" else 128]
    case = Case(
        event=event,
        agents=agents,
        devices=devices,
        affected=pick([1, 1, max(1, group // 3)]),
        affects_leader=pick([False, True]),
        joins_through_device=pick([False, devices > 0]),
        members_max=pick([0, 0, (agents + devices) * 4 // 5]) if devices else 0,
        preset=preset,
        round_trip_ms=pick(ROUND_TRIPS_MS[preset]),
        loss_percent=pick([0, 0, 2, 10]),
        tag_bytes=pick([0, 700, 2_000, 10_000]),
        peer_tag_bytes=0,
        uplink_kbit=pick([0, 0, 1_000, 64]),
        # A simulated downlink would stop together with its host.
        downlink_kbit=0 if event in ("pause", *STALLS) else pick(downlinks),
        departed=pick([0, 0, 2]),
        outage_periods=pick(OUTAGE_PERIODS.get(event, [0])),
        timer_delay_percent=pick([0, 0, 2, 5]),
        user_events_per_period=pick([0, 0, 0, 0.25]),
        pause_tolerance_periods=pick([0, 5] if event in STALLS else [0, 0, 0, 5]),
    )
    if event in ("cold-start", "stalls-in-turn"):
        case = replace(case, devices=0, joins_through_device=False, members_max=0, departed=0)

    # Independent draws would seldom give the conditions that the rules and these faults need.
    unlimited = replace(case, uplink_kbit=0, downlink_kbit=0)
    good_lan = replace(unlimited, preset="lan", round_trip_ms=pick([1, 30, 90]), loss_percent=0)
    firewall = pick(["blocked-pair", "seeds-only"]) if agents > 5 else "blocked-pair"
    blocked = replace(unlimited, firewall=firewall, affected=min(case.affected, 3))
    # Among full devices, a blocked pair finds each other with only half of all seeds.
    blocked = replace(blocked, joins_through_device=False, members_max=0)
    busy = replace(good_lan, user_events_per_period=200 // agents, loss_percent=pick([10, 25, 25]))
    fetching = replace(good_lan, affected=1, downlink_kbit=128, peer_tag_bytes=1_000)
    good_wan = replace(good_lan, preset="wan")
    variants = {
        "blip": [replace(it, affected=agents // 2) for it in (case, good_lan, good_lan)],
        "stalls": [replace(good_lan, affects_leader=True)],
        "thrashing": [replace(good_lan, affects_leader=True)] * 2,
        "stalls-in-turn": [good_lan] * 2,
        "late-seed": [good_lan, good_wan],
        "cold-start": [good_lan, good_wan, good_wan],
        "join": [case, blocked, fetching],
        "nothing": [blocked, blocked, busy, busy],
    }
    case = pick([case, *variants.get(event, [])])

    if event == "late-seed":
        turn = number // len(EVENTS)
        return replace(case, seed_delay_ms=SEED_DELAYS_MS[turn % len(SEED_DELAYS_MS)])
    return replace(case, stretch=pick([1, 1, 2]) if event in STRETCHABLE else 1)


def output(*command: str | Path) -> str:
    return subprocess.run(
        command, cwd=ROOT, check=True, stdout=subprocess.PIPE, text=True
    ).stdout.strip()


def build(version: str) -> None:
    """Compiles `deployment/` against a release, or against the working tree for `current`."""
    sources = ROOT if version == "current" else ROOT / output("ci/compat/released", version)
    template = (ROOT / "ci/simulation/deployment/Cargo.toml").read_text()
    manifest = TARGET / version / "Cargo.toml"
    manifest.parent.mkdir(parents=True, exist_ok=True)
    manifest.write_text(
        template.replace("VERSION", version)
        .replace("CURRENT", str(ROOT))
        .replace("MEASURED", str(sources))
    )
    shutil.copy(ROOT / "Cargo.lock", manifest.parent)
    output("cargo", "build", "--quiet", "--manifest-path", manifest, "--target-dir", TARGET)


@functools.cache
def measure(version: str, case: Case, seed: int) -> dict[str, Any]:
    argument = json.dumps({**asdict(case), "random_seed": seed})
    figures: dict[str, Any] = json.loads(
        output(TARGET / "debug" / f"deployment-{version}", argument)
    )
    return figures


def broken_rules(case: Case, version: str) -> list[tuple[str, str | None]]:
    """Returns each absolute rule that a case breaks, with the limit that excuses it."""
    figures = measure(version, case, 1)
    broken = []
    if figures["unconverged"]:
        broken.append(f"does not converge ({', '.join(figures['unconverged'])})")
    if figures["idle_bytes_received"] > IDLE_BYTES_MAX:
        broken.append(f"an idle host receives {figures['idle_bytes_received']:,} B per period")
    for rule in RULES:
        if rule.applies(case) and figures[rule.figure] > rule.ceiling:
            median = statistics.median(
                measure(version, case, it)[rule.figure] for it in FURTHER_SEEDS
            )
            if median > rule.ceiling:
                broken.append(f"{rule.text} ({rule.figure}: {median:.2f}, at most {rule.ceiling})")

    excuse = next((f"limit: {it.text}" for it in LIMITS if it.applies(case)), None)
    return [(text, excuse) for text in broken]


def worse_figures(case: Case, release: str, candidate: str) -> list[tuple[str, str | None]]:
    """Returns each figure that is much worse in `candidate`, with the trade-off that excuses it."""

    def values(version: str, figure: str) -> list[float]:
        return [measure(version, case, seed)[figure] for seed in FURTHER_SEEDS]

    def is_worse(figure: str, margin: Margin) -> bool:
        if not margin.is_exceeded(*(measure(it, case, 1)[figure] for it in (release, candidate))):
            return False
        # Equal seeds do not give two versions equal luck, so the medians must differ too.
        old, new = values(release, figure), values(candidate, figure)
        is_mostly_worse = 2 * sum(map(margin.is_exceeded, old, new)) > len(FURTHER_SEEDS)
        return is_mostly_worse and margin.is_exceeded(*map(statistics.median, (old, new)))

    def summary(version: str, figure: str) -> str:
        rounded = [round(value, 2) for value in values(version, figure)]
        return f"{statistics.median(rounded):,} (worst {max(rounded):,}) in {version}"

    def excuse(figure: str) -> str | None:
        for it in TRADE_OFFS:
            is_listed = figure in it.figures and it.applies(case)
            if is_listed and not is_worse(figure, it.ceiling(case)):
                return f"trade-off: {it.reason}"
        return None

    return [
        (f"{figure}: {summary(release, figure)}, {summary(candidate, figure)}", excuse(figure))
        for figure, margin in margins(case).items()
        if is_worse(figure, margin)
    ]


def has_failed(number: int, options: argparse.Namespace) -> bool:
    """Prints the findings of one case, and returns whether any of them has no excuse."""
    case = draw(number, options.agents)
    findings = broken_rules(case, options.candidate)
    findings += worse_figures(case, options.release, options.candidate)
    if findings:
        lines = [f"  {text}: {excuse or 'FAILED'}" for text, excuse in findings]
        print("\n".join([f"{number}: {case}", *lines]), flush=True)
    return any(excuse is None for _, excuse in findings)


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument(
        "release", nargs="?", help="the commit to compare with (default: the last release)"
    )
    parser.add_argument(
        "--candidate", default="current", help="a commit to check instead of the working tree"
    )
    parser.add_argument(
        "--cases", type=int, default=400, help="how many cases to run (default: 400)"
    )
    parser.add_argument("--first", type=int, default=0, help="the number of the first case")
    parser.add_argument(
        "--agents", type=int, help="the number of agents in every case (default: 3 to 80)"
    )
    parser.add_argument(
        "--jobs",
        type=int,
        default=os.cpu_count() or 1,
        help="cases at a time (default: one per core)",
    )
    options = parser.parse_args()
    if min(options.cases, options.jobs) < 1 or options.agents is not None and options.agents < 2:
        parser.error("a search needs at least one case, one job and two agents")
    options.release = options.release or output("ci/compat/released")

    for version in [options.release, options.candidate]:
        build(version)
    numbers = range(options.first, options.first + options.cases)
    with ThreadPoolExecutor(options.jobs) as pool:
        failures = sum(pool.map(lambda number: has_failed(number, options), numbers))
    print(f"{failures} of {options.cases} cases have failed beside {options.release}")
    return int(failures > 0)


if __name__ == "__main__":
    sys.exit(main())
