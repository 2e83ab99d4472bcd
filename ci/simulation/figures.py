#!/usr/bin/env -S python3 -B
"""Checks that the manual's simulated figures are what the simulator measures today.

    ci/simulation/figures.py            checks all tables, sentences and plots
    ci/simulation/figures.py --quick    checks only the figures that take a few seconds
    ci/simulation/figures.py --renew    rewrites the figures; then correct the text around them
    ci/simulation/figures.py NAME...    only these, and prints the commands that it runs

FOCA_SIM selects a prebuilt simulator, which needs the feature `peers` unless `--quick` is given.
The firmware's figures need QEMU and the target `thumbv7m-none-eabi`.
"""

import argparse
import difflib
import itertools
import math
import os
import re
import shutil
import statistics
import sys

from measure import (
    Runs,
    experiment,
    options,
    printed_by_report,
    printed_by_test,
    printed_rows,
    run,
    simulator,
)
from pages import FIGURES, KEEP, ROOT, Figures, NotFound, Rows, plot, sentence, table

PERFORMANCE = "docs/PERFORMANCE.md"
OPERATING = "docs/OPERATING.md"
PAPERS = "foca-sim/papers/RESULTS.md"
SHARED_MAP = "examples/shared-map/README.md"

FIRST_DOWN = "first Down after a crash, s"
INFORMED = "all informed of a crash, s"
LISTED = "all listed after the last fault, s"
DECLARATIONS = "false Down: declarations"
BYTES = "bytes per node and second"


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


def goal(name: str, runs: int, figure: str) -> list[str]:
    """Compares a figure that only `foca-sim goals` reports."""
    if options.quick:
        return [KEEP, KEEP]
    rows = simulator("goals", f"--only={name}", f"--runs={runs}", "--with-peer")
    [row] = [it for it in rows if (it["experiment"], it["figure"]) == (name, figure)]
    return versus(*(math.inf if row[key] is None else row[key] for key in ("ours", "foca_2")))


@table(PERFORMANCE, "| members | idle payload")
def idle_core() -> Rows:
    for nodes in (10, 128, 1_000):
        yield [f"{nodes:,}", *compare(both("quiet", nodes, 1, is_slow=nodes > 128), BYTES)]


@table(PERFORMANCE, "| preset | 20 members |", is_slow=True)
def uplinks() -> Rows:
    for preset, *rates in printed_by_test("--lib", "scenario::recovery_tests::measure_uplinks"):
        yield [preset, *(f"{int(rate):,}" for rate in rates)]


@sentence(PERFORMANCE, "start together: all have all tags, s | {} | {} |", is_slow=True)
def cold_start() -> Rows:
    command = "cargo run --quiet --locked --release --package benches --bin stack-node cold-start"
    times = [float(run(*command.split(), "1000", str(seed)).stdout) for seed in range(1, 6)]
    yield [number(statistics.median(times)), number(max(times))]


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


@table(PERFORMANCE, "| time away |", is_slow=True)
def seed_restart() -> Rows:
    yield from printed_by_test("--test=sim", "rollouts::seed_restart::measure_times")


@table(PERFORMANCE, "| | 50 devices |", is_slow=True)
def devices() -> Rows:
    for _, *times in printed_by_test("--test=sim", "rollouts::devices::measure_times"):
        yield [KEEP, *times]


@table(PERFORMANCE, "| bytes of heap per member |", is_slow=True)
def memory() -> Rows:
    yield from printed_by_report("memory")


@table("benches/README.md", "| allocations per run |", is_slow=True)
def allocations() -> Rows:
    yield from printed_by_report("allocations")


@table(PERFORMANCE, "| | flash |", is_slow=True)
def firmware() -> Rows:
    # Flash and stack depend on the compiler's version.
    for _, _, small, _, large, _ in printed_rows("examples/firmware/sizes")[1:5]:
        yield [KEEP, KEEP, small, KEEP, large, KEEP]


@table("foca-meta/README.md", "| the member receives |", is_slow=True)
def metadata_heap() -> Rows:
    for _, heap in printed_rows("examples/firmware/sizes")[6:]:
        yield [KEEP, f"{int(heap) / 1_000:.0f} kB"]


@table(PERFORMANCE, "| bytes of heap (with", is_slow=True)
def firmware_outage() -> Rows:
    # A fixed key, because the peaks vary a little with it.
    key = bytes(range(32)).hex()
    for secret in ("--unset=FOCA_SECRET", f"FOCA_SECRET={key}"):
        report = run("env", secret, "examples/firmware/check-heap").stdout
        peaks = re.findall(r"local: peak (\d+) B, with fragmentation (\d+) B", report)
        yield [KEEP, *(f"{peak} ({fragmented})" for peak, fragmented in peaks)]


