"""Overflow of the log queue."""

import os
import re
import shutil
import subprocess
import sys

import pytest

UNREAD_LOG = """
import sys, time
from foca_cluster import _native

seeds = [f"missing{n}.invalid:7000" for n in range(70)]
unset = dict.fromkeys(["folder", "cluster", "secret", "plaintext", "advertise", "name", "meta"])
unset |= dict.fromkeys(["probe_interval", "datagram_size", "retain_failed"])
numbers = {"pause_tolerance": 0, "join_timeout": 5, "retain_departed": 0, "random_seed": 1}
texts = {"addr": "127.0.0.1:0", "transport": "udp", "profile": "local"}
node = _native.Node({"seeds": seeds, **texts, **unset, **numbers})
time.sleep(4)
*lines, last = node.log.poll()
print(len(lines))
print(last)
"""


def test_lost_warnings_are_counted() -> None:
    # Use a network namespace, so that DNS lookups reach no server.
    isolated = ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"]
    if not shutil.which("unshare") or subprocess.run([*isolated, "true"], check=False).returncode:
        assert "FOCA_TEST_NO_SKIP" not in os.environ
        pytest.skip("needs root, `unshare` and `ip`")
    command = [*isolated, sys.executable, "-c", UNREAD_LOG]
    program = subprocess.run(command, capture_output=True, text=True, timeout=50, check=True)
    unread, last = program.stdout.splitlines()
    assert unread == "64"
    # A busy machine can add stall warnings.
    assert re.fullmatch(r"further warnings that were lost: [6-9]", last)
