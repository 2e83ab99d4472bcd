"""Tests of foca-core's socket examples against a real agent, as projects of their own.

Each is built with only the dependencies that its header lists. The tests mostly wait, so run them
side by side: `tests/e2e/run -n 13 test_loops.py`.
"""

import fcntl
import os
import shutil
import signal
import socket
import subprocess
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from support.environment import AGENT, ROOT, TARGET
from support.processes import Process, Processes
from support.waiting import TIMEOUT, wait

pytestmark = pytest.mark.usefixtures("network")

PROJECTS = TARGET / "loops"
# Each test has a network of its own, so no other process can take these ports.
SEED, MEMBER, PEER = "127.0.0.1:9000", "127.0.0.1:9001", "127.0.0.1:9002"
JUNK = bytes(40)

# Twice the suspicion timeout of `lan` in a cluster of two.
PAUSE_SECONDS = 8
# From a peer's last response until it is declared down. The protocol needs about 7 s.
DETECTION_SECONDS = 12
# From Ctrl-C until the exit. The protocol needs about 1 s.
EXIT_SECONDS = 4

# Junk datagrams a second, or a pattern of `support/conditions.c`.
Traffic = int | str
TRAFFIC = [0, 30, 300, 3_000, "lockstep", "flood"]
TABLE = [(traffic, pause) for pause in ("pause", "no-pause") for traffic in TRAFFIC]
TABLE.append((0, "pause-after-read"))


@pytest.fixture(scope="session", params=["blocking_udp", "tokio_udp"])
def example(request, tmp_path_factory) -> Path:
    """Copies an example into a new project, and returns its executable."""
    name = request.param
    source = (ROOT / f"foca-core/examples/{name}.rs").read_text()
    # A pause tolerance would hide a loop that runs its timers before it reads its socket.
    intolerant = "Config::lan().with(|it| it.pause_tolerance = Default::default()).unwrap(),"
    assert "Config::lan()," in source
    source = source.replace("Config::lan(),", intolerant)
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
    assert member.wait(EXIT_SECONDS) == 0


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


def send_junk(count: int) -> None:
    with socket.socket(type=socket.SOCK_DGRAM) as sender:
        for _ in range(count):
            sender.sendto(JUNK, endpoint(MEMBER))


@contextmanager
def trickle(traffic: Traffic) -> Iterator[None]:
    """Sends junk to the member at an even pace, if `traffic` is a rate."""
    if isinstance(traffic, str) or traffic == 0:
        yield
        return

    is_done = threading.Event()

    def send() -> None:
        due = time.monotonic()
        with socket.socket(type=socket.SOCK_DGRAM) as sender:
            while not is_done.wait(due - time.monotonic()):
                sender.sendto(JUNK, endpoint(MEMBER))
                # Catching up after a delay would turn the trickle into a burst.
                due = max(due + 1 / traffic, time.monotonic())

    thread = threading.Thread(target=send)
    thread.start()
    try:
        yield
    finally:
        is_done.set()
        thread.join()


def start_under_conditions(processes: Processes, example: Path, traffic: Traffic) -> Process:
    source = Path(__file__).parent / "support/conditions.c"
    subprocess.check_call(["cc", "-shared", "-fPIC", "-o", "conditions.so", source])
    variables = "LD_PRELOAD=./conditions.so", f"TRAFFIC={traffic}"
    return processes.start("env", *variables, example, MEMBER, SEED)


def expect_event(member: Process, event: str, seconds: float) -> None:
    wait(f"the member reports {event}", lambda: event in member.output(), seconds)


def pause_before_refutation(member: Process, agent: Process, traffic: Traffic, pause: str) -> None:
    """Pauses the member past a suspect's deadline, while the refutation waits in its socket."""
    with trickle(traffic):
        stop(agent)
        expect_event(member, "MemberSuspect", DETECTION_SECONDS)

    if pause == "pause-after-read":
        Path("pause").touch()
        wait("the member stops", lambda: os.waitpid(member.pid, os.WUNTRACED | os.WNOHANG)[0])
    else:
        stop(member)

    # Junk surrounds the refutation, but fills the socket only after it has arrived.
    send_junk(100 if traffic else 0)
    agent.send_signal(signal.SIGCONT)
    time.sleep(PAUSE_SECONDS)
    send_junk(1_000 if traffic else 0)

    member.send_signal(signal.SIGCONT)
    assert member.wait_for("Member(Down|Refuted)")[1] == "Refuted"


def pause_with_full_socket(member: Process) -> None:
    """Pauses the member while its peer is healthy, because a flood would drop any refutation."""
    stop(member)
    send_junk(1_000)
    time.sleep(PAUSE_SECONDS)
    member.send_signal(signal.SIGCONT)


@pytest.mark.needs("cc")
@pytest.mark.parametrize(("traffic", "pause"), TABLE)
def test_traffic(processes: Processes, example: Path, traffic: Traffic, pause: str) -> None:
    """Checks one row of the table: with this traffic and pause, the loop keeps four promises."""
    # The agent tolerates just the pause, so it still declares a member down that stays silent.
    tolerance = 0 if pause == "no-pause" else PAUSE_SECONDS
    agent = start_agent(processes, SEED, f"--pause-tolerance={tolerance}s")
    member = start_under_conditions(processes, example, traffic)
    member.wait_for("MemberUp")
    agent.wait_for(f"member up {MEMBER}")

    if pause != "no-pause" and traffic == "flood":
        pause_with_full_socket(member)
    elif pause != "no-pause":
        pause_before_refutation(member, agent, traffic, pause)

    with trickle(traffic):
        # Neither declares the other down, although each has the time to detect a failure.
        time.sleep(DETECTION_SECONDS)
        assert "member down" not in agent.output()
        assert "MemberDown" not in member.output()
        # The junk did arrive.
        assert ("rejected" in member.output()) == bool(traffic)

        # A silent peer is detected.
        stop(agent)
        expect_event(member, "MemberDown", DETECTION_SECONDS)

        # Ctrl-C is obeyed. A member without a peer would leave without running its timers.
        peer = start_agent(processes, PEER, "--announce", MEMBER)
        peer.wait_for(f"member up {MEMBER}")
        member.wait_for(rf"MemberUp\(NodeId {{ addr: {PEER},")
        leave(member)
        peer.wait_for(f"member left {MEMBER}")
