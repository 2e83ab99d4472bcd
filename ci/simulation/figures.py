#!/usr/bin/env -S python3 -B
"""Checks that the manual's tables of simulated figures show what the simulator measures today.

    ci/simulation/figures.py            checks all tables
    ci/simulation/figures.py --quick    checks only the cells that take a few seconds
    ci/simulation/figures.py --renew    rewrites the tables; then correct the text around them
    ci/simulation/figures.py NAME...    only these tables, and prints the commands that it runs

FOCA_SIM selects a prebuilt simulator, which needs the feature `peers` unless `--quick` is given.
"""

import argparse
import functools
import itertools
import json
import math
import os
import re
import shlex
import subprocess
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
PERFORMANCE = "docs/PERFORMANCE.md"
OPERATING = "docs/OPERATING.md"
# `--quick` leaves out the commands that simulate more members, summed over their runs.
QUICK_MEMBERS_MAX = 1_300
# It also leaves out these tables, which other programs than the simulator print.
NEED_A_BUILD = {"seed-restart", "devices", "broadcasts", "tags"}

FIRST_DOWN = "first Down after a crash, s"
INFORMED = "all informed of a crash, s"
LISTED = "all listed after the last fault, s"
DECLARATIONS = "false Down: declarations"
BYTES = "bytes per node and second"

# Stands for a figure that was not simulated.
SKIPPED = math.nan
# A cell that contains this keeps its text, because it was skipped or is not simulated.
KEEP = "\0"

Rows = Iterator[list[str]]


@dataclass(frozen=True)
class Table:
    name: str
    page: str
    # The start of the table's first line, which must be unique in its page.
    header: str
    rows: Callable[[], Rows]


TABLES: list[Table] = []
options = argparse.Namespace()


def table(page: str, header: str) -> Callable[[Callable[[], Rows]], None]:
    def register(rows: Callable[[], Rows]) -> None:
        TABLES.append(Table(rows.__name__.replace("_", "-"), page, header, rows))

    return register


@functools.cache
def output(*command: str) -> str:
    if options.names:
        print("$", shlex.join(command), file=sys.stderr)
    result = subprocess.run(command, cwd=ROOT, capture_output=True, text=True)
    if result.returncode != 0:
        sys.exit(f"{shlex.join(command)} failed:\n{result.stdout}{result.stderr}")
    return result.stdout


def simulator(*arguments: str) -> Any:
    build = "cargo run --quiet --locked --release --package foca-sim --features peers --"
    program = [os.environ["FOCA_SIM"]] if "FOCA_SIM" in os.environ else build.split()
    return json.loads(output(*program, *arguments, "--json"))


@dataclass(frozen=True)
class Runs:
    """Runs of a built-in scenario. `level` is a value of `--level`, or `peer` for foca 2.0.0."""

    scenario: str
    nodes: int
    seeds: int
    changes: tuple[str, ...] = ()
    level: str = "foca"
    is_slow: bool = False

    def is_skipped(self) -> bool:
        is_large = self.nodes * self.seeds > QUICK_MEMBERS_MAX
        return options.quick and (self.is_slow or is_large or self.level == "peer")

    def arguments(self) -> list[str]:
        level = "--peer" if self.level == "peer" else f"--level={self.level}"
        changes = [f"--set={change}" for change in self.changes]
        return [self.scenario, f"--seeds={self.seeds}", level, *changes]

    def figure(self, name: str, statistic: str = "mean") -> float:
        if self.is_skipped():
            return SKIPPED
        # Unlike `run`, `sweep` can simulate foca 2.0.0.
        [column] = simulator("sweep", *self.arguments(), f"--vary=nodes={self.nodes}")
        [value] = [it[statistic] for it in column["figures"] if it["name"] == name]
        return math.inf if value is None else value

    def runs_with_a_down(self) -> float:
        if self.is_skipped():
            return SKIPPED
        runs = simulator("run", *self.arguments(), f"--nodes={self.nodes}")["runs"]
        kinds = ["downs_false", "downs_of_paused", "downs_of_unreachable"]
        return sum(any(run["tallies"][kind] for kind in kinds) for run in runs)


def both(scenario: str, nodes: int, seeds: int, *changes: str, is_slow: bool = False) -> list[Runs]:
    return [Runs(scenario, nodes, seeds, changes, level, is_slow) for level in ("foca", "peer")]


def number(value: float) -> str:
    """Rounds to two significant digits."""
    if math.isnan(value):
        return KEEP
    if math.isinf(value):
        return "never"
    if value == 0:
        return "0"
    rounded = float(f"{value:.2g}")
    return f"{rounded:,.{max(0, 1 - math.floor(math.log10(rounded)))}f}"


