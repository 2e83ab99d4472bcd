"""Compare this package with ``kinship`` on the same tasks, and print a table.

Each runs five local processes with its ``lan`` profile. Requires
``pip install kinship``.
"""

import signal
import statistics
import subprocess
import sys
import tempfile
import time
from importlib.metadata import version
from pathlib import Path

MEMBERS = 5
ROUNDS = 7

PROGRAMS = {
    "foca-cluster": """
import sys, time
from foca_cluster import blocking

with blocking.join(sys.argv[1], seeds=sys.argv[2:]) as node:
    for change in node.watch():
        print(time.time(), change.kind, change.member.addr, flush=True)
""",
    "kinship": """
import base64, sys, time
import kinship
from kinship.blocking import Cluster

KINDS = {"MemberJoined": "up", "MemberDead": "down", "MemberLeft": "left"}
key = base64.b64encode(bytes(range(32))).decode()
config = kinship.Config.lan(name=sys.argv[1], bind=sys.argv[1], seeds=sys.argv[2:], keys=[key])
with Cluster(config) as cluster:
    events = cluster.events()
    for member in cluster.members():
        print(time.time(), "up", member.addr, flush=True)
    for event in events:
        kind = KINDS.get(type(event).__name__)
        if kind:
            print(time.time(), kind, event.member.addr, flush=True)
""",
}


class Process:
    """A member process and its log."""

    def __init__(self, package: str, addr: str, seed: str, directory: Path) -> None:
        """Start the process."""
        self.addr = addr
        self.log = directory / addr
        with self.log.open("w") as log:
            command = [sys.executable, "-c", PROGRAMS[package], addr, seed]
            self.process = subprocess.Popen(command, stdout=log, stderr=subprocess.DEVNULL)

    def reported(self, kind: str, addr: str, since: float) -> float:
        """Wait until the process reports this change, and return the time of the report."""
        for _ in range(6000):
            for line in self.log.read_text().splitlines():
                when, *what = line.split()
                if what == [kind, addr] and float(when) >= since:
                    return float(when)
            time.sleep(0.01)
        raise TimeoutError(f"{self.addr} did not report that {addr} is {kind}")

    def memory(self) -> float:
        """Return the resident memory in MB."""
        status = Path(f"/proc/{self.process.pid}/status").read_text()
        (line,) = (line for line in status.splitlines() if line.startswith("VmRSS"))
        return int(line.split()[1]) / 1000


def import_time(module: str) -> float:
    """Return how much longer Python takes to start with this module."""

    def start(code: str) -> float:
        before = time.perf_counter()
        subprocess.run([sys.executable, "-c", code], check=True)
        return time.perf_counter() - before

    return statistics.median(start(f"import {module}") - start("") for _ in range(ROUNDS))


def measure(package: str, first_port: int) -> dict[str, str]:
    """Form a cluster, then stop and restart its last member repeatedly."""
    addrs = [f"127.0.0.1:{first_port + number}" for number in range(MEMBERS)]
    times: dict[str, list[float]] = {"up": [], "down": [], "left": []}
    memory: list[float] = []
    with tempfile.TemporaryDirectory() as directory:
        peers = [Process(package, addr, addrs[0], Path(directory)) for addr in addrs[:-1]]
        try:
            for number in range(2 * ROUNDS):
                since = time.time()
                last = Process(package, addrs[-1], addrs[0], Path(directory))
                reported = [peer.reported("up", last.addr, since) for peer in peers]
                times["up"].append(max(reported) - since)
                time.sleep(1)
                memory.append(last.memory())
                signum, kind = [(signal.SIGKILL, "down"), (signal.SIGINT, "left")][number % 2]
                since = time.time()
                last.process.send_signal(signum)
                reported = [peer.reported(kind, last.addr, since) for peer in peers]
                times[kind].append(max(reported) - since)
                last.process.wait()
        finally:
            for process in peers:
                process.process.kill()
    seconds = {kind: f"{statistics.median(values):.2f} s" for kind, values in times.items()}
    return {
        "`import`": f"{import_time(package.replace('-', '_')) * 1000:.0f} ms",
        "join, until all four peers see it": seconds["up"],
        "graceful leave (Ctrl-C), until all peers see it": seconds["left"],
        "crash (`kill -9`), until all peers detect it": seconds["down"],
        "resident memory": f"{statistics.median(memory):.0f} MB",
    }


def main() -> None:
    """Print the table."""
    names = [f"`{package}` {version(package)}" for package in PROGRAMS]
    columns = {package: measure(package, 21000 + 100 * n) for n, package in enumerate(PROGRAMS)}
    print(f"| medians of {ROUNDS} |", " | ".join(names), "|")
    print("|---|" + "---:|" * len(names))
    for task in columns["kinship"]:
        print(f"| {task} |", " | ".join(column[task] for column in columns.values()), "|")


if __name__ == "__main__":
    main()
