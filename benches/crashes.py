#!/usr/bin/env python3
"""Measure crash detection, false positives, and startup and idle cost with real agents.

    cargo build --release -p foca-agent
    unshare --net benches/crashes.py kill --members 10 --times 50

`unshare --net` isolates the agents in a network namespace and needs root.
The output has one line per trial, followed by a summary.
"""

from __future__ import annotations

import argparse
import collections
import datetime
import os
import pathlib
import random
import select
import socket
import statistics
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from typing import NamedTuple

ROOT = pathlib.Path(__file__).resolve().parent.parent
TIMEOUT_SECONDS = 180
FIRST_PORT = 8000
SEEDS = [f"127.0.0.1:{FIRST_PORT}", f"127.0.0.1:{FIRST_PORT + 1}"]
# An agent behind a firewall binds its advertised port plus this offset.
FIREWALL_PORT_OFFSET = 10000

Result = dict[str, float]


class MemberEvent(NamedTuple):
    """A `member <state> ADDR` line from an agent's log."""

    time: float
    state: str
    port: int


class Traffic(NamedTuple):
    """A count of datagrams and their bytes."""

    datagrams: int
    bytes: int


class Agent:
    """A restartable agent process with a fixed address and log file."""

    def __init__(
        self, executable: str, log_dir: pathlib.Path, number: int, flags: list[str]
    ) -> None:
        self.executable = executable
        self.log = (log_dir / f"{number}.log").open("ab+", buffering=0)
        self.port = FIRST_PORT + number
        self.bind_host = self.host = "127.0.0.1"
        self.flags = flags
        self.seeds = SEEDS
        self.firewall: Firewall | None = None
        self.process: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        bind_port = self.port + (FIREWALL_PORT_OFFSET if self.firewall else 0)
        command = [self.executable, "run", f"{self.bind_host}:{bind_port}"]
        command += ["-i", f"{self.host}:{self.port}"]
        command += [f"--announce={seed}" for seed in self.seeds] + self.flags
        self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stderr=self.log)

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()

    def log_offset(self) -> int:
        """Return the offset of the end of the log."""
        return self.log.seek(0, 2)

    def read_log(self, offset: int = 0) -> str:
        # Not seek and read, because the agent's writes move the file offset that it shares with us.
        return os.pread(self.log.fileno(), self.log_offset() - offset, offset).decode()

    def events(self, offset: int) -> Iterator[MemberEvent]:
        """Yield the membership events logged after `offset`."""
        for line in self.read_log(offset).splitlines():
            words = line.split()
            if words[2:3] == ["member"]:
                # Before Python 3.11, fromisoformat rejects the "Z" suffix.
                timestamp = words[0].replace("Z", "+00:00")
                logged = datetime.datetime.fromisoformat(timestamp)
                yield MemberEvent(logged.timestamp(), words[3], int(words[4].split(":")[1]))


class Firewall(threading.Thread):
    """A UDP proxy in front of an agent. While it is closed, senders get ICMP port unreachable."""

    def __init__(self, agent: Agent) -> None:
        super().__init__(daemon=True)
        self.port = agent.port
        self.closed_for = 0.0
        agent.firewall = self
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


def wait_until(condition: Callable[[], bool], seconds: float = TIMEOUT_SECONDS) -> None:
    deadline = time.time() + seconds
    while not condition():
        if time.time() > deadline:
            raise SystemExit(f"timed out after {seconds} s")
        time.sleep(0.02)


def log_offsets(agents: list[Agent]) -> dict[Agent, int]:
    return {agent: agent.log_offset() for agent in agents}


def has_reported(agent: Agent, offset: int, state: str, ports: set[int]) -> bool:
    """Return whether the agent has logged `state` for all of `ports` after `offset`."""
    return ports <= {event.port for event in agent.events(offset) if event.state == state}


def measure_kill(args: argparse.Namespace, agents: list[Agent]) -> Result:
    """Kill random agents and measure the seconds until the first and the last Down event."""
    return detect_crash(agents, random.sample(agents, args.at_once))


def detect_crash(agents: list[Agent], victims: list[Agent]) -> Result:
    """Kill the victims, time the first and the last Down event, and start them again."""
    ports = {victim.port for victim in victims}
    offsets = log_offsets([agent for agent in agents if agent not in victims])

    def all_reported(state: str) -> bool:
        return all(has_reported(peer, offset, state, ports) for peer, offset in offsets.items())

    start = time.time()
    for victim in victims:
        victim.process.kill()
    wait_until(lambda: all_reported("down"))
    times = [
        event.time
        for peer, offset in offsets.items()
        for event in peer.events(offset)
        if event.state == "down" and event.port in ports
    ]
    for victim in victims:
        victim.process.wait()
        victim.start()
    wait_until(lambda: all_reported("up"))
    return {"first": min(times) - start, "all": max(times) - start}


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
    victim.firewall.closed_for = args.seconds
    time.sleep(args.seconds + 4)
    return count_reports(offsets, victim)


def count_reports(offsets: dict[Agent, int], victim: Agent) -> Result:
    """Return, for each state, how many peers reported the victim in it."""
    counts: collections.Counter[str] = collections.Counter()
    for peer, offset in offsets.items():
        counts.update({event.state for event in peer.events(offset) if event.port == victim.port})
    return dict(counts)


def loopback_traffic() -> Traffic:
    """Return the total traffic sent on the loopback interface."""
    lines = pathlib.Path("/proc/net/dev").read_text().splitlines()
    fields = next(line for line in lines if line.strip().startswith("lo:")).split()
    return Traffic(datagrams=int(fields[10]), bytes=int(fields[9]))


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


def cpu_seconds(process: subprocess.Popen[bytes]) -> float:
    """Return the CPU time that a process has used, without its children."""
    # The clock ID that clock_getcpuclockid(3) returns on Linux. Python has no such function.
    return time.clock_gettime(~process.pid << 3 | 2)


def proc_field(process: subprocess.Popen[bytes], file: str, key: str) -> int:
    """Return the number after `key:` in a file of /proc/PID."""
    text = pathlib.Path(f"/proc/{process.pid}/{file}").read_text()
    return int(text.split(f"{key}:")[1].split()[0])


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
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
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
    parser.add_argument("--agent", default=ROOT / "target/release/foca-agent", help="agent binary")
    return parser.parse_args()


def agent_flags(args: argparse.Namespace, number: int) -> list[str]:
    tags = [f"--tag=name=agent-{FIRST_PORT + number}", "--tag=zone=a"] if args.tags else []
    return [f"--profile={args.profile}", *tags]


def start_cluster(agents: list[Agent]) -> None:
    """Start all agents and wait until each has seen all its peers."""
    for agent in agents:
        agent.start()
    ports = {agent.port for agent in agents}
    wait_until(lambda: all(has_reported(agent, 0, "up", ports - {agent.port}) for agent in agents))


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
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    results = []
    with tempfile.TemporaryDirectory() as logs:
        agents = [
            Agent(args.agent, pathlib.Path(logs), number, agent_flags(args, number))
            for number in range(args.members)
        ]
        if args.scenario == "refuse":
            Firewall(agents[-1])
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
