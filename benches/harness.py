"""What the benchmarks share: foca and serf agents, clusters of them, and a network namespace."""

import argparse
import contextlib
import datetime
import http.client
import json
import math
import os
import pathlib
import random
import re
import secrets
import shutil
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from typing import IO, NamedTuple

ROOT = pathlib.Path(__file__).resolve().parent.parent
TIMEOUT_SECONDS = 180
FIRST_PORT = 8000
SEEDS = [f"127.0.0.1:{FIRST_PORT}", f"127.0.0.1:{FIRST_PORT + 1}"]
STOP_SIGNALS = [signal.SIGHUP, signal.SIGINT, signal.SIGTERM]
# Set in the environment once the script runs in its own network namespace.
IN_NAMESPACE = "FOCA_BENCH_IN_NAMESPACE"

# The tags of every member. src/stack/mod.rs has the same.
ZONES = ["eu-west-1a", "eu-west-1b", "eu-west-1c"]
TAGS = ["role=cache", "version=1.4.2"]

# A serf agent's RPC port is its gossip port plus this offset.
SERF_RPC_PORT_OFFSET = 1000
SERF_EVENT = re.compile(r"serf: EventMember(Join|Failed|Update): node-(\d+)")
SERF_STATES = {"Join": "up", "Failed": "down", "Update": "updated"}


def name(number: int) -> str:
    return f"node-{number:05}"


def tags(number: int) -> list[str]:
    return [*TAGS, f"zone={ZONES[number % len(ZONES)]}"]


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
        self.bind_port = self.port = FIRST_PORT + number
        self.bind_host = self.host = "127.0.0.1"
        self.flags = flags
        self.seeds = SEEDS
        self.process: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        command = [self.executable, "run", f"{self.bind_host}:{self.bind_port}"]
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


class FocaAgent(Agent):
    """A foca agent with a name, three tags and a control socket."""

    def __init__(
        self, executable: str, directory: pathlib.Path, number: int, flags: list[str]
    ) -> None:
        self.control = directory / f"{number}.sock"
        own = [f"--control={self.control}", f"--name={name(number)}"]
        own += [f"--tag={tag}" for tag in tags(number)]
        super().__init__(executable, directory, number, own + flags)

    def command(self, subcommand: str, *args: str) -> list[str]:
        """Return the command line of a client of this agent."""
        return [self.executable, subcommand, f"--agent={self.control}", *args]

    def get(self, route: str) -> str:
        connection = http.client.HTTPConnection("localhost")
        with socket.socket(socket.AF_UNIX) as connection.sock:
            connection.sock.connect(str(self.control))
            connection.request("GET", route)
            return connection.getresponse().read().decode()

    def metrics(self) -> dict[str, float]:
        """Return the agent's metrics, or none while it is starting."""
        try:
            lines = self.get("/metrics").splitlines()
        except (ConnectionRefusedError, FileNotFoundError):
            return {}
        samples = (line.rsplit(" ", 1) for line in lines if line and not line.startswith("#"))
        return {key: float(value) for key, value in samples}

    def set_tag(self, tag: str) -> None:
        subprocess.run(self.command("tags", tag), check=True, capture_output=True)

    def saw_restart(self, peer: Agent, since: float) -> float | None:
        """Return the time at which the agent first saw the peer's new process."""
        return first_event(self, peer, since, {"restarted"})

    def saw_tags(self, peer: Agent, since: float) -> float | None:
        """Return the time at which the agent first saw the peer's tags change."""
        # Tag changes are in the history, but not in the log.
        lines = self.get("/v1/events?follow=false&since=60").splitlines()
        events = (json.loads(line[5:]) for line in lines if line.startswith("data:"))
        times = (
            event["time"]
            for event in events
            if event.get("event") == "tags" and event["member"]["addr"].endswith(f":{peer.port}")
        )
        return next((time for time in times if time >= since), None)


