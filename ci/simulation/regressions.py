#!/usr/bin/env python3
"""Searches for deployments in which the current code does much worse than a release.

Each case draws a cluster, a preset, a network, a size of tags and one everyday event, which
ci/simulation/deployment simulates with each version. A figure that is much worse with the first
seed is reported if it is so with most further seeds.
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
from dataclasses import asdict, dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).resolve() / "regressions"

# Compared in addition to the last release. In d79a4ebe all members ask a newcomer for its tags, so
# a comparison with that would not show the return of this fault.
OLDER_BASELINE = "982e5914"

# A figure is much worse if it exceeds the release's times the factor, plus the slack.
MARGINS = {
    "seconds_with_incomplete_views": (2, 3),
    "seconds_with_incomplete_tags": (2, 3),
    "seconds_without_one_leader": (2, 3),
    "false_downs": (2, 0.5),
    "most_bytes_sent": (2, 20_000),
    "most_bytes_received": (2, 20_000),
    "all_bytes": (1.5, 50_000),
}
FURTHER_SEEDS = range(2, 9)

# The events in which an agent starts.
STARTS = ["join", "restart", "reboot"]


@dataclass(frozen=True)
class Case:
    """ci/simulation/deployment/src/case.rs explains the fields."""

    event: str
    agents: int
    devices: int
    affected: int
    affects_leader: bool
    joins_through_device: bool
    preset: str
    round_trip_ms: int
    loss_percent: int
    tag_bytes: int
    uplink_kbit: int


@dataclass(frozen=True)
class TradeOff:
    """Figures that are worse than in a release on purpose."""

    release: str
    figures: list[str]
    applies: Callable[[Case], bool]
    reason: str


TRADE_OFFS = [
    # Such agents do not greet, because the member might be a newcomer that they would flood. So
    # they wait 15 s for a device's tags, as in 982e5914.
    TradeOff(
        "d79a4ebe",
        ["seconds_with_incomplete_views"],
        lambda case: case.devices > 0 and case.agents > max(8, case.devices),
        "agents that outnumber the devices report them late",
    ),
    # 982e5914 assumed after a second that they have no tags, and could lead beside the leader.
    TradeOff(
        "982e5914",
        ["seconds_with_incomplete_views"],
        lambda case: case.devices > 0 and case.event in STARTS and case.preset == "wan",
        "a newcomer greets the devices before it reports them",
    ),
    # They are repeated after 50 ms, because this preset is for the links of a data centre.
    TradeOff(
        "982e5914",
        ["false_downs", "most_bytes_sent", "all_bytes"],
        lambda case: (
            case.devices > 0
            and case.event in STARTS
            and (case.preset, case.uplink_kbit) == ("fast", 64)
        ),
        "with `fast`, greetings among devices fill an uplink of 64 kbit/s",
    ),
]


def draw(number: int, agents: int | None) -> Case:
    pick = random.Random(number).choice
    event = pick(
        [
            "join",
            "join",
            "restart",
            "reboot",
            "device-reboot",
            "tag-change",
            "crash",
            "pause",
            "partition",
        ]
    )
    agents = pick([agents or size for size in (3, 5, 8, 14, 25, 50, 80)])
    devices = pick([2, 20, 60] if event == "device-reboot" else [0, 0, 0, 0, 2, 20, 60])
    group = devices if event == "device-reboot" else agents
    preset = pick(["lan", "lan", "lan", "fast", "wan"])
    return Case(
        event=event,
        agents=agents,
        devices=devices,
        affected=pick([1, 1, max(1, group // 3)]),
        affects_leader=pick([False, True]),
        joins_through_device=pick([False, devices > 0]),
        preset=preset,
        round_trip_ms=pick({"fast": [1, 6, 14], "lan": [1, 30, 90, 200], "wan": [90, 300]}[preset]),
        loss_percent=pick([0, 0, 2, 10]),
        tag_bytes=pick([0, 700, 2_000, 10_000]),
        uplink_kbit=pick([0, 0, 1_000, 64]),
    )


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
def measure(version: str, case: Case, seed: int) -> dict[str, float]:
    argument = json.dumps({**asdict(case), "random_seed": seed})
    figures: dict[str, float] = json.loads(
        output(TARGET / "debug" / f"deployment-{version}", argument)
    )
    return figures


def worse_figures(case: Case, release: str, candidate: str) -> dict[str, str]:
    """Returns the figures that are much worse in `candidate`, with both versions' values."""

    def is_worse(figure: str, seed: int) -> bool:
        factor, slack = MARGINS[figure]
        return (
            measure(candidate, case, seed)[figure]
            > measure(release, case, seed)[figure] * factor + slack
        )

    def summary(version: str, figure: str) -> str:
        values = [round(measure(version, case, seed)[figure], 2) for seed in FURTHER_SEEDS]
        return f"{statistics.median(values):,} (worst {max(values):,}) in {version}"

    return {
        figure: f"{summary(release, figure)}, {summary(candidate, figure)}"
        for figure in MARGINS
        if is_worse(figure, 1)
        and 2 * sum(is_worse(figure, seed) for seed in FURTHER_SEEDS) > len(FURTHER_SEEDS)
    }


def has_regressed(number: int, options: argparse.Namespace) -> bool:
    """Prints what is much worse in one case, and returns whether that exceeds the trade-offs."""
    case = draw(number, options.agents)
    lines, is_regression = [], False
    for release in options.releases:
        for figure, values in worse_figures(case, release, options.candidate).items():
            reasons = [
                it.reason
                for it in TRADE_OFFS
                if it.release == release and figure in it.figures and it.applies(case)
            ]
            lines.append(f"  {figure}: {values}: {reasons[0] if reasons else 'REGRESSION'}")
            is_regression |= not reasons
    if lines:
        print("\n".join([f"{number}: {case}", *lines]), flush=True)
    return is_regression


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "releases",
        nargs="*",
        help=f"commits to compare with (default: the last, and {OLDER_BASELINE})",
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
    options = parser.parse_args()
    if options.cases < 1 or options.agents is not None and options.agents < 2:
        parser.error("a search needs at least one case and two agents")
    options.releases = options.releases or [
        output("ci/compat/released").split()[-1],
        OLDER_BASELINE,
    ]

    for version in [*options.releases, options.candidate]:
        build(version)
    numbers = range(options.first, options.first + options.cases)
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        regressions = sum(pool.map(lambda number: has_regressed(number, options), numbers))
    releases = " or ".join(options.releases)
    print(f"{regressions} of {options.cases} cases have regressed since {releases}")
    return int(regressions > 0)


if __name__ == "__main__":
    sys.exit(main())
