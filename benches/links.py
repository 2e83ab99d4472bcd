#!/usr/bin/env python3
"""Measure eight foca and eight serf agents on far and unsteady links, and print a Markdown table.

    cargo build --release -p foca-agent
    benches/links.py
    benches/links.py --sites 25 --runs 1

It needs Linux and /dev/net/tun, gives each agent a new network namespace, and takes ten minutes.
With --sites, it takes five.
"""

import argparse
import base64
import collections
import contextlib
import ctypes
import math
import multiprocessing
import os
import pathlib
import random
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from typing import NamedTuple

from harness import (
    FIRST_PORT,
    FocaAgent,
    Samples,
    SerfAgent,
    argument_parser,
    enter_namespace,
    first_event,
    median_and_worst,
    poll,
    require,
)
from relay import Delivery, Lateness, open_tun, relay

AGENTS = 8
# The last host sends the tags and events, and its agent is the one that fails and is replaced.
LAST = AGENTS - 1
# False Downs and traffic are counted for this long. The timed trials follow.
COUNT_SECONDS = 240
TRIALS_PER_CLUSTER = 3
KEY = os.urandom(32)
# From linux/sched.h.
CLONE_NEWNET = 0x40000000
LIBC = ctypes.CDLL(None, use_errno=True)

DOWNS, TRAFFIC = "false Downs in four minutes", "kB/s per member"
READY, TAG, EVENT = "a newcomer is ready, s", "a tag change, s", "an event, s"
CRASH, SILENT = "`kill -9`, s", "a silent host, s"

Member = FocaAgent | SerfAgent


def bufferbloat(seconds: float, is_uplink: bool) -> float:
    """The uplink's queue swings between 1 and 3 s: every other minute, and during all trials."""
    swing = 1 + abs(seconds % 20 - 10) / 5
    # The queue fills and drains gradually, so that packets stay in order.
    limit = min(seconds % 120, 61 - seconds % 120)
    if seconds >= COUNT_SECONDS:
        limit = seconds - COUNT_SECONDS
    return 0.02 + (max(0, min(swing, limit)) if is_uplink else 0)


def blackouts(seconds: float, _is_uplink: bool) -> float | None:
    """Every 30 s the link loses all packets, for 2, 3, 4 and 5 s in turn."""
    cycle, phase = divmod(seconds, 30)
    return None if 10 <= phase < 12 + cycle % 4 else 0.02


def long_blackouts(seconds: float, _is_uplink: bool) -> float | None:
    """Every 30 s the link loses all packets for 8 s."""
    return None if 10 <= seconds % 30 < 18 else 0.02


class Link(NamedTuple):
    """What lies between the last `far_hosts` hosts and the others."""

    far_hosts: int
    # The one-way delay at a time since the link was set, or None for a lost packet.
    delay: Callable[[float, bool], float | None]


LINKS = {
    "bufferbloat, one member": Link(1, bufferbloat),
    "bufferbloat, two sites": Link(4, bufferbloat),
    "blackouts, one member": Link(1, blackouts),
    "blackouts, two sites": Link(4, blackouts),
    "600 ms, one member": Link(1, lambda _seconds, _is_uplink: 0.3),
}


def address(host: int) -> str:
    return f"10.1.0.{host + 1}"


def check_errno(result: int) -> None:
    if result != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


class Network:
    """Hosts with a network namespace each, which only a relay connects."""

    def __init__(self, hosts: int, lateness: Lateness) -> None:
        self.namespaces: list[int] = []
        self.tuns: list[int] = []
        for host in range(hosts):
            check_errno(LIBC.unshare(CLONE_NEWNET))
            self.namespaces.append(os.open("/proc/thread-self/ns/net", os.O_RDONLY))
            subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
            self.tuns.append(open_tun(f"{address(host)}/24"))
        self.silent_host: int | None = None
        self.set_link(Link(0, lambda _seconds, _is_uplink: 0))
        threading.Thread(target=relay, args=[self.tuns, self.route, lateness], daemon=True).start()

    def enter(self, host: int) -> None:
        """Run the processes that this thread starts from now on on that host."""
        check_errno(LIBC.setns(self.namespaces[host], CLONE_NEWNET))

    def set_link(self, link: Link) -> None:
        self.since, self.link, self.bytes = time.monotonic(), link, 0

    def route(self, packet: bytes) -> Delivery | None:
        # The last bytes of the two addresses in the IP header.
        source, target = packet[15] - 1, packet[19] - 1
        self.bytes += len(packet)
        if self.silent_host in (source, target):
            return None

        now, first_far = time.monotonic(), len(self.tuns) - self.link.far_hosts
        is_crossing = (source >= first_far) != (target >= first_far)
        delay = self.link.delay(now - self.since, source >= first_far) if is_crossing else 0
        return None if delay is None else Delivery(now + delay, self.tuns[target], packet)


