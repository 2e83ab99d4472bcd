"""Tests of foca-core's socket examples against a real agent, as projects of their own.

Each is built with only the dependencies that its header lists.
"""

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

PROJECTS = TARGET / "loops"
ANY_PORT = "127.0.0.1:0"
# The suspicion timeout of `lan` in a cluster of two.
SUSPICION_SECONDS = 4


@pytest.fixture(scope="module", params=["blocking_udp", "tokio_udp"])
def example(request) -> Path:
    """Copies an example into a new project, and returns its executable."""
    name = request.param
    source = ROOT / f"foca-core/examples/{name}.rs"
    header = source.read_text().split("//! ```toml\n")[1].split("//! ```")[0]
    dependencies = header.replace("//! ", "").replace("../foca/", f"{ROOT}/")
    project = PROJECTS / name
    (project / "src").mkdir(parents=True, exist_ok=True)
    shutil.copy(source, project / "src/main.rs")
    shutil.copy(ROOT / "Cargo.lock", project)
    package = f'[workspace]\n[package]\nname = "{name}"\nedition = "2024"\n'
    (project / "Cargo.toml").write_text(package + dependencies)
    command = ["cargo", "build", "--quiet", "--config=profile.dev.debug=false"]
    subprocess.check_call([*command, "--target-dir", PROJECTS], cwd=project)
    return PROJECTS / "debug" / name


def leave(member: Process, number: signal.Signals = signal.SIGINT) -> None:
    member.send_signal(number)
    assert member.wait(TIMEOUT) == 0


def start_agent(processes: Processes, addr: str, *options: str) -> tuple[Process, str]:
    agent = processes.start(AGENT, "run", addr, "--control", "none", *options)
    return agent, agent.wait_for(r"listening on (\S+),")[1]


def start_without_seed(processes: Processes, example: Path) -> tuple[Process, str, str]:
    """Starts an example that loses two join requests. Returns it, its address and the seed's."""
    with socket.socket(type=socket.SOCK_DGRAM) as absent:
        absent.bind(("127.0.0.1", 0))
        absent.settimeout(TIMEOUT)
        seed = "{}:{}".format(*absent.getsockname())
        member = processes.start(example, ANY_PORT, seed)
        absent.recv(1_500)
        return member, "{}:{}".format(*absent.recvfrom(1_500)[1]), seed


def joins_and_leaves(member: Process, agent: Process, agent_addr: str) -> str:
    """Returns the address of the member."""
    member.wait_for(rf"MemberUp\(NodeId {{ addr: {agent_addr},")
    addr = agent.wait_for(r"member up ([\d.]+:\d+)")[1]
    leave(member)
    agent.wait_for(f"member left {addr}")
    assert "rejected" not in agent.output()
    return addr


def test_agent_starts_first(processes: Processes, example: Path) -> None:
    agent, seed = start_agent(processes, ANY_PORT)
    addr = joins_and_leaves(processes.start(example, ANY_PORT, seed), agent, seed)
    # It returns, with a seed list that includes itself.
    processes.start(example, addr, addr, seed)
    agent.wait_for(f"(?s)member left {addr}.*member up {addr}")


def test_agent_starts_later(processes: Processes, example: Path) -> None:
    member, _, seed = start_without_seed(processes, example)
    joins_and_leaves(member, *start_agent(processes, seed))


def test_seed_starts_after_another_peer(processes: Processes, example: Path) -> None:
    member, addr, seed = start_without_seed(processes, example)
    peer, _ = start_agent(processes, ANY_PORT, "--announce", addr)
    member.wait_for("Joined")
    start_agent(processes, seed)
    peer.wait_for(f"member up {seed}")


def test_leaves_while_alone(processes: Processes, example: Path) -> None:
    member, _, _ = start_without_seed(processes, example)
    # tokio has SIGTERM only on Unix, and its example is portable.
    leave(member, signal.SIGTERM if example.name == "blocking_udp" else signal.SIGINT)


def test_refutation_during_a_pause_counts(processes: Processes, example: Path) -> None:
    suspect, addr = start_agent(processes, ANY_PORT, "--pause-tolerance", "60s")
    member = processes.start(example, ANY_PORT, addr)
    member.wait_for("MemberUp")

    suspect.send_signal(signal.SIGSTOP)
    member.wait_for("MemberSuspect")
    member.send_signal(signal.SIGSTOP)
    time.sleep(0.1)  # Signals arrive asynchronously.
    suspect.send_signal(signal.SIGCONT)
    time.sleep(2 * SUSPICION_SECONDS)

    member.send_signal(signal.SIGCONT)
    assert member.wait_for("Member(Down|Refuted)")[1] == "Refuted"


def first_request(processes: Processes, *command: str | Path) -> tuple[Process, bytes, tuple, str]:
    """Adds a seed to `command`. Returns the member, its join request, its address and the seed."""
    with socket.socket(type=socket.SOCK_DGRAM) as absent:
        absent.bind(("127.0.0.1", 0))
        absent.settimeout(TIMEOUT)
        seed = "{}:{}".format(*absent.getsockname())
        return processes.start(*command, seed), *absent.recvfrom(1_500), seed


@pytest.fixture
def joiner(processes: Processes, example: Path):
    """A socket, a join request in its name, and the free address that the request is for."""
    member, request, addr, seed = first_request(processes, example, ANY_PORT)
    member.kill()
    member.wait()
    with socket.socket(type=socket.SOCK_DGRAM) as sender:
        sender.bind(addr)
        sender.settimeout(TIMEOUT)
        yield sender, request, seed


def test_response_does_not_wait_for_later_datagrams(processes, example, joiner, tmp_path) -> None:
    sender, request, seed = joiner
    # The log is a full pipe, so the member blocks when it rejects a datagram.
    os.mkfifo(log := tmp_path / "log")
    with open(os.open(log, os.O_RDWR | os.O_NONBLOCK), "wb", buffering=0) as pipe:
        while pipe.write(bytes(4_096)):
            pass
        command = "sh", "-c", 'exec "$@" 2>"$0"', log, example, seed
        member, _, addr, _ = first_request(processes, *command)

        member.send_signal(signal.SIGSTOP)
        os.waitpid(member.pid, os.WUNTRACED)
        sender.sendto(request, addr)
        sender.sendto(bytes(40), addr)
        member.send_signal(signal.SIGCONT)
        assert sender.recvfrom(1_500)[1] == addr


def test_junk_is_logged_ever_more_rarely(processes: Processes, example: Path, joiner) -> None:
    sender, request, seed = joiner
    member, _, addr, _ = first_request(processes, example, seed)
    for _ in range(100):
        sender.sendto(bytes(40), addr)
    # The response shows that the member has read the junk.
    sender.sendto(request, addr)
    sender.recv(1_500)
    assert member.output().count("rejected") == 7
