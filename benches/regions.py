#!/usr/bin/env python3
"""Measure twelve foca agents and twelve serf agents in three regions, and print a Markdown table.

    cargo build --release -p foca-agent
    cargo build --release -p benches --bin stack-node
    benches/regions.py

It needs Linux and /dev/net/tun, moves itself into a new network namespace, and takes five minutes.
"""

import argparse
import contextlib
import multiprocessing
import pathlib
import random
import re
import socket
import struct
import subprocess
import tempfile
import time
from collections.abc import Iterator

from harness import (
    FIRST_PORT,
    ROOT,
    SEEDS,
    Cluster,
    FocaAgent,
    Samples,
    SerfAgent,
    argument_parser,
    detect_crash,
    enter_namespace,
    median_and_worst,
    name,
    require,
    start_cluster,
    wait_until,
)
from relay import Delivery, Lateness, open_tun, relay

AGENTS = 12
# Round trips in seconds. The region of a process is its port modulo three.
ROUND_TRIPS = [[0.001, 0.070, 0.150], [0.070, 0.001, 0.250], [0.150, 0.250, 0.001]]
# Processes bind the first address and advertise the second, which is routed to the relay.
NEAR_HOST, FAR_HOST = "10.1.0.1", "10.1.0.2"
FAR_SEEDS = [seed.replace("127.0.0.1", FAR_HOST) for seed in SEEDS]
IP_HEADER_BYTES, ICMP_HEADER_BYTES = 20, 8


def round_trip(port: int, other: int) -> float:
    return ROUND_TRIPS[port % 3][other % 3]


def reflect(packet: bytes) -> tuple[bytes, float]:
    """Swap the addresses of an IPv4 packet, which keeps its checksums, and return its delay."""
    header = packet[:12] + packet[16:20] + packet[12:16]
    payload = packet[IP_HEADER_BYTES:]
    if packet[9] == socket.IPPROTO_ICMP:
        quoted, delay = reflect(payload[ICMP_HEADER_BYTES:])
        return header + payload[:ICMP_HEADER_BYTES] + quoted, delay
    return header + payload, round_trip(*struct.unpack_from("!HH", payload)) / 2


@contextlib.contextmanager
def relaying(lateness: Lateness) -> Iterator[None]:
    """Run a process that returns each packet for FAR_HOST after the delay between its ports."""
    tun = open_tun(f"{NEAR_HOST}/30")

    def route(packet: bytes) -> Delivery | None:
        if packet[16:20] != socket.inet_aton(FAR_HOST):
            return None
        packet, delay = reflect(packet)
        return Delivery(time.monotonic() + delay, tun, packet)

    fork = multiprocessing.get_context("fork")
    process = fork.Process(target=relay, args=[[tun], route, lateness])
    process.start()
    try:
        yield
    finally:
        process.kill()


@contextlib.contextmanager
def cluster(kind: type[FocaAgent | SerfAgent], executable: str) -> Iterator[Cluster]:
    with tempfile.TemporaryDirectory() as path:
        flags = ["--plaintext=send"] if kind is FocaAgent else []
        agents = [kind(executable, pathlib.Path(path), number, flags) for number in range(AGENTS)]
        for agent in agents:
            agent.bind_host, agent.host, agent.seeds = NEAR_HOST, FAR_HOST, FAR_SEEDS
        try:
            start_cluster(agents)
            yield agents
        finally:
            for agent in agents:
                agent.kill()


def foca_estimates(args: argparse.Namespace) -> Iterator[tuple[int, int, float]]:
    """Yield the estimates of an application in each region, after its first call of `nearest`."""
    for port in range(FIRST_PORT + AGENTS, FIRST_PORT + AGENTS + 3):
        command = [args.node, "nearest", f"{NEAR_HOST}:{port}", f"{FAR_HOST}:{port}", FAR_SEEDS[0]]
        for line in subprocess.check_output(command, text=True).splitlines():
            peer, seconds = line.split()
            yield port, int(peer), float(seconds)


def serf_estimates(agents: list[SerfAgent]) -> Iterator[tuple[int, int, float]]:
    """Yield the estimates of an agent in each region, after a minute."""
    time.sleep(60)
    for agent in agents[:3]:
        for peer in agents:
            if peer is not agent:
                command = [agent.executable, "rtt", agent.rpc, name(peer.number)]
                output = subprocess.check_output(command, text=True)
                yield agent.port, peer.port, float(re.search(r"([\d.]+) ms", output)[1]) / 1000


def time_tag_change(agents: Cluster, writer: FocaAgent | SerfAgent) -> float:
    peers = [agent for agent in agents if agent is not writer]
    start = time.time()
    writer.set_tag(f"changed={start}")
    # Polling sooner would take the CPU from the agents.
    time.sleep(1)
    wait_until(lambda: all(peer.saw_tags(writer, start) for peer in peers))
    return max(peer.saw_tags(writer, start) for peer in peers) - start


def measure(args: argparse.Namespace, agents: Cluster) -> Samples:
    is_serf = isinstance(agents[0], SerfAgent)
    for port, peer, seconds in serf_estimates(agents) if is_serf else foca_estimates(args):
        yield "error of a round-trip estimate, ms", abs(seconds - round_trip(port, peer)) * 1000
    for writer in agents:
        # A random delay, so that trials do not start in step with the agents' timers.
        time.sleep(random.uniform(2, 3))
        yield "a tag change is known to all, s", time_tag_change(agents, writer)
    for victim in agents[-6:]:
        time.sleep(random.uniform(3, 4))
        yield "`kill -9` is known to all, s", detect_crash(agents, [victim])["all"]


def parse_args() -> argparse.Namespace:
    parser = argument_parser(__doc__)
    parser.add_argument("--node", default=ROOT / "target/release/stack-node", help="stack-node")
    parser.add_argument("--serf", default="serf", help="serf binary")
    args = parser.parse_args()
    require(parser, args.agent, args.node, args.serf)
    return args


def main() -> None:
    args = parse_args()
    enter_namespace()
    lateness = Lateness(tolerance=0.003)
    rows: dict[str, dict[type, list[float]]] = {}
    with relaying(lateness):
        for kind, executable in [(FocaAgent, args.agent), (SerfAgent, args.serf)]:
            with cluster(kind, executable) as agents:
                for label, value in measure(args, agents):
                    rows.setdefault(label, {}).setdefault(kind, []).append(value)
    print("| median (worst) | ours | serf |\n|---|---:|---:|")
    for label, columns in rows.items():
        cells = map(median_and_worst, columns.values())
        print(f"| {label} | {' | '.join(cells)} |")
    print(f"\n{lateness}")


if __name__ == "__main__":
    main()
