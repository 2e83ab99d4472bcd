#!/usr/bin/env python3
"""Measure failovers among three hosts with foca, etcd and Consul, and print a Markdown table.

    cargo build --release -p foca-agent
    benches/failover.py

It needs Linux, /dev/net/tun, and etcd, etcdctl and consul in PATH. It gives each host a new network
namespace, and takes ten minutes.
"""

import collections
import contextlib
import dataclasses
import itertools
import math
import multiprocessing
import os
import pathlib
import random
import re
import select
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from typing import NamedTuple

from harness import Args, argument_parser, enter_namespace, name, require, wait_until
from links import Network, address
from relay import Lateness

HOSTS = range(3)
PROGRAMS = ["ours", "etcd", "Consul"]
SERVICE = ["sh", "-c", "echo service $$; exec sleep 600"]
# A state that still holds this long after the start of a fault is reported as lasting.
LIMIT_SECONDS = 90


def server_command(program: str, host: int, directory: str) -> list[str]:
    data = f"--data-dir={directory}/{host}"
    if program == "etcd":
        urls = [f"http://{address(n)}:2380" for n in HOSTS]
        command = ["etcd", f"--name={name(host)}", data, "--pre-vote"]
        command += [f"--listen-peer-urls={urls[host]}"]
        command += [f"--initial-advertise-peer-urls={urls[host]}"]
        return [*command, "--initial-cluster=" + ",".join(f"{name(n)}={urls[n]}" for n in HOSTS)]

    command = ["consul", "agent", "-server", "-bootstrap-expect=3", f"-node={name(host)}", data]
    command += [f"-bind={address(host)}", "-retry-interval=1s"]
    command += ["-hcl=performance { raft_multiplier = 1 }", "-hcl=disable_update_check = true"]
    return command + [f"-retry-join={address(n)}" for n in HOSTS if n != host]


@dataclasses.dataclass
class Term:
    """The time in which a process was the leader, or a copy of the service."""

    host: "Host"
    pid: int
    start: float
    end: float = math.inf

    def watch(self) -> None:
        with contextlib.suppress(ProcessLookupError):
            select.select([os.pidfd_open(self.pid)], [], [])
        self.end = min(self.end, time.monotonic())


class Host:
    """A wrapper that competes for the lock or the leadership, and its server if it needs one."""

    def __init__(self, network: Network, number: int, directory: str, terms: list[Term]) -> None:
        self.network, self.number, self.directory, self.terms = network, number, directory, terms
        self.control = f"{directory}/{number}.sock"
        self.server: subprocess.Popen[str] | None = None
        self.is_enabled = True

    def start(self, agent: str, program: str, is_service: bool) -> None:
        self.network.enter(self.number)
        if program != "ours":
            server = server_command(program, self.number, self.directory)
            self.server = self.spawn(server, subprocess.DEVNULL)

        if program == "etcd":
            command = ["etcdctl", "lock", "--ttl=5", "job", "--", *SERVICE]
        elif program == "Consul":
            command = ["consul", "lock", "-shell=false", "job", *SERVICE]
        else:
            flags = [address(self.number), f"--name={name(self.number)}"]
            flags += [f"--control={self.control}", "--election=job", "--quorum=2"]
            flags += ["--plaintext=send"]
            flags += [f"--announce={address(n)}" for n in HOSTS]
            words = ["standby", *flags, "--", *SERVICE] if is_service else ["run", *flags]
            command = [agent, *words]
        threading.Thread(target=self.supervise, args=[command], daemon=True).start()

    def spawn(self, command: list[str], output: int) -> subprocess.Popen[str]:
        # All three programs would take settings from the environment.
        env = {"PATH": os.environ["PATH"], "TMPDIR": self.directory}
        return subprocess.Popen(
            command,
            env=env,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
            text=True,
        )

    def supervise(self, command: list[str]) -> None:
        """Record the wrapper's terms, and restart it a second after it exits."""
        while self.is_enabled:
            self.wrapper = self.spawn(command, subprocess.PIPE)
            for line in self.wrapper.stdout or []:
                if line.startswith("service "):
                    self.start_term(int(line.split()[1]))
                elif command[1] == "run" and re.search("the leader is|there is no leader", line):
                    self.end_term()
                    if name(self.number) in line:
                        self.start_term(self.wrapper.pid)
            self.wrapper.wait()
            time.sleep(1)

    def start_term(self, pid: int) -> None:
        term = Term(self, pid, time.monotonic())
        self.terms.append(term)
        threading.Thread(target=term.watch, daemon=True).start()

    def end_term(self) -> None:
        for term in self.terms:
            if term.host is self:
                term.end = min(term.end, time.monotonic())

    def agent_pid(self) -> int:
        if self.server:
            return self.server.pid
        with socket.socket(socket.AF_UNIX) as client:
            client.connect(self.control)
            # The PID is the first field of `struct ucred`.
            return client.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED)

    def kill(self) -> None:
        """Kill the processes in this host's network namespace, which includes orphans."""
        self.is_enabled = False
        namespace = os.fstat(self.network.namespaces[self.number])
        pids = []
        for path in pathlib.Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                if os.path.samestat((path / "ns/net").stat(), namespace):
                    pids.append(int(path.name))

        # Stop all first, so that none reacts to the death of another.
        for number in [signal.SIGSTOP, signal.SIGKILL]:
            send({*pids} - {os.getpid()}, number)