class SerfAgent(Agent):
    """A serf agent whose membership events are logged in the format of a foca agent."""

    def __init__(
        self, executable: str, directory: pathlib.Path, number: int, flags: list[str]
    ) -> None:
        super().__init__(executable, directory, number, flags)
        self.number = number
        self.rpc = f"-rpc-addr=127.0.0.1:{self.port + SERF_RPC_PORT_OFFSET}"
        self.starts = 0

    def start(self) -> None:
        # Serf reports a quick restart only if a tag has changed.
        self.starts += 1
        command = [self.executable, "agent", f"-bind={self.bind_host}:{self.port}", self.rpc]
        command += [f"-advertise={self.host}:{self.port}"]
        command += [f"-node={name(self.number)}", f"-tag=start={self.starts}"]
        command += [f"-tag={tag}" for tag in tags(self.number)]
        peers = [seed for seed in self.seeds if not seed.endswith(f":{self.port}")]
        command += ["-retry-interval=1s", *(f"-retry-join={seed}" for seed in peers), *self.flags]
        self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE)
        threading.Thread(target=self.translate, args=[self.process.stdout], daemon=True).start()
        # The join of a peer that starts next would otherwise fail, and be retried a second later.
        if self.starts == 1:
            wait_until(lambda: self.log_offset() > 0)

    def translate(self, output: IO[bytes]) -> None:
        """Log events with the time of their arrival, because serf's times are whole seconds."""
        with output:
            for line in output:
                if event := SERF_EVENT.search(line.decode()):
                    now = datetime.datetime.now(datetime.timezone.utc).isoformat()
                    addr = f"127.0.0.1:{FIRST_PORT + int(event[2])}"
                    self.log.write(f"{now} INFO member {SERF_STATES[event[1]]} {addr}\n".encode())

    def set_tag(self, tag: str) -> None:
        command = [self.executable, "tags", self.rpc, f"-set={tag}"]
        subprocess.run(command, check=True, capture_output=True)

    def saw_restart(self, peer: Agent, since: float) -> float | None:
        return first_event(self, peer, since, {"up", "updated"})

    def saw_tags(self, peer: Agent, since: float) -> float | None:
        return first_event(self, peer, since, {"updated"})


Args = argparse.Namespace
Cluster = list[FocaAgent] | list[SerfAgent]
# The label of a row with its unit, and one measured value.
Samples = Iterator[tuple[str, float]]


def first_event(agent: Agent, peer: Agent, since: float, states: set[str]) -> float | None:
    """Return the first time from `since` on at which the agent logged the peer in such a state."""
    times = (
        event.time
        for event in agent.events(0)
        if event.port == peer.port and event.state in states and event.time >= since
    )
    return next(times, None)


