#!/usr/bin/env python3
"""Measure how long foca and serf agents take to detect that most of their cluster is silent.

    cargo build --release -p foca-agent
    benches/mass_failures.py

It needs Linux, nft and serf, and moves itself into a new network namespace. A run takes about three
minutes. Each trial prints a line to stderr, and the result is a Markdown table.
"""

import collections
import contextlib
import itertools
import math
import pathlib
import random
import sys
import tempfile
import time
from typing import NamedTuple

from harness import (
    Agent,
    Args,
    FocaAgent,
    SerfAgent,
    argument_parser,
    dropping,
    enter_namespace,
    first_event,
    format_value,
    median_and_worst,
    poll,
    require,
    start_cluster,
)

PROGRAMS = ["ours", "serf"]


class Case(NamedTuple):
    """How many hosts of a cluster fall silent."""

    silent: int
    size: int

    def __str__(self) -> str:
        return f"{self.silent} of {self.size}"


CASES = [Case(2, 3), Case(3, 5), Case(4, 5), Case(8, 10), Case(15, 20), Case(18, 20)]


class Trial:
    """A cluster of one program, divided at random into victims and survivors."""

    def __init__(self, agents: list[Agent], silent: int) -> None:
        self.victims = random.sample(agents, silent)
        self.survivors = [agent for agent in agents if agent not in self.victims]
        self.start = math.inf

    def silence(self, cleanup: contextlib.ExitStack) -> None:
        # Drop first, because a closed port would report the crash.
        ports = ", ".join(str(victim.port) for victim in self.victims)
        cleanup.enter_context(dropping(f"meta l4proto {{ udp, tcp }} th dport {{ {ports} }}"))
        self.start = time.time()
        for victim in self.victims:
            victim.kill()

    def seconds(self) -> float:
        """Return the time until every survivor had reported every victim, or infinity."""
        times = (
            first_event(survivor, victim, self.start, {"down"}) or math.inf
            for survivor, victim in itertools.product(self.survivors, self.victims)
        )
        return max(times) - self.start

    def false_downs(self) -> int:
        """Count the reports of one survivor about another."""
        ports = {survivor.port for survivor in self.survivors}
        events = (event for survivor in self.survivors for event in survivor.events(0))
        return sum(event.state == "down" and event.port in ports for event in events)


def run(args: Args, cleanup: contextlib.ExitStack) -> dict[tuple[Case, str], Trial]:
    """Run one trial of each case and program, all at once."""
    directory = pathlib.Path(cleanup.enter_context(tempfile.TemporaryDirectory()))
    numbers = itertools.count()
    trials = {}
    for case, program in itertools.product(CASES, PROGRAMS):
        kind, executable = (SerfAgent, args.serf) if program == "serf" else (FocaAgent, args.agent)
        agents = [kind(executable, directory, next(numbers), []) for _ in range(case.size)]
        for agent in agents:
            agent.seeds = [f"{seed.host}:{seed.port}" for seed in agents[:2]]
            cleanup.callback(agent.kill)
        start_cluster(agents)
        trials[case, program] = Trial(agents, case.silent)

    # A random delay, so that the failure is not in step with the agents' timers.
    time.sleep(random.uniform(15, 20))
    for trial in trials.values():
        trial.silence(cleanup)
    poll(lambda: all(trial.seconds() < math.inf for trial in trials.values()), 2)
    return trials


def main() -> None:
    parser = argument_parser(__doc__)
    parser.add_argument("--serf", default="serf", help="serf binary [%(default)s]")
    parser.add_argument("--runs", type=int, default=11, help="samples per cell [%(default)s]")
    args = parser.parse_args()
    require(parser, args.agent, args.serf, "nft")
    enter_namespace()

    samples = collections.defaultdict(list)
    false_downs: collections.Counter[str] = collections.Counter()
    for _ in range(args.runs):
        with contextlib.ExitStack() as cleanup:
            for (case, program), trial in run(args, cleanup).items():
                seconds = trial.seconds()
                samples[case, program].append(seconds)
                false_downs[program] += trial.false_downs()
                print(f"{case}, {program}: {format_value(seconds)} s", file=sys.stderr)

    print("| silent hosts |", " | ".join(PROGRAMS), "|\n|---|---:|---:|")
    for case in CASES:
        cells = (median_and_worst(samples[case, program]) for program in PROGRAMS)
        print(f"| {case} |", " | ".join(cells), "|")
    print("\nfalse Downs:", ", ".join(f"{name} {count}" for name, count in false_downs.items()))


if __name__ == "__main__":
    main()