def send(pids: set[int], number: signal.Signals) -> None:
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, number)


def power_off(term: Term) -> None:
    term.host.network.silent_host = term.host.number
    term.host.kill()


def cut_off(term: Term, seconds: float) -> None:
    term.host.network.silent_host = term.host.number
    time.sleep(seconds)
    term.host.network.silent_host = None


def freeze_agent(term: Term) -> None:
    pid = term.host.agent_pid()
    send({pid}, signal.SIGSTOP)
    time.sleep(60)
    send({pid}, signal.SIGCONT)


def kill_wrapper(term: Term) -> None:
    term.host.is_enabled = False
    term.host.wrapper.kill()


def stop_wrapper(term: Term) -> None:
    term.host.is_enabled = False
    # The service gets the signal too, because etcdctl does not forward it.
    send({term.host.wrapper.pid, term.pid}, signal.SIGTERM)


def roll_out(term: Term) -> None:
    """Restart the active wrapper three times, but none twice."""
    restarted: list[Host] = []
    for _ in HOSTS:
        for victim in active(term.host.terms, time.monotonic()):
            if victim.host not in restarted:
                restarted.append(victim.host)
                send({victim.host.wrapper.pid, victim.pid}, signal.SIGTERM)
        time.sleep(12)


class Fault(NamedTuple):
    """What happens to the active host."""

    inject: Callable[[Term], None]
    # The least time to watch from its start, because some effects come late.
    seconds: float = 5
    is_service: bool = True


FAULTS = {
    "the leader crashes": Fault(lambda term: term.host.kill(), is_service=False),
    "it loses power": Fault(power_off, is_service=False),
    "it hands over": Fault(stop_wrapper, is_service=False),
    "the service's host loses power": Fault(power_off),
    "it is cut off for 60 s": Fault(lambda term: cut_off(term, 60), 75),
    "it is cut off for 3 s": Fault(lambda term: cut_off(term, 3), 45),
    "its agent is frozen for 60 s": Fault(freeze_agent, 75),
    "the wrapper is killed": Fault(kill_wrapper, 75),
    "the wrapper is stopped": Fault(stop_wrapper),
    "the service crashes": Fault(lambda term: send({term.pid}, signal.SIGKILL)),
    "a rollout in the worst order": Fault(roll_out),
}


class Outcome(NamedTuple):
    """The seconds with no leader or copy, and with several."""

    none: float
    several: float


def active(terms: list[Term], at: float) -> list[Term]:
    return [term for term in terms if term.start <= at < term.end]