@table(PERFORMANCE, "| members | convergence", is_slow=True)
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


@table(PERFORMANCE, "| members | loss | miss a member", is_slow=True)
def broadcasts() -> Rows:
    rows = printed_by_test("--test=interop", "broadcasts::measure")
    for ours, theirs in zip(rows[::2], rows[1::2], strict=True):
        row = ours[:2]
        for pair in zip(ours[3:], theirs[3:], strict=True):
            row += versus(*(float(cell.removesuffix(" %")) for cell in pair))
        yield row


@table(PERFORMANCE, "| members | tags each", is_slow=True)
def tags() -> Rows:
    rows = printed_by_report("tags")
    for _, ours in itertools.groupby(rows, key=lambda row: row[0]):
        yield from ours
        # Chitchat's row does not depend on our code, and varies from run to run.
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
        ("32 members blocked for 2.05 s at a time", both("blocked", 128, 3, is_slow=True)),
        ("the same, 1 of 3 members", both("blocked", 3, 20, "faults.block.members.count=1")),
        ("8 members need 100 ms per datagram", both("slow-100ms", 128, 3)),
        ("1 of 100 needs 150 ms", both("slow-100ms", 100, 3, *one_slow)),
        ("16 members get 5 % of a CPU", both("starved", 128, 3)),
    ]:
        names = (DECLARATIONS, "identity changes", BYTES)
        yield [label, *(cell for name in names for cell in compare(pair, name))]


@table(PERFORMANCE, "| severe fault |", is_slow=True)
def severe_faults() -> Rows:
    for label, scenario, changes in [
        ("32 members blocked", "blocked-crashes", ()),
        ("one third cannot reach another", "cut-crashes", ()),
        ("26 members lose 80 % of inbound packets", "lossy-crashes", ()),
        ("16 members need 300 ms per datagram", "slow-crashes", ("duration=180s",)),
    ]:
        pair = both(scenario, 128, 5, *changes)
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


@table(PERFORMANCE, "| Down events per run", is_slow=True)
def restarts() -> Rows:
    for label, scenario in [("leave", "rolling-restart"), ("crash", "rolling-crash-restart")]:
        pair = both(scenario, 128, 3)
        yield [
            f"members {label}, and restart",
            *compare(pair, "false Down: events"),
            *compare(pair, "Down of old generations: events"),
        ]


@table(PERFORMANCE, "| 32 members are blocked for |", is_slow=True)
def pauses() -> Rows:
    changes = [(f"faults.block.for={seconds}s",) for seconds in (1, 2, 4, 8, 16, 32)]
    columns = [Runs("blocked", 128, 3, change) for change in changes]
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


@sentence(OPERATING, "A lone survivor needs {} s to detect a crash, or {} s with `fast`")
def lone_survivor() -> Rows:
    pair = [Runs("killed-process", 2, 100, (f"preset={it}",), "agent") for it in ("lan", "fast")]
    yield [number(runs.figure(INFORMED, "median")) for runs in pair]


@table(OPERATING, "| silent hosts | median |")
def lost_racks() -> Rows:
    for silent, nodes in [(1, 2), (12, 50), (25, 50)]:
        changes = ("duration=400s", f"faults.crash.members.count={silent}")
        runs = Runs("crash", nodes, 40, changes, "agent")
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


@sentence(OPERATING, 'So `"0s"` detects one in {} s')
def no_tolerance() -> Rows:
    yield [number(Runs("crash", 50, 100, ("pause_tolerance=0s",)).figure(INFORMED, "median"))]


@sentence(
    "docs/ELECTIONS.md",
    "is {} B/s with an hourly job, {} B/s with a job every second, and {} B/s with fifty such jobs",
    is_slow=True,
)
def job_traffic() -> Rows:
    [rates] = printed_by_test("--test=sim", "job_traffic::measure")
    yield [number(int(rate)) for rate in rates]


@table("docs/SIMULATOR.md", "| | `agent` level |")
def fidelity() -> Rows:
    """The same runs as in `tests/e2e/test_fidelity.py`, which measures the other column."""
    half = list(range(10, 20))
    split = f"faults=[{{ kind='partition', within='5s', for='15s', members.index={half} }}]"
    for scenario, changes, name in [
        ("quiet", ("duration=40s",), BYTES),
        ("killed-process", (), LISTED),
        ("crash", (), LISTED),
        ("partition", (split,), LISTED),
    ]:
        runs = Runs(scenario, 20, 15, ("warm_up=15s", *changes), "agent", scenario == "partition")
        yield [KEEP, number(runs.figure(name, "median")), KEEP]