def versus(ours: float, theirs: float) -> list[str]:
    """Returns both cells. Ours is bold if it is higher, which is worse in every table."""
    is_worse = ours > theirs and number(ours) != number(theirs)
    return [f"**{number(ours)}**" if is_worse else number(ours), number(theirs)]


def compare(pair: list[Runs], name: str, statistic: str = "mean") -> list[str]:
    return versus(*(runs.figure(name, statistic) for runs in pair))


def median_and_worst(runs: Runs, name: str) -> str:
    return f"{number(runs.figure(name, 'median'))} ({number(runs.figure(name, 'max'))})"


def goal(experiment: str, runs: int, figure: str) -> list[str]:
    """Compares a figure that only `foca-sim goals` reports."""
    if options.quick:
        return [KEEP, KEEP]
    rows = simulator("goals", f"--only={experiment}", f"--runs={runs}", "--with-peer")
    [row] = [it for it in rows if (it["experiment"], it["figure"]) == (experiment, figure)]
    return versus(*(math.inf if row[key] is None else row[key] for key in ("ours", "foca_2")))


def printed_rows(command: str) -> list[list[str]]:
    rows = re.findall(r"(?m)\| (.*) \|$", output(*command.split()))
    return [row.split(" | ") for row in rows]


def printed_by_test(target: str, name: str) -> list[list[str]]:
    """Returns the rows that an ignored test prints."""
    command = (
        "cargo test --quiet --locked --config=profile.dev.package.foca-runtime.opt-level=1 "
        f"--package foca-sim --package foca-sim-network --test {target} "
        f"-- --ignored --nocapture --exact {name}"
    )
    return printed_rows(command)


@table(PERFORMANCE, "| members | idle payload")
def idle_core() -> Rows:
    for nodes in (10, 128, 1_000):
        yield [f"{nodes:,}", *compare(both("quiet", nodes, 1, is_slow=nodes > 128), BYTES)]


@table(PERFORMANCE, "| simulated with `fast`")
def fast() -> Rows:
    for label, round_trip in [("a LAN", None), ("80 ms", 80), ("300 ms", 300)]:
        changes = ("preset=fast",)
        if round_trip:
            changes += tuple(
                f"network.link.latency_{it}={round_trip // 2}ms" for it in ("max", "min")
            )
        crash = Runs("killed-process", 50, 10, changes, is_slow=bool(round_trip))
        idle = Runs("quiet", 50, 1, (*changes, "duration=30s"))
        yield [label, number(crash.figure(INFORMED, "median")), number(idle.figure(BYTES))]


def silent_agents(silent: int, nodes: int, seeds: int) -> Runs:
    changes = ("duration=400s", f"faults.crash.members.count={silent}")
    return Runs("crash", nodes, seeds, changes, "agent")


@table(PERFORMANCE, "| silent hosts | ours, simulated")
def mass_failures() -> Rows:
    for silent, nodes in [(2, 3), (3, 5), (4, 5), (8, 10), (15, 20), (18, 20)]:
        runs = silent_agents(silent, nodes, 40)
        yield [f"{silent} of {nodes}", median_and_worst(runs, LISTED), KEEP]


@table(PERFORMANCE, "| time away |")
def seed_restart() -> Rows:
    yield from printed_by_test("sim", "rollouts::seed_restart::measure_times")


@table(PERFORMANCE, "| | 50 devices |")
def devices() -> Rows:
    for _, *times in printed_by_test("sim", "rollouts::devices::measure_times"):
        yield [KEEP, *times]


@table(PERFORMANCE, "| members | convergence")
def bootstrap() -> Rows:
    for nodes in (100, 1_000):
        row = [f"{nodes:,}"]
        for figure in [
            "convergence, longest, s",
            "kB sent, 8-byte identity, mean",
            "kB sent, 8-byte identity, busiest",
        ]:
            row += goal(f"bootstrap-{nodes}-loss-2", 3, figure)
        yield row


@table(PERFORMANCE, "| members | loss | miss a member")
def broadcasts() -> Rows:
    rows = printed_by_test("interop", "broadcasts::measure")
    for ours, theirs in zip(rows[::2], rows[1::2], strict=True):
        row = ours[:2]
        for pair in zip(ours[3:], theirs[3:], strict=True):
            row += versus(*(float(cell.removesuffix(" %")) for cell in pair))
        yield row


