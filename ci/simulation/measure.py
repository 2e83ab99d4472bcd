"""Runs the simulator and the other programs that print the manual's figures."""

import argparse
import functools
import json
import math
import os
import re
import shlex
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from pages import ROOT

# `--quick` leaves out the commands that simulate more members, summed over their runs.
QUICK_MEMBERS_MAX = 1_300

options = argparse.Namespace()


@functools.cache
def run(*command: str, statuses: tuple[int, ...] = (0,)) -> subprocess.CompletedProcess[str]:
    if options.names:
        # Without `--json`, the simulator prints a table for the reader.
        print("$", shlex.join(it for it in command if it != "--json"), file=sys.stderr)
    result = subprocess.run(command, cwd=ROOT, capture_output=True, text=True)
    if result.returncode not in statuses:
        sys.exit(f"{shlex.join(command)} failed:\n{result.stdout}{result.stderr}")
    return result


def simulator_command(*arguments: str) -> list[str]:
    build = "cargo run --quiet --locked --release --package foca-sim --features peers --"
    program = [os.environ["FOCA_SIM"]] if "FOCA_SIM" in os.environ else build.split()
    return [*program, *arguments, "--json"]


def simulator(*arguments: str) -> Any:
    return json.loads(run(*simulator_command(*arguments)).stdout)


@dataclass(frozen=True)
class Runs:
    """Runs of a built-in scenario. `level` is a value of `--level`, or `peer` for foca 2.0.0.

    A figure is NaN if `--quick` has skipped its runs.
    """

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
            return math.nan
        # Unlike `run`, `sweep` can simulate foca 2.0.0.
        [column] = simulator("sweep", *self.arguments(), f"--vary=nodes={self.nodes}")
        [value] = [it[statistic] for it in column["figures"] if it["name"] == name]
        return math.inf if value is None else value

    def runs_with_a_down(self) -> float:
        if self.is_skipped():
            return math.nan
        runs = simulator("run", *self.arguments(), f"--nodes={self.nodes}")["runs"]
        kinds = ["downs_false", "downs_of_paused", "downs_of_unreachable"]
        return sum(any(run["tallies"][kind] for kind in kinds) for run in runs)


@dataclass(frozen=True)
class Experiment:
    """The result of `foca-sim paper`."""

    rows: dict[str, Any]
    holds: bool
    plot: str


@functools.cache
def experiment(name: str) -> Experiment:
    with tempfile.TemporaryDirectory() as directory:
        plot = Path(directory, "plot.svg")
        has_plot = (ROOT / f"docs/plots/{name}.svg").exists()
        command = simulator_command("paper", name, *([f"--plot={plot}"] if has_plot else []))
        # With 1, a tolerance was missed, which the page reports.
        result = run(*command, statuses=(0, 1))
        [table] = json.loads(result.stdout)
        rows = {row["what"]: row for row in table["rows"]}
        return Experiment(rows, result.returncode == 0, plot.read_text() if has_plot else "")


def printed_rows(command: str) -> list[list[str]]:
    rows = re.findall(r"(?m)\| (.*) \|$", run(*command.split()).stdout)
    return [row.split(" | ") for row in rows]


def printed_by_test(target: str, name: str) -> list[list[str]]:
    """Returns the rows that an ignored test prints. `target` is an option of `cargo test`."""
    command = (
        "cargo test --quiet --locked --config=profile.dev.package.foca-runtime.opt-level=1 "
        f"--package foca-sim --package foca-sim-network {target} "
        f"-- --ignored --nocapture --exact {name}"
    )
    return printed_rows(command)


def printed_by_report(section: str) -> list[list[str]]:
    """Returns the rows of a section of the benchmark report, without the header."""
    command = f"cargo run --quiet --locked --release --package benches -- --only {section}"
    return printed_rows(command)[1:]
