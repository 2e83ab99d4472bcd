"""Default addresses and detection of the advertised one, each in its own network namespace."""

import os
import signal
import subprocess
import sys
from collections.abc import Callable

import pytest
from conftest import PRELUDE, Program

UNSHARE = ["unshare", "--net", "sh", "-c"]

NETWORK = """
set -e
ip link set lo up
ip link add eth0 type veth peer name eth1
for n in 0 1; do ip link set eth$n up; ip addr add 10.$n.0.5/24 dev eth$n; done
"""

JOIN = """
def join(*args, **options):
    return blocking.join(*args, secret="5a" * 32, **options)
"""


@pytest.fixture
def host(run: Callable[..., Program]) -> Callable[[str], Program]:
    """Start a Python program on a host with the addresses 10.0.0.5 and 10.1.0.5."""
    if subprocess.run(["env", *UNSHARE, NETWORK], check=False).returncode != 0:
        assert "FOCA_TEST_NO_SKIP" not in os.environ
        pytest.skip("needs root, `unshare` and `ip`")
    python = [*UNSHARE, NETWORK + 'exec "$@"', "sh", sys.executable, "-c"]
    return lambda code: run(*python, PRELUDE + JOIN + code)


def test_addresses_have_defaults_and_are_detected(host: Callable[[str], Program]) -> None:
    program = host("""
for arguments in [
    {},
    {"addr": "0.0.0.0", "seeds": ["127.0.0.1:1", "10.1.0.9"], "join_timeout": 0},
    {"advertise": "eth0"},
    {"addr": "0.0.0.0:9", "advertise": "10.1.0.0/16"},
    {"addr": "0.0.0.0", "seeds": ["10.0.0.9", "10.1.0.9"]},
    {"addr": "0.0.0.0", "seeds": ["10.2.0.9"], "join_timeout": 0.3},
]:
    try:
        with join(**arguments) as node:
            print(node.addr)
    except (TimeoutError, ValueError) as error:
        print(repr(error))
""")
    assert program.stdout is not None
    *addrs, ambiguous, no_route = program.stdout.read().splitlines()
    assert addrs == ["127.0.0.1:7946", "10.1.0.5:7946", "10.0.0.5:7946", "10.1.0.5:9"]
    for words in ["ValueError", "10.0.0.5 (eth0)", "10.1.0.5 (eth1)", "advertise="]:
        assert words in ambiguous
    assert no_route.startswith("TimeoutError")
    assert "10.2.0.9:7946" in no_route


def test_only_address_is_used_while_the_seed_does_not_resolve(
    host: Callable[[str], Program],
) -> None:
    program = host("""
import subprocess

logging.basicConfig()
try:
    join("0.0.0.0", seeds=["cache.invalid"], join_timeout=0)
except TimeoutError as error:
    print(error)
subprocess.run("ip addr flush dev eth1".split(), check=True)
with join("0.0.0.0", seeds=["cache.invalid"], join_timeout=0, may_start_alone=True) as node:
    print("ready as", node.ready(60)[0].addr, flush=True)
    # An exit would not wait for the thread that logs.
    signal.pause()
""")
    assert program.stdout is not None
    assert program.stderr is not None
    assert program.stdout.readline().startswith("set `advertise` to")
    assert program.stdout.readline() == "ready as 10.0.0.5:7946\n"
    assert any("the seed cache.invalid:7946 does not resolve" in line for line in program.stderr)


def test_waiting_for_a_route_is_logged_and_interruptible(host: Callable[[str], Program]) -> None:
    program = host("""
logging.basicConfig(stream=sys.stdout)
try:
    join("0.0.0.0", seeds=["10.2.0.9"], join_timeout=60)
except KeyboardInterrupt:
    sys.exit(7)
""")
    assert program.stdout is not None
    assert "without a route to a seed" in program.stdout.readline()
    program.send_signal(signal.SIGINT)
    assert program.wait(20) == 7


def test_detected_address_follows_the_routes(host: Callable[[str], Program]) -> None:
    program = host("""
import subprocess

subprocess.run("ip route add default dev eth0".split(), check=True)
with join("0.0.0.0", seeds=["10.2.0.9"], join_timeout=0) as node:
    assert node.addr == "10.0.0.5:7946"
    subprocess.run("ip route add 10.2.0.0/24 dev eth1".split(), check=True)
    while node.addr != "10.1.0.5:7946":
        time.sleep(0.05)
""")
    assert program.wait(20) == 0


def test_advertised_address_is_used(host: Callable[[str], Program]) -> None:
    program = host("""
with join("0.0.0.0:0", advertise="127.0.0.1:0") as node:
    assert node.addr.startswith("127.0.0.1:")
    assert not node.addr.endswith(":0")
""")
    assert program.wait(20) == 0


def test_folder_follows_the_detected_address(host: Callable[[str], Program]) -> None:
    program = host("""
import subprocess, tempfile

subprocess.run("ip route add default dev eth0".split(), check=True)
with tempfile.TemporaryDirectory() as folder:
    with join("0.0.0.0", seeds=["10.2.0.9"], folder=folder) as node:
        subprocess.run("ip route add 10.2.0.0/24 dev eth1".split(), check=True)
        while os.listdir(folder) != ["10.1.0.5:7946"]:
            time.sleep(0.05)
""")
    assert program.wait(20) == 0


def test_member_without_a_secret_starts_only_on_loopback(host: Callable[[str], Program]) -> None:
    program = host("""
for arguments in [
    {"addr": "127.0.0.2"},
    {"addr": "10.0.0.5", "plaintext": "send"},
    {"addr": "10.0.0.5"},
    {"addr": "0.0.0.0", "advertise": "127.0.0.1"},
]:
    try:
        with blocking.join(**arguments) as node:
            print(node.addr)
    except ValueError as error:
        print(error)
""")
    assert program.stdout is not None
    *addrs, bound, wildcard = program.stdout.read().splitlines()
    assert addrs == ["127.0.0.2:7946", "10.0.0.5:7946"]
    for error in (bound, wildcard):
        assert error.index("secret=") < error.index('plaintext="send"')