def seconds_with(terms: list[Term], counts: set[int], start: float) -> float:
    """Return for how long that many terms were active since `start`; infinity if they still are."""
    changes = {at for term in terms for at in (term.start, term.end) if at > start}
    spans = itertools.pairwise(sorted({start, *changes, math.inf}))
    return sum(until - at for at, until in spans if len(active(terms, at)) in counts)


def measure(terms: list[Term], fault: Fault) -> Outcome:
    def has_one() -> bool:
        return len(active(terms, time.monotonic())) == 1

    # A random delay, so that faults are not in step with probes and lease renewals.
    wait_until(has_one)
    time.sleep(random.uniform(8, 16))
    start = time.monotonic()
    if not has_one():
        raise SystemExit("a cluster is unstable without a fault; use an idle machine")
    [victim] = active(terms, start)

    fault.inject(victim)
    while time.monotonic() < start + (fault.seconds if has_one() else LIMIT_SECONDS):
        time.sleep(0.5)

    if not fault.is_service:
        # A leader stops leading when it starts to leave, not when its process exits.
        victim.end = start
    return Outcome(seconds_with(terms, {0}, start), seconds_with(terms, {2, 3}, start))


def trial(agent: str, program: str, fault: Fault, lateness: Lateness) -> Outcome:
    network = Network(len(HOSTS), lateness)
    terms: list[Term] = []
    # In memory, so that a slow disk does not delay Raft.
    with tempfile.TemporaryDirectory(dir="/dev/shm") as directory, contextlib.ExitStack() as stack:
        for number in HOSTS:
            host = Host(network, number, directory, terms)
            stack.callback(host.kill)
            host.start(agent, program, fault.is_service)
        return measure(terms, fault)


def run_trials(args: Args, lateness: Lateness) -> dict[tuple[str, str], list[Outcome]]:
    fork = multiprocessing.get_context("fork")
    results = fork.SimpleQueue()

    def run(row: str, program: str) -> None:
        outcome = trial(args.agent, program, FAULTS[row], lateness)
        print(f"{row}, {program}: {outcome}", file=sys.stderr)
        results.put((row, program, outcome))

    # The clusters mostly wait, so they overlap. Their starts are spread, to spare the CPU.
    keys = [*itertools.product(FAULTS, PROGRAMS)] * args.runs
    random.shuffle(keys)
    workers = [fork.Process(target=run, args=key, daemon=True) for key in keys]
    waiting, samples = workers.copy(), collections.defaultdict(list)
    while waiting or multiprocessing.active_children() or not results.empty():
        if waiting:
            waiting.pop().start()
        time.sleep(5)
        if any(worker.exitcode for worker in workers):
            raise SystemExit("a cluster has failed")
        while not results.empty():
            row, program, outcome = results.get()
            samples[row, program].append(outcome)
    return samples


def format_cell(values: list[float]) -> str:
    median, worst = (
        "lasting" if value == math.inf else f"{round(value, 1):.2g}"
        for value in (statistics.median(values), max(values))
    )
    return median if median == worst else f"{median} ({worst})"


def main() -> None:
    parser = argument_parser(__doc__)
    parser.add_argument("--runs", type=int, default=3, help="clusters per program and fault")
    args = parser.parse_args()
    require(parser, args.agent, "etcd", "etcdctl", "consul")
    if args.runs < 1:
        parser.error("--runs must be at least 1")

    # Some faults leave orphans, which a PID namespace kills even if we are interrupted.
    enter_namespace("--pid", "--kill-child", "--mount-proc")
    lateness = Lateness(tolerance=0.02)
    samples = run_trials(args, lateness)

    columns = " | ".join(PROGRAMS)
    print(f"| seconds, median (worst) | no copy: {columns} | two copies: {columns} |")
    print(f"|---|{'---:|' * 6}")
    for row, fault in FAULTS.items():
        outcomes = [samples[row, program] for program in PROGRAMS]
        cells = [format_cell([run.none for run in runs]) for runs in outcomes]
        for runs in outcomes:
            cells.append(format_cell([run.several for run in runs]) if fault.is_service else "–")
        print(f"| {row} | {' | '.join(cells)} |")
    print(f"\n{lateness}")


if __name__ == "__main__":
    main()