def poll(condition: Callable[[], object], interval: float) -> bool:
    """Wait for a condition, and return whether it held before the timeout."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(interval)
    return True


def wait_until(condition: Callable[[], object]) -> None:
    if not poll(condition, 0.02):
        raise SystemExit(f"timed out after {TIMEOUT_SECONDS} s")


def log_offsets(agents: list[Agent]) -> dict[Agent, int]:
    return {agent: agent.log_offset() for agent in agents}


def has_reported(agent: Agent, offset: int, state: str, ports: set[int]) -> bool:
    """Return whether the agent has logged `state` for all of `ports` after `offset`."""
    return ports <= {event.port for event in agent.events(offset) if event.state == state}


def start_cluster(agents: list[Agent]) -> None:
    """Start all agents and wait until each has seen all its peers."""
    for agent in agents:
        agent.start()
    ports = {agent.port for agent in agents}
    wait_until(lambda: all(has_reported(agent, 0, "up", ports - {agent.port}) for agent in agents))


@contextlib.contextmanager
def cluster(args: Args, program: str, flags: list[str]) -> Iterator[Cluster]:
    kind, executable = (SerfAgent, args.serf) if program == "serf" else (FocaAgent, args.agent)
    with tempfile.TemporaryDirectory() as path:
        agents = [kind(executable, pathlib.Path(path), n, flags) for n in range(args.agents)]
        try:
            start_cluster(agents)
            time.sleep(args.settle)
            yield agents
        finally:
            for agent in agents:
                agent.kill()


def run_trials(
    args: Args, program: str, flags: list[str], trial: Callable[[Cluster], float]
) -> Iterator[float]:
    with cluster(args, program, flags) as agents:
        for _ in range(args.runs):
            # A random delay, so that trials do not start in step with the agents' timers.
            time.sleep(args.settle * random.uniform(0.7, 1))
            yield trial(agents)


def crash_trial(agents: Cluster) -> float:
    return detect_crash(agents, [random.choice(agents)])["all"]


def detect_crash(agents: list[Agent], victims: list[Agent]) -> dict[str, float]:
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


def loopback_traffic() -> Traffic:
    """Return the total traffic sent on the loopback interface."""
    lines = pathlib.Path("/proc/net/dev").read_text().splitlines()
    fields = next(line for line in lines if line.strip().startswith("lo:")).split()
    return Traffic(datagrams=int(fields[10]), bytes=int(fields[9]))


def cpu_seconds(process: subprocess.Popen[bytes]) -> float:
    """Return the CPU time that a process has used, without its children."""
    # The clock ID that clock_getcpuclockid(3) returns on Linux. Python has no such function.
    return time.clock_gettime(~process.pid << 3 | 2)


def proc_field(process: subprocess.Popen[bytes], file: str, key: str) -> int:
    """Return the number after `key:` in a file of /proc/PID."""
    text = pathlib.Path(f"/proc/{process.pid}/{file}").read_text()
    return int(text.split(f"{key}:")[1].split()[0])


@contextlib.contextmanager
def dropping(match: str) -> Iterator[None]:
    """Drop matching packets on arrival, so that the sender gets no error."""
    table = f"inet foca_{secrets.token_hex(4)}"
    chain = f"chain input {{ type filter hook input priority 0; {match} drop; }}"
    subprocess.run(
        ["nft", "-f", "-"], input=f"table {table} {{\n{chain}\n}}\n".encode(), check=True
    )
    try:
        yield
    finally:
        subprocess.run(["nft", f"delete table {table}"], check=True)


def argument_parser(description: str | None) -> argparse.ArgumentParser:
    """Return a parser that has the option `--agent`."""
    formatter = argparse.RawDescriptionHelpFormatter
    parser = argparse.ArgumentParser(description=description, formatter_class=formatter)
    default = str(ROOT / "target/release/foca-agent")
    parser.add_argument("--agent", default=default, help="agent binary [%(default)s]")
    return parser


def require(parser: argparse.ArgumentParser, *programs: str) -> None:
    for program in programs:
        if not shutil.which(program):
            parser.error(f"cannot find {program}")


def format_value(value: float) -> str:
    if value == math.inf:
        return f"over {TIMEOUT_SECONDS}"
    return f"{value:.3g}" if value < 100 else f"{value:.0f}"


def median_and_worst(values: list[float]) -> str:
    return f"{format_value(statistics.median(values))} ({format_value(max(values))})"


def stop(*_: object) -> None:
    """Exit with an exception, which kills the agents. A second signal must not interrupt that."""
    for number in STOP_SIGNALS:
        signal.signal(number, signal.SIG_IGN)
    raise SystemExit("interrupted")


def enter_namespace(*unshare_flags: str) -> None:
    """Restart this script in a new network namespace, and make signals end its processes."""
    if IN_NAMESPACE not in os.environ:
        command = ["unshare", "--map-root-user", "--net", *unshare_flags, sys.executable, *sys.argv]
        os.execvpe("unshare", command, {**os.environ, IN_NAMESPACE: "1"})
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    for number in STOP_SIGNALS:
        signal.signal(number, stop)
