"""What a forked child or a failed join closes, and what it leaves alone."""

import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest
from conftest import PRELUDE, Program
from loopback import OWN_HOST

# uWSGI forks without Python's hooks. This skips only those of the package, because the C function
# `fork` can hang the child whenever another thread is waiting for the GIL.
OPTIONAL_HOOKS = """
import asyncio, os, random

def register_at_fork(register=os.register_at_fork, **hooks):
    for when, hook in hooks.items():
        register(**{when: lambda hook=hook: has_hooks and hook()})

def fork_without_hooks():
    global has_hooks
    has_hooks = False
    child = os.fork()
    has_hooks = True
    return child

has_hooks = True
os.register_at_fork = register_at_fork
"""

HELPERS = """
import socket, threading
from contextlib import suppress

host, directory, *seeds = sys.argv[1:]
folder = os.path.join(directory, "members")
link = os.path.join(directory, "link")

def start(addr=f"{host}:0", transport="udp,tcp", **options):
    # No peer is declared down, so that a leave waits for a silent one.
    return blocking.join(addr, transport=transport, folder=folder, profile="wan", **options)

def port_of(node):
    return int(node.addr.split(":")[1])

def link_lock_file(node):
    # The link stands for a new file that gets the inode of the lock file, as it does on ext4.
    os.link(os.path.join(folder, node.addr), link)

def open_link():
    # One of them gets the lock file's descriptor too, if that is free.
    return [os.open(link, os.O_RDONLY) for _ in range(30)]

def serve(addr, **options):
    with socket.create_server(addr, **options) as server:
        client = socket.create_connection(addr)
        accepted, _ = server.accept()
    accepted.setblocking(False)
    return [client.detach(), accepted.detach()]

def is_free(port):
    with socket.socket(type=socket.SOCK_DGRAM) as udp, suppress(OSError):
        udp.bind((host, port))
        socket.create_server((host, port)).close()
        return True
    return False

def wait_until(condition):
    while not condition():
        time.sleep(0.01)

def fork(files):
    # Prints how many of the files a child has lost. The child lives as long as this process.
    parent, child = socket.socketpair()
    if os.fork() == 0:
        parent.close()
        child.send(b"%d" % sum(not os.path.exists(f"/dev/fd/{file}") for file in files))
        child.recv(1)
        os._exit(0)
    print("lost", parent.recv(10).decode(), flush=True)
    parent.detach()
"""

RUNNING = """
node = start()
link_lock_file(node)
fork(open_link())
node.leave()
assert is_free(port_of(node))
"""

LEFT = """
node = start()
link_lock_file(node)
node.leave()
fork(open_link() + serve((host, port_of(node))))
"""

DROPPED = """
node = start()
link_lock_file(node)
port = port_of(node)
del node
wait_until(lambda: threading.active_count() == 1)
fork(open_link() + serve((host, port)))
"""

# The blocked thread holds the node in the moment between its stop and its removal from the package.
JUST_STOPPED = """
node = start(name="web1")
link_lock_file(node)
port, changes = port_of(node), node._native.listen()
with logging.lastResort.lock:
    node.set_tag("name", "web2")
    del node
    while foca_cluster._waiting.wait(changes):
        pass
    fork(open_link() + serve((host, port)))
"""

FAILED_TO_START = """
def fail(thread):
    global port
    (name,) = os.listdir(folder)
    os.link(os.path.join(folder, name), link)
    port = int(name.split(":")[1])
    raise RuntimeError

threading.Thread.start = fail
with suppress(RuntimeError):
    start()
assert os.listdir(folder) == []
fork(open_link() + serve((host, port)))
"""

# The process in the middle still lists the node as it was at the first fork.
FORKED_TWICE = """
node = start()
link_lock_file(node)
if fork_without_hooks():
    os.wait()
else:
    os.closerange(3, 1024)
    fork(open_link())
    os._exit(0)
"""

# With a default timeout, Python makes each socket that it wraps non-blocking.
UDP_ON_THE_SAME_PORT = """
node = start(transport="tcp")
udp = socket.socket(type=socket.SOCK_DGRAM)
udp.bind((host, port_of(node)))
udp.connect(udp.getsockname())
socket.setdefaulttimeout(60)
for is_blocking in (False, True):
    udp.setblocking(is_blocking)
    fork([udp.fileno()])
    assert os.get_blocking(udp.fileno()) == is_blocking
"""

# The peer is stopped, so the leave waits for it to acknowledge the event.
LEAVING = """
node = start(seeds=seeds, tags={})
link_lock_file(node)
node.ready()
os.kill(int(node.query(seeds[0], "pid", timeout=60)), signal.SIGSTOP)
with suppress(TimeoutError):
    while True:
        node.query(seeds[0], "pid", timeout=0.1)
node.send_event("deploy")
node._begin_leave(1)
fork(open_link())
assert node.leave() is False
assert is_free(port_of(node))
"""

PEER = """
node = blocking.join("127.0.0.1:0", profile="wan", tags={})
node.serve(lambda query: str(os.getpid()))
print(node.addr, flush=True)
signal.pause()
"""

OTHER_FAMILY = """
node = start("0.0.0.0:7000", advertise=host, plaintext="send")
fork(serve(("::1", 7000), family=socket.AF_INET6))
"""