class Cluster:
    """An agent on each host of a network. The first one is the seed."""

    def __init__(self, args: argparse.Namespace, program: str, network: Network, path: str) -> None:
        self.args, self.program, self.network = args, program, network
        self.directory = pathlib.Path(path)
        self.agents: list[Member] = []
        self.started = 0

    def start_agent(self) -> Member:
        """Start an agent with a new name and port on the first free host, and stay on that host."""
        host, number = len(self.agents), self.started
        handler = f"user=touch {self.directory}/{FIRST_PORT + number}.event"
        agent: Member
        if self.program == "serf":
            flags = [f"-encrypt={base64.b64encode(KEY).decode()}", f"-event-handler={handler}"]
            agent = SerfAgent(self.args.serf, self.directory, number, flags)
        else:
            flags = [f"--handler={handler}", *self.args.agent_flags.split()]
            agent = FocaAgent(self.args.agent, self.directory, number, flags)
        agent.bind_host = agent.host = address(host)
        agent.seeds = [f"{address(0)}:{FIRST_PORT}"]

        self.agents.append(agent)
        self.started += 1
        self.network.enter(host)
        agent.start()
        return agent

    def wait_for_last(self) -> None:
        """Wait until all list the last agent, and a random time, not to be in step with timers."""
        *peers, last = self.agents
        if not poll(lambda: not any(down_since(peer, last) for peer in peers), 0.5):
            raise SystemExit(f"{self.program}: the peers do not list the last agent")
        time.sleep(random.uniform(5, 15))

    def time_until_all(self, start: float, seen: Callable[[Member], float | None]) -> float:
        """Return the seconds from `start` to the latest time that `seen` gives for a peer."""
        times: dict[Member, float | None] = dict.fromkeys(self.agents[:LAST])

        def have_all_seen() -> bool:
            times.update({peer: at or seen(peer) for peer, at in times.items()})
            return all(times.values())

        if not poll(have_all_seen, 0.5):
            return math.inf
        return max(start, *filter(None, times.values())) - start

    def time_tag(self) -> float:
        writer, start = self.agents[LAST], time.time()
        writer.set_tag(f"changed={start}")

        def seen(peer: Member) -> float | None:
            # A peer that has wrongly declared the writer down learns the tag with its return.
            return peer.saw_tags(writer, start) or first_event(peer, writer, start, {"up"})

        return self.time_until_all(start, seen)

    def time_event(self) -> float:
        sender = self.agents[LAST]
        if isinstance(sender, SerfAgent):
            command = [sender.executable, "event", sender.rpc, "-coalesce=false", "deploy"]
        else:
            command = sender.command("event", "deploy")
        for file in self.directory.glob("*.event"):
            file.unlink()
        start = time.time()
        subprocess.run(command, check=True, capture_output=True)

        def seen(peer: Member) -> float | None:
            file = self.directory / f"{peer.port}.event"
            return file.stat().st_mtime if file.exists() else None

        return self.time_until_all(start, seen)

    def time_failure(self, is_silent: bool) -> float:
        victim, start = self.agents[LAST], time.time()
        self.network.silent_host = LAST if is_silent else None
        victim.kill()
        seconds = self.time_until_all(start, lambda peer: down_since(peer, victim))
        self.network.silent_host = None
        self.agents.pop()
        return seconds

    def time_newcomer(self) -> float:
        start = time.time()
        newcomer = self.start_agent()

        def is_ready() -> bool:
            if isinstance(newcomer, SerfAgent):
                # Serf learns of its seed together with all members and their tags.
                return first_event(newcomer, self.agents[0], start, {"up"}) is not None
            with contextlib.suppress(ConnectionRefusedError, FileNotFoundError):
                return newcomer.get("/readyz?strict").strip() == "ok"
            return False

        return time.time() - start if poll(is_ready, 0.01) else math.inf