def shared_map_rows(columns: int) -> Rows:
    """Yields one of the benchmark's two tables. The page words the first three columns itself."""
    command = "cargo bench --quiet --locked --package shared-map --profile dev --bench figures"
    command += " --config=profile.dev.package.foca-runtime.opt-level=1"
    for row in [row for row in printed_rows(command) if len(row) == columns][1:]:
        yield [KEEP, KEEP, KEEP, *row[3:]]


@table(SHARED_MAP, "| members | entries |", is_slow=True)
def shared_map() -> Rows:
    return shared_map_rows(9)


@table(SHARED_MAP, "| members | uplink |", is_slow=True)
def shared_map_uplinks() -> Rows:
    return shared_map_rows(6)


@table(PAPERS, "| experiment |", is_slow=True)
def papers() -> Rows:
    for name in [
        *("swim-detection", "swim-worst-case", "swim-load", "swim-infection", "swim-suspicion"),
        *("demers-rumors", "rapid-conflicts", "rapid-crash", "rapid-one-way-cut"),
        *("lifeguard-latency", "lifeguard-tuning"),
    ]:
        yield [f"`{name}`", KEEP, "holds" if experiment(name).holds else "**misses**"]


@table(PAPERS, "| `lifeguard-latency`, SWIM", is_slow=True)
def lifeguard_latency() -> Rows:
    def percentiles(row: str, column: str) -> str:
        rows = experiment("lifeguard-latency").rows
        return ", ".join(f"{rows[row.format(it)][column]:.2f}" for it in (50, 99, 99.9))

    for what, model in [
        ("first report", percentiles("SWIM: first report, {} %, closed form, s", "published")),
        ("all informed", ""),
    ]:
        row = f"SWIM: {what}, {{}} %, s"
        yield [KEEP, percentiles(row, "published"), percentiles(row, "ours"), model]


for path in sorted((ROOT / "docs/plots").glob("*.svg")):
    plot(f"{path.stem}-plot", path, lambda name=path.stem: experiment(name).plot)


def is_on_page(figures: Figures) -> bool:
    """Returns whether the page has the table or sentence, without measuring anything."""
    try:
        figures.place.find((ROOT / figures.page).read_text())
    except NotFound as missing:
        print(f"{figures.name}: {figures.page} must have {missing}")
        return False
    return True


def check(figures: Figures) -> bool:
    """Returns whether the figures are current, or renews them."""
    rows = list(figures.rows())
    if not rows:
        sys.exit(f"{figures.name}: nothing was measured")
    path = ROOT / figures.page
    stated = path.read_text()
    try:
        measured = figures.place.fill(stated, rows)
    except NotFound as missing:
        print(f"{figures.name}: edit {figures.page} first, which must have {missing}", flush=True)
        return False
    if measured == stated:
        return True

    print(f"{figures.page}: {figures.name} {'was' if options.renew else 'is'} stale", flush=True)
    if path.suffix == ".md":
        changes = difflib.ndiff(stated.split("\n"), measured.split("\n"))
        print(*(f"  {line}" for line in changes if line[0] in "+-"), sep="\n", flush=True)
    if options.renew:
        path.write_text(measured)
    return options.renew


def main() -> int:
    names = [figures.name for figures in FIGURES]
    parser = argparse.ArgumentParser(
        description=__doc__,
        epilog=f"names: {' '.join(names)}",
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--quick", action="store_true")
    mode.add_argument("--renew", action="store_true")
    parser.add_argument("names", nargs="*", metavar="NAME")
    parser.parse_args(namespace=options)
    if unknown := set(options.names) - set(names):
        parser.error(f"no figures are named {', '.join(sorted(unknown))}")
    if options.quick and options.names:
        parser.error("--quick skips some figures of a table, so omit it to check one by name")
    if "FOCA_SIM" in os.environ:
        if not (program := shutil.which(os.environ["FOCA_SIM"])):
            parser.error("FOCA_SIM names no program: unset it, and the simulator is built")
        # Commands run in the repository's root.
        os.environ["FOCA_SIM"] = os.path.abspath(program)

    # All of them, so that the gate also notices a slow table whose heading has changed.
    if not all([is_on_page(figures) for figures in FIGURES]):
        return 1

    selected = [it for it in FIGURES if it.name in (options.names or names)]
    if not all([check(it) for it in selected if not (options.quick and it.is_slow)]):
        print("Run `ci/simulation/figures.py --renew NAME...`, and correct the text around them.")
        return 1
    print("The quick figures are current." if options.quick else "The figures are current.")
    return 0


if __name__ == "__main__":
    sys.exit(main())