@pytest.fixture
def python(run: Callable[..., Program]) -> Callable[..., Program]:
    """Start a Python program that can also ``fork_without_hooks()``."""
    prelude = OPTIONAL_HOOKS + PRELUDE
    return lambda code, *args: run(sys.executable, "-Wignore", "-c", prelude + code, *args)


def assert_no_file_is_lost(program: Program) -> None:
    out, errors = program.communicate(timeout=60)
    assert (program.returncode, set(out.splitlines())) == (0, {"lost 0"}), errors


@pytest.mark.parametrize(
    "case",
    [
        pytest.param(RUNNING, id="running"),
        pytest.param(LEFT, id="left"),
        pytest.param(DROPPED, id="dropped"),
        pytest.param(JUST_STOPPED, id="just stopped"),
        pytest.param(FAILED_TO_START, id="failed to start"),
        pytest.param(FORKED_TWICE, id="forked twice"),
        pytest.param(UDP_ON_THE_SAME_PORT, id="UDP on the same port"),
    ],
)
def test_child_keeps_the_files_of_the_application(
    python: Callable[..., Program], tmp_path: Path, case: str
) -> None:
    assert_no_file_is_lost(python(HELPERS + case, OWN_HOST, str(tmp_path)))


def test_child_of_a_leaving_node_keeps_the_files_but_not_the_port(
    python: Callable[..., Program], tmp_path: Path
) -> None:
    peer = python(PEER)
    assert peer.stdout is not None
    seed = peer.stdout.readline().strip()
    assert_no_file_is_lost(python(HELPERS + LEAVING, OWN_HOST, str(tmp_path), seed))


def test_child_keeps_a_connection_in_the_other_ip_family(
    run: Callable[..., Program], tmp_path: Path
) -> None:
    # A wildcard address needs a network namespace, which a user namespace allows without root.
    setup = 'ip link set lo up && ip -6 address show lo | grep -q ::1 && exec "$@"'
    isolated = ["env", "unshare", "--map-root-user", "--net", "sh", "-c", setup, "sh"]
    if subprocess.run([*isolated, "true"], check=False).returncode != 0:
        assert "FOCA_TEST_NO_SKIP" not in os.environ
        pytest.skip("needs user namespaces, IPv6, `unshare` and `ip`")
    code = PRELUDE + HELPERS + OTHER_FAMILY
    assert_no_file_is_lost(run(*isolated, sys.executable, "-c", code, "127.0.0.1", str(tmp_path)))


IN_CHILD = """
def in_child(function):
    if child := fork_without_hooks():
        sys.exit(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
    function()
"""

JOINS = """
def work():
    with join(seeds=[node.addr]) as own:
        print(len(own.wait_for_members(2, timeout=20)))

node = join()
in_child(work)
"""

# The job's timeout is far longer than the test waits.
PARENT_HAS_A_JOB = """
node = join()
node.set_tag("role", "worker")
node.election(quorum=1, role="worker").every(3600, abs, timeout=600)
in_child(node.leave)
"""

# After the C function `fork`, the parent's threads seem to run forever, so each wait for one lasts
# until its timeout. Here they count as stopped, so the child prints the waits instead.
PARENT_HAS_A_LOG_THREAD = """
import threading

def work():
    global own, threads
    own = join()
    threads = threading.enumerate()
    threading.Thread.join = lambda thread, timeout: print(thread in inherited)

node = join()
inherited = threading.enumerate()
in_child(work)
"""

# The daemon's files get the numbers of all descriptors that it has closed.
DAEMON = """
def work():
    os.closerange(3, 1024)
    files = [os.open(os.devnull, os.O_RDONLY) for _ in range(30)]
    with join() as own:
        own.ready()
        print(all(os.path.samestat(os.fstat(file), os.stat(os.devnull)) for file in files))

with join() as node:
    node.ready()
in_child(work)
"""


@pytest.mark.parametrize(
    ("case", "expected"),
    [
        pytest.param(JOINS, "2\n", id="joins"),
        pytest.param(PARENT_HAS_A_JOB, "", id="waits for no job of its parent"),
        pytest.param(PARENT_HAS_A_LOG_THREAD, "False\n", id="waits only for its own log"),
        pytest.param(DAEMON, "True\n", id="keeps reopened files"),
    ],
)
def test_child_without_hooks(python: Callable[..., Program], case: str, expected: str) -> None:
    program = python(IN_CHILD + case)
    out, errors = program.communicate(timeout=30)
    assert (program.returncode, out) == (0, expected), errors


# Python runs the handler of a signal that arrived during a native call when that call returns.
SIGNAL_DURING_START = """
def interrupt(frame, event, arg):
    if event == "return" and frame.f_code.co_name == "start":
        raise KeyboardInterrupt

sys.setprofile(interrupt)
with suppress(KeyboardInterrupt):
    start()
    sys.exit("not interrupted")
wait_until(lambda: not os.listdir(folder))
"""

SIGNAL_AFTER_START = """
def interrupt(thread):
    raise KeyboardInterrupt

threading.Thread.start = interrupt
try:
    start()
except KeyboardInterrupt:
    sys.exit(len(os.listdir(folder)))
sys.exit("not interrupted")
"""


@pytest.mark.parametrize("case", [SIGNAL_DURING_START, SIGNAL_AFTER_START], ids=["during", "after"])
def test_interrupted_join_leaves_no_member(
    python: Callable[..., Program], tmp_path: Path, case: str
) -> None:
    assert python(HELPERS + case, OWN_HOST, str(tmp_path)).wait(timeout=20) == 0
