#!/usr/bin/env python3
"""Measure crash detection, false positives, and startup and idle cost with real agents.

    cargo build --release -p foca-agent
    benches/crashes.py kill --members 10 --times 50

It needs Linux, and moves itself into a new network namespace.
The output has one line per trial, followed by a summary.
"""

import argparse
import collections
import pathlib
import random
import select
import socket
import statistics
import tempfile
import threading
import time

from harness import (
    FIRST_PORT,
    Agent,
    argument_parser,
    cpu_seconds,
    detect_crash,
    enter_namespace,
    log_offsets,
    loopback_traffic,
    proc_field,
    start_cluster,
)

# An agent behind a firewall binds its advertised port plus this offset.
FIREWALL_PORT_OFFSET = 10000

Result = dict[str, float]


class Firewall(threading.Thread):
    """A UDP proxy in front of an agent. While it is closed, senders get ICMP port unreachable."""

    def __init__(self, agent: Agent) -> None:
        super().__init__(daemon=True)
        self.port = agent.port
        self.closed_for = 0.0
        agent.bind_port += FIREWALL_PORT_OFFSET
        self.start()

    def run(self) -> None:
        inner = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        backend = ("127.0.0.1", self.port + FIREWALL_PORT_OFFSET)
        while True:
            with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as outer:
                outer.bind(("127.0.0.1", self.port))
                while not self.closed_for:
                    if select.select([outer], [], [], 0.01)[0]:
                        inner.sendto(outer.recv(65536), backend)
            time.sleep(self.closed_for)
            self.closed_for = 0


def measure_kill(args: argparse.Namespace, agents: list[Agent]) -> Result:
    """Kill random agents and measure the seconds until the first and the last Down event."""
    return detect_crash(agents, random.sample(agents, args.at_once))


def measure_restart(args: argparse.Namespace, agents: list[Agent]) -> Result:
    """Kill an agent, restart it after a delay, and count what its peers report."""
    victim = random.choice(agents)
    offsets = log_offsets([agent for agent in agents if agent is not victim])
    victim.kill()
    time.sleep(args.seconds)
    victim.start()
    time.sleep(4)
    return count_reports(offsets, victim)


def measure_refuse(args: argparse.Namespace, agents: list[Agent]) -> Result:
    """Close a live agent's firewall for a while, and count what its peers report."""
    victim = agents[-1]
    offsets = log_offsets(agents[:-1])
    args.firewall.closed_for = args.seconds
    time.sleep(args.seconds + 4)
    return count_reports(offsets, victim)


def count_reports(offsets: dict[Agent, int], victim: Agent) -> Result:
    """Return, for each state, how many peers reported the victim in it."""
    counts: collections.Counter[str] = collections.Counter()
    for peer, offset in offsets.items():
        counts.update({event.state for event in peer.events(offset) if event.port == victim.port})
    return dict(counts)


def measure_start(_args: argparse.Namespace, agents: list[Agent]) -> Result:
    """Start all agents at once and measure the traffic per agent in the first ten seconds."""
    before = loopback_traffic()
    for agent in agents:
        agent.start()
    time.sleep(10)
    after = loopback_traffic()
    for agent in agents:
        agent.kill()
    return {
        "datagrams": (after.datagrams - before.datagrams) / len(agents),
        "bytes": (after.bytes - before.bytes) / len(agents),
    }


def measure_idle(args: argparse.Namespace, agents: list[Agent]) -> Result:
    """Measure the CPU time, memory and thread count of an idle agent."""
    before = sum(cpu_seconds(agent.process) for agent in agents)
    time.sleep(args.seconds)
    spent = sum(cpu_seconds(agent.process) for agent in agents) - before

    def mean(key: str) -> float:
        return statistics.mean(proc_field(agent.process, "status", key) for agent in agents)

    return {
        "ms/s": spent * 1e3 / args.seconds / len(agents),
        "KB": mean("RssAnon"),
        "threads": mean("Threads"),
    }


SCENARIOS = {
    "kill": measure_kill,
    "restart": measure_restart,
    "refuse": measure_refuse,
    "start": measure_start,
    "idle": measure_idle,
}


def parse_args() -> argparse.Namespace:
    parser = argument_parser(__doc__)
    parser.add_argument(
        "scenario",
        choices=list(SCENARIOS),
        help="kill: crash detection; restart: crash and restart; refuse: ICMP port unreachable "
        "from a live member; start: cold start; idle: steady-state cost",
    )
    parser.add_argument("--members", type=int, default=10, help="cluster size")
    parser.add_argument("--times", type=int, default=20, help="number of trials")
    parser.add_argument("--at-once", type=int, default=1, help="agents killed per trial")
    parser.add_argument(
        "--seconds", type=float, default=1, help="duration of the downtime, outage or idle period"
    )
    parser.add_argument("--profile", default="lan", help="timing profile of the agents")
    parser.add_argument("--tags", action="store_true", help="give each agent two short tags")
    return parser.parse_args()


def agent_flags(args: argparse.Namespace, number: int) -> list[str]:
    tags = [f"--tag=name=agent-{FIRST_PORT + number}", "--tag=zone=a"] if args.tags else []
    return [f"--profile={args.profile}", *tags]


def print_summary(scenario: str, results: list[Result]) -> None:
    if scenario == "kill":
        times = [result["all"] for result in results]
        print(
            f"detected by all peers: median {statistics.median(times):.1f} s, "
            f"max {max(times):.1f} s, {len(times)} trials"
        )
    elif scenario in ["start", "idle"]:
        means = {
            key: round(statistics.mean(result[key] for result in results), 2) for key in results[0]
        }
        print(f"per agent: {means}")
    else:
        reported = {
            state: sum(state in result for result in results)
            for state in ["suspect", "down", "restarted"]
        }
        print(f"trials with a report from any peer, of {len(results)}: {reported}")


def main() -> None:
    args = parse_args()
    enter_namespace()
    results = []
    with tempfile.TemporaryDirectory() as logs:
        agents = [
            Agent(args.agent, pathlib.Path(logs), number, agent_flags(args, number))
            for number in range(args.members)
        ]
        if args.scenario == "refuse":
            args.firewall = Firewall(agents[-1])
        try:
            if args.scenario != "start":
                start_cluster(agents)
            for _ in range(args.times):
                time.sleep(random.uniform(2, 3))
                result = SCENARIOS[args.scenario](args, agents)
                results.append(result)
                print({key: round(value, 2) for key, value in result.items()}, flush=True)
        finally:
            for agent in agents:
                agent.kill()
    print_summary(args.scenario, results)


if __name__ == "__main__":
    main()
