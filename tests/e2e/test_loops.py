"""Tests of foca-core's socket examples against a real agent, as projects of their own.

Each is built with only the dependencies that its header lists. The tests mostly wait, so run them
side by side: `tests/e2e/run -n 10 test_loops.py`.
"""

import fcntl
import os
import shutil
import signal
import socket
import subprocess
import time
from pathlib import Path

import pytest
from support.environment import AGENT, ROOT, TARGET
from support.processes import Process, Processes
from support.waiting import TIMEOUT

pytestmark = pytest.mark.usefixtures("network")

PROJECTS = TARGET / "loops"
# Each test has a network of its own, so no other process can take these ports.
SEED, MEMBER, PEER = "127.0.0.1:9000", "127.0.0.1:9001", "127.0.0.1:9002"
JUNK = bytes(40)
# The suspicion timeout of `lan` in a cluster of two.
SUSPICION_SECONDS = 4


@pytest.fixture(scope="session", params=["blocking_udp", "tokio_udp"])
def example(request, tmp_path_factory) -> Path:
    """Copies an example into a new project, and returns its executable."""
    name = request.param
    source = (ROOT / f"foca-core/examples/{name}.rs").read_text()
    header = source.split("//! ```toml\n")[1].split("//! ```")[0]
    dependencies = header.replace("//! ", "").replace("../foca/", f"{ROOT}/")
    package = f'[workspace]\n[package]\nname = "{name}"\nedition = "2024"\n'
    project = PROJECTS / name
    (project / "src").mkdir(parents=True, exist_ok=True)

    # Parallel workers share the project. Each runs a copy, which no later build can replace.
    with open(PROJECTS / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        write_if_changed(project / "src/main.rs", source)
        write_if_changed(project / "Cargo.toml", package + dependencies)
        shutil.copy(ROOT / "Cargo.lock", project)
        command = ["cargo", "build", "--quiet", "--config=profile.dev.debug=false"]
        subprocess.check_call([*command, "--target-dir", PROJECTS], cwd=project)
        return Path(shutil.copy(PROJECTS / "debug" / name, tmp_path_factory.mktemp(name)))


def write_if_changed(path: Path, text: str) -> None:
    """Keeps the time of an unchanged file, so that Cargo does not build it again."""
    if not path.exists() or path.read_text() != text:
        path.write_text(text)


def endpoint(addr: str) -> tuple[str, int]:
    host, port = addr.split(":")
    return host, int(port)


def bind(addr: str) -> socket.socket:
    bound = socket.socket(type=socket.SOCK_DGRAM)
    bound.bind(endpoint(addr))
    bound.settimeout(TIMEOUT)
    return bound


def stop(process: Process) -> None:
    """Pauses a process, and waits for that, because signals arrive asynchronously."""
    process.send_signal(signal.SIGSTOP)
    os.waitpid(process.pid, os.WUNTRACED)


def leave(member: Process, number: signal.Signals = signal.SIGINT) -> None:
    member.send_signal(number)
    assert member.wait(TIMEOUT) == 0


def start_agent(processes: Processes, addr: str, *options: str) -> Process:
    agent = processes.start(AGENT, "run", addr, "--control", "none", *options)
    agent.wait_for(f"listening on {addr},")
    return agent


def start_without_seed(processes: Processes, example: Path) -> Process:
    """Starts an example that loses two join requests."""
    with bind(SEED) as absent:
        member = processes.start(example, MEMBER, SEED)
        absent.recv(1_500)
        absent.recv(1_500)
        return member


def joins_and_leaves(member: Process, agent: Process) -> None:
    member.wait_for(rf"MemberUp\(NodeId {{ addr: {SEED},")
    agent.wait_for(f"member up {MEMBER}")
    leave(member)
    agent.wait_for(f"member left {MEMBER}")
    assert "rejected" not in agent.output()


def test_agent_starts_first(processes: Processes, example: Path) -> None:
    agent = start_agent(processes, SEED)
    joins_and_leaves(processes.start(example, MEMBER, SEED), agent)
    # It returns, with a seed list that includes itself.
    processes.start(example, MEMBER, MEMBER, SEED)
    agent.wait_for(f"(?s)member left {MEMBER}.*member up {MEMBER}")


def test_agent_starts_later(processes: Processes, example: Path) -> None:
    member = start_without_seed(processes, example)
    joins_and_leaves(member, start_agent(processes, SEED))


def test_seed_starts_after_another_peer(processes: Processes, example: Path) -> None:
    member = start_without_seed(processes, example)
    peer = start_agent(processes, PEER, "--announce", MEMBER)
    member.wait_for("Joined")
    start_agent(processes, SEED)
    peer.wait_for(f"member up {SEED}")


def test_leaves_while_alone(processes: Processes, example: Path) -> None:
    member = start_without_seed(processes, example)
    # tokio has SIGTERM only on Unix, and its example is portable.
    leave(member, signal.SIGTERM if example.name == "blocking_udp" else signal.SIGINT)


def test_refutation_during_a_pause_counts(processes: Processes, example: Path) -> None:
    suspect = start_agent(processes, SEED, "--pause-tolerance", "60s")
    member = processes.start(example, MEMBER, SEED)
    member.wait_for("MemberUp")

    stop(suspect)
    member.wait_for("MemberSuspect")
    stop(member)
    suspect.send_signal(signal.SIGCONT)
    time.sleep(2 * SUSPICION_SECONDS)

    member.send_signal(signal.SIGCONT)
    assert member.wait_for("Member(Down|Refuted)")[1] == "Refuted"


def first_request(processes: Processes, seed: str, *command: str | Path) -> tuple[Process, bytes]:
    """Adds an absent seed to `command`. Returns the member and its join request."""
    with bind(seed) as absent:
        return processes.start(*command, seed), absent.recv(1_500)


@pytest.fixture
def joiner(processes: Processes, example: Path):
    """A socket, and a join request in its name for `MEMBER`."""
    peer, request = first_request(processes, MEMBER, example, PEER)
    peer.kill()
    peer.wait()
    with bind(PEER) as sender:
        yield sender, request


def test_response_does_not_wait_for_later_datagrams(processes, example, joiner, tmp_path) -> None:
    sender, request = joiner
    # The log is a full pipe, so the member blocks when it rejects a datagram.
    os.mkfifo(log := tmp_path / "log")
    with open(os.open(log, os.O_RDWR | os.O_NONBLOCK), "wb", buffering=0) as pipe:
        while pipe.write(bytes(4_096)):
            pass
        command = "sh", "-c", 'exec "$@" 2>"$0"', log, example, MEMBER
        member, _ = first_request(processes, SEED, *command)

        stop(member)
        sender.sendto(request, endpoint(MEMBER))
        sender.sendto(JUNK, endpoint(MEMBER))
        member.send_signal(signal.SIGCONT)
        assert sender.recvfrom(1_500)[1] == endpoint(MEMBER)


def test_junk_is_logged_ever_more_rarely(processes: Processes, example: Path, joiner) -> None:
    sender, request = joiner
    member, _ = first_request(processes, SEED, example, MEMBER)
    for _ in range(100):
        sender.sendto(JUNK, endpoint(MEMBER))
    # The response shows that the member has read the junk.
    sender.sendto(request, endpoint(MEMBER))
    sender.recv(1_500)
    assert member.output().count("rejected") == 7