@table(PERFORMANCE, "| members | tags each")
def tags() -> Rows:
    _, *rows = printed_rows("cargo run --quiet --locked --release --package benches -- --only tags")
    for _, ours in itertools.groupby(rows, key=lambda row: row[0]):
        yield from ours
        # Chitchat's row does not depend on our code, and is slow to measure.
        yield [KEEP] * len(rows[0])


@table(PERFORMANCE, "| members | first Down")
def silent_hosts() -> Rows:
    for nodes, seeds in [(3, 100), (10, 100), (32, 100), (128, 100), (1_000, 10)]:
        pair = both("crash", nodes, seeds)
        yield [
            f"{nodes:,}",
            *compare(pair, FIRST_DOWN, "median"),
            *compare(pair, INFORMED, "median"),
            *compare(pair, INFORMED, "max"),
        ]


@table(PERFORMANCE, "| fault | false declarations")
def false_alarms() -> Rows:
    one_slow = ("faults.slow.members.count=1", "faults.slow.per_datagram=150ms")
    for label, pair in [
        ("10 % packet loss", both("loss-10", 128, 3)),
        ("25 % packet loss", both("loss-25", 128, 3, is_slow=True)),
        ("the same, 3 members", both("loss-25", 3, 20)),
        ("32 members blocked for 2 s at a time", both("blocked", 128, 3, is_slow=True)),
        ("the same, 1 of 3 members", both("blocked", 3, 20, "faults.block.members.count=1")),
        ("8 members need 100 ms per datagram", both("slow-100ms", 128, 3)),
        ("1 of 100 needs 150 ms", both("slow-100ms", 100, 3, *one_slow)),
        ("16 members get 5 % of a CPU", both("starved", 128, 3)),
    ]:
        names = (DECLARATIONS, "identity changes", BYTES)
        yield [label, *(cell for name in names for cell in compare(pair, name))]


@table(PERFORMANCE, "| severe fault |")
def severe_faults() -> Rows:
    for label, scenario, changes in [
        ("32 members blocked", "blocked-crashes", ()),
        ("one third cannot reach another", "cut-crashes", ()),
        ("26 members lose 80 % of inbound packets", "lossy-crashes", ()),
        ("16 members need 300 ms per datagram", "slow-crashes", ("duration=180s",)),
    ]:
        pair = both(scenario, 128, 5, *changes, is_slow=True)
        yield [
            label,
            *compare(pair, FIRST_DOWN, "median"),
            *compare(pair, DECLARATIONS),
            *compare(pair, "false Down: declarations by healthy members"),
        ]


@table(PERFORMANCE, "| seconds until views converge")
def convergence() -> Rows:
    for label, pair in [
        (
            "after a partition of 30 s",
            both("partition", 128, 10, "faults.partition.for=30s", is_slow=True),
        ),
        ("after a partition of 120 s", both("partition", 128, 10, is_slow=True)),
        ("after one member was isolated for 180 s", both("isolated-one", 128, 10, is_slow=True)),
        ("after each of five members was isolated", both("total-isolation", 5, 20)),
        ("after a join, 10 members", both("newcomer", 10, 20)),
        ("after a join, 128 members", both("newcomer", 128, 20)),
        ("after a join, 1,000 members", both("newcomer", 1_000, 3)),
    ]:
        yield [label, *compare(pair, LISTED, "median"), *compare(pair, LISTED, "max")]
    label = "until a newcomer lists all of 128, at 5 % loss"
    yield [label, *goal("joiner-128-loss-5", 20, "newcomer knows all, median, s"), "", ""]


@table(PERFORMANCE, "| Down events per run")
def restarts() -> Rows:
    for label, scenario in [("leave", "rolling-restart"), ("crash", "rolling-crash-restart")]:
        pair = both(scenario, 128, 3, is_slow=True)
        yield [
            f"members {label}, and restart",
            *compare(pair, "false Down: events"),
            *compare(pair, "Down of old generations: events"),
        ]


@table(PERFORMANCE, "| 32 members are blocked for |")
def pauses() -> Rows:
    changes = [(f"faults.block.for={seconds}s",) for seconds in (1, 2, 4, 8, 16, 32)]
    columns = [Runs("blocked", 128, 3, change, is_slow=True) for change in changes]
    for label, name in [
        ("false declarations", DECLARATIONS),
        ("any false Down in effect, s", "any false Down in effect, s"),
        ("bytes/s per member", BYTES),
    ]:
        yield [label, *(number(runs.figure(name)) for runs in columns)]