def down_since(observer: Member, peer: Member) -> float | None:
    """Return since when the observer does not list the peer, or None if it does."""
    since: float | None = -math.inf
    for event in observer.events(0):
        if event.port == peer.port and event.state in ("up", "down"):
            since = event.time if event.state == "down" else None
    return since


@contextlib.contextmanager
def running(args: argparse.Namespace, program: str, lateness: Lateness) -> Iterator[Cluster]:
    with tempfile.TemporaryDirectory() as path:
        hosts = 2 * args.sites if args.sites else AGENTS
        cluster = Cluster(args, program, Network(hosts, lateness), path)
        try:
            for _ in range(hosts):
                cluster.start_agent()
                time.sleep(0.5)
            cluster.wait_for_last()
            yield cluster
        finally:
            for agent in cluster.agents:
                agent.kill()


def measure(cluster: Cluster, link: Link) -> Samples:
    cluster.network.set_link(link)
    time.sleep(COUNT_SECONDS)
    yield TRAFFIC, cluster.network.bytes / 1000 / len(cluster.agents) / COUNT_SECONDS
    yield DOWNS, sum(e.state == "down" for agent in cluster.agents for e in agent.events(0))
    if cluster.args.sites:
        return

    for _ in range(TRIALS_PER_CLUSTER):
        for row in random.sample([TAG, EVENT, CRASH, SILENT], 4):
            cluster.wait_for_last()
            if row == TAG:
                yield row, cluster.time_tag()
            elif row == EVENT:
                yield row, cluster.time_event()
            else:
                yield row, cluster.time_failure(is_silent=row == SILENT)
                yield READY, cluster.time_newcomer()


def parse_args() -> argparse.Namespace:
    parser = argument_parser(__doc__)
    parser.add_argument("--agent-flags", default="", help="more options for the foca agents")
    parser.add_argument("--serf", default="serf", help="serf binary")
    parser.add_argument("--runs", type=int, default=3, help="clusters per program and link")
    parser.add_argument(
        "--sites",
        type=int,
        metavar="N",
        help="only count false Downs and traffic, in blackouts between two sites of N agents",
    )
    args = parser.parse_args()
    require(parser, args.agent, args.serf)
    if args.runs < 1:
        parser.error("--runs must be at least 1")
    if args.sites is not None and not 1 <= args.sites <= 127:
        parser.error("--sites must be from 1 to 127")
    return args


def print_table(
    links: list[str], rows: list[str], samples: dict[tuple[str, str, str], list[float]]
) -> None:
    print(f"| median (worst) | | {' | '.join(links)} |\n|---|---|{'---:|' * len(links)}")
    for row in rows:
        for label, program in [(f" {row}", "ours"), ("", "serf")]:
            cells = [median_and_worst(samples[program, link, row]) for link in links]
            print(f"|{label} | {program} | {' | '.join(cells)} |")


def main() -> None:
    args = parse_args()
    enter_namespace()
    os.environ["FOCA_SECRET"] = KEY.hex()
    fork = multiprocessing.get_context("fork")
    results, lateness = fork.SimpleQueue(), Lateness(tolerance=0.02)

    links, rows = LINKS, [DOWNS, CRASH, SILENT, READY, TAG, EVENT, TRAFFIC]
    if args.sites:
        links = {
            "blackouts of 2 to 5 s": Link(args.sites, blackouts),
            "blackouts of 8 s": Link(args.sites, long_blackouts),
        }
        rows = [DOWNS, TRAFFIC]

    def run(program: str, link: str) -> None:
        with running(args, program, lateness) as cluster:
            for row, value in measure(cluster, links[link]):
                results.put(((program, link, row), value))

    # The clusters mostly wait, so all run at once. Only their starts are spread, to spare the CPU.
    workers = [
        fork.Process(target=run, args=[program, link], daemon=True)
        for link in [*links] * args.runs
        for program in ["ours", "serf"]
    ]
    for worker in workers:
        worker.start()
        time.sleep(2)

    samples = collections.defaultdict(list)
    while multiprocessing.active_children() or not results.empty():
        if any(worker.exitcode for worker in workers):
            raise SystemExit("a cluster has failed")
        if results.empty():
            time.sleep(1)
        else:
            key, value = results.get()
            samples[key].append(value)
    print_table([*links], rows, samples)
    print(f"\n{lateness}")


if __name__ == "__main__":
    main()
