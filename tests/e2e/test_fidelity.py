"""Compares the simulator's agent level with 20 real agents, in about four minutes.

Fails if their idle payloads differ by more than 15 %. Also prints the median times for a crash, a
silent host and a healed partition, which never fail it, because they depend on the machine's load.
`.ci/run fidelity` builds the simulator, and shows those times.
"""

import json
import math
import random
import statistics
import subprocess
import time
from collections.abc import Iterator
from datetime import datetime
from typing import Any

import pytest
from support.agents import start_agent
from support.environment import AGENT, SIMULATOR
from support.processes import Process, Processes

MEMBERS = 20
SEEDS = 3
TAGS = ("role=web", "zone=eu-west-1a", "version=1.2.3")
PORT = 7946
HEADER_BYTES = 28
TOLERANCE = 0.15
WARM_UP_SECONDS = 15
IDLE_SECONDS = 40
PARTITION_SECONDS = 15
TIMEOUT_SECONDS = 90
CRASHES = 7
PARTITIONS = 3


def ip(member: int) -> str:
    return f"10.9.0.{member + 1}"


def nft(*arguments: str) -> str:
    return subprocess.check_output(["nft", *arguments], text=True)


def cut_off(members: range) -> None:
    """Silently drops all packets between `members` and the rest."""
    side = "{ " + ", ".join(map(ip, members)) + " }"
    nft(f"add rule ip test input ip saddr {side} ip daddr != {side} drop")
    nft(f"add rule ip test input ip saddr != {side} ip daddr {side} drop")


def heal() -> None:
    nft("flush chain ip test input")


def payload_sent() -> int:
    counter = json.loads(nft("--json", "list counter ip test sent"))["nftables"][-1]["counter"]
    return counter["bytes"] - HEADER_BYTES * counter["packets"]


def set_up_network() -> None:
    for member in range(MEMBERS):
        subprocess.check_call(["ip", "address", "add", f"{ip(member)}/32", "dev", "lo"])
    nft("add table ip test; add counter ip test sent")
    for hook in ("input", "output"):
        nft(f"add chain ip test {hook} {{ type filter hook {hook} priority 0; }}")
    nft(f"add rule ip test output udp dport {PORT} counter name sent")


class Cluster:
    """Real agents, with their secret, logs and sockets in the current directory."""

    def __init__(self, processes: Processes) -> None:
        self.processes = processes
        self.agents: dict[int, Process] = {}
        subprocess.check_output([AGENT, "secret", "secret"], stderr=subprocess.STDOUT)

    def start(self, member: int) -> None:
        options = ["--cluster=prod", "--secret-file=secret", f"--name=web{member}", "--log=json"]
        options += [f"--tag={tag}" for tag in TAGS]
        options += [f"--announce={ip(seed)}:{PORT}" for seed in range(SEEDS)]
        self.agents[member] = start_agent(self.processes, ip(member), *options)

    def kill(self, member: int) -> None:
        agent = self.agents.pop(member)
        agent.kill()
        agent.wait()

    def changes(self, member: int) -> Iterator[tuple[float, str, bool]]:
        """Yields the time, the peer's IP address and whether it is active, from a member's log."""
        for line in self.agents[member].output().split("\n")[:-1]:
            entry = json.loads(line)
            words = entry["message"].split()
            if words[0] == "member" and words[1] in ("up", "restarted", "down"):
                at = datetime.fromisoformat(entry["timestamp"].replace("Z", "+00:00"))
                yield at.timestamp(), words[2].split(":")[0], words[1] != "down"

    def converged_at(self) -> float | None:
        """Returns the time of the last change, if each agent lists exactly the running ones."""
        last = 0.0
        for member, agent in self.agents.items():
            assert agent.poll() is None, f"agent {member} exited"
            is_active = {}
            for at, peer, active in self.changes(member):
                is_active[peer] = active
                last = max(last, at)
            listed = {peer for peer, active in is_active.items() if active}
            if listed | {ip(member)} != set(map(ip, self.agents)):
                return None
        return last

    def seconds_to_converge(self) -> float:
        since = time.time()
        while time.time() < since + TIMEOUT_SECONDS:
            time.sleep(0.5)
            if at := self.converged_at():
                return at - since
        return math.inf

    def idle_payload(self) -> float:
        for member in range(MEMBERS):
            self.start(member)
        assert self.seconds_to_converge() < math.inf, "the agents did not form a cluster"
        time.sleep(WARM_UP_SECONDS)
        before, since = payload_sent(), time.monotonic()
        time.sleep(IDLE_SECONDS)
        return (payload_sent() - before) / (time.monotonic() - since) / MEMBERS

    def crash(self, member: int, is_silent: bool) -> float:
        # A random point in the probe cycle, after the previous restart has settled.
        time.sleep(2 + random.random())
        if is_silent:
            cut_off(range(member, member + 1))
        self.kill(member)
        seconds = self.seconds_to_converge()
        heal()
        self.start(member)
        self.seconds_to_converge()
        return seconds

    def partition(self) -> float:
        cut_off(range(MEMBERS // 2, MEMBERS))
        time.sleep(PARTITION_SECONDS)
        heal()
        return self.seconds_to_converge()


def simulate(scenario: str, *changes: str) -> list[dict[str, Any]]:
    command = [SIMULATOR, "run", scenario, "--level=agent", f"--nodes={MEMBERS}", "--seeds=15"]
    command += [f"--set={change}" for change in (f"warm_up={WARM_UP_SECONDS}s", *changes)]
    return json.loads(subprocess.check_output([*command, "--json"]))["runs"]


def simulated_seconds(scenario: str, *changes: str) -> list[float]:
    """Returns each run's time until views converge by address."""
    times = [run["listed_seconds"] for run in simulate(scenario, *changes)]
    return [math.inf if seconds is None else seconds for seconds in times]


def report(name: str, simulated: list[float], real: list[float]) -> float:
    """Prints both medians, and returns their ratio."""
    medians = statistics.median(simulated), statistics.median(real)
    print(f"{name:<40} {medians[0]:>10.1f} {medians[1]:>12.1f}", flush=True)
    return medians[0] / medians[1]


@pytest.mark.needs("nft", SIMULATOR)
def test_simulator_predicts_real_agents(network, processes):
    set_up_network()
    cluster = Cluster(processes)

    print(f"\n{'':<40} {'simulator':>10} {'real agents':>12}")
    idle = [run["bytes_per_node_second"] for run in simulate("quiet", f"duration={IDLE_SECONDS}s")]
    assert abs(report("idle payload, B/s", idle, [cluster.idle_payload()]) - 1) <= TOLERANCE

    victims = iter(range(SEEDS, MEMBERS))
    real = [cluster.crash(next(victims), is_silent=False) for _ in range(CRASHES)]
    report("a crash is known to all, s", simulated_seconds("killed-process"), real)
    real = [cluster.crash(next(victims), is_silent=True) for _ in range(CRASHES)]
    report("a silent host is known to all, s", simulated_seconds("crash"), real)

    real = [cluster.partition() for _ in range(PARTITIONS)]
    half = list(range(MEMBERS // 2, MEMBERS))
    fault = f"kind='partition', within='5s', for='{PARTITION_SECONDS}s', members.index={half}"
    simulated = simulated_seconds("partition", f"faults=[{{ {fault} }}]")
    report("views converge after a partition, s", simulated, real)