@table(OPERATING, "| preset | for |")
def presets() -> Rows:
    for preset in ("lan", "fast", "wan", "local"):
        change = (f"preset={preset}",)
        times = [Runs(scenario, 50, 100, change) for scenario in ("killed-process", "crash")]
        cells = [f"{number(runs.figure(INFORMED, 'median'))} s" for runs in times]
        idle = Runs("quiet", 50, 1, change, "agent", is_slow=preset == "fast")
        yield [KEEP, KEEP, *cells, f"{number(idle.figure(BYTES))} B/s", KEEP, KEEP]


@table(OPERATING, "| silent hosts | median |")
def lost_racks() -> Rows:
    for silent, nodes in [(1, 2), (12, 50), (25, 50)]:
        runs = silent_agents(silent, nodes, 40)
        yield [KEEP, *(f"{number(runs.figure(LISTED, it))} s" for it in ("median", "max"))]


@table(OPERATING, "| median (99th percentile) |")
def packet_loss() -> Rows:
    for preset, period in [("lan", 1), ("wan", 5)]:
        row = [f"`{preset}`"]
        for loss in (10, 30, 40):
            changes = (f"preset={preset}", f"network.link.loss_percent={loss}", "duration=900s")
            # Members take 90 probe periods to adapt to heavy loss.
            changes += (f"warm_up={90 * period}s",) if loss > 15 else ()
            runs = Runs("crash", 50, 100, changes)
            median, p99 = (number(runs.figure(INFORMED, it)) for it in ("median", "p99"))
            row.append(f"{median} s ({p99})")
        yield row


@table(OPERATING, "| among 20 agents |")
def outages() -> Rows:
    for kind, count in [("pause", 1), ("partition", 3), ("partition", 10)]:
        row = [KEEP]
        for length in ("5500ms", "6s", "7s", "8s"):
            fault = f"faults=[{{ kind = '{kind}', for = '{length}', members.count = {count} }}]"
            runs = Runs("quiet", 20, 100, ("warm_up=10s", "duration=15s", fault), "agent")
            downs = runs.runs_with_a_down()
            row.append(KEEP if math.isnan(downs) else f"{downs} %" if downs else "0")
        yield row


def merge(row: list[str], line: str) -> str:
    """Formats a row, and takes the cells to keep from the page's line."""
    stated = [cell.strip() for cell in line.split("|")[1:-1]]
    stated += [""] * (len(row) - len(stated))
    # Without the peer's figure, it is unknown whether ours is bold.
    cells = [
        old if KEEP in new or (options.quick and old == f"**{new}**") else new
        for new, old in zip(row, stated, strict=False)
    ]
    return "|" + "".join(f" {cell} |" if cell else " |" for cell in cells)


def check(table: Table) -> bool:
    """Returns whether the table is current, or renews it."""
    rows = list(table.rows())
    path = ROOT / table.page
    lines = path.read_text().split("\n")
    headers = [index for index, line in enumerate(lines) if line.startswith(table.header)]
    if len(headers) != 1 or not rows:
        sys.exit(f"{table.name}: expected rows, and one line in {table.page} like {table.header}")

    start = headers[0] + 2
    end = lines.index("", start)
    stated = lines[start:end]
    measured = [
        merge(row, line) for row, line in zip(rows, stated + [""] * len(rows), strict=False)
    ]
    if measured == stated:
        return True

    print(
        f"{table.page}:{start - 1}: the table {table.name} {'was' if options.renew else 'is'} stale"
    )
    print(*(f"  - {line}" for line in stated if line not in measured), sep="\n")
    print(*(f"  + {line}" for line in measured if line not in stated), sep="\n", flush=True)
    if options.renew:
        path.write_text("\n".join(lines[:start] + measured + lines[end:]))
    return options.renew


def main() -> int:
    names = [table.name for table in TABLES]
    parser = argparse.ArgumentParser(
        description=__doc__,
        epilog=f"tables: {' '.join(names)}",
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--quick", action="store_true")
    mode.add_argument("--renew", action="store_true")
    parser.add_argument("names", nargs="*", metavar="NAME")
    parser.parse_args(namespace=options)
    if unknown := set(options.names) - set(names):
        parser.error(f"no table is named {', '.join(sorted(unknown))}")

    selected = [it for it in TABLES if it.name in (options.names or names)]
    if options.quick:
        selected = [it for it in selected if it.name not in NEED_A_BUILD]
    if all([check(table) for table in selected]):
        return 0
    print("Run `ci/simulation/figures.py --renew NAME...`, and correct the text around each table.")
    return 1


if __name__ == "__main__":
    sys.exit(main())
