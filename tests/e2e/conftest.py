"""The fixtures that all suites share: a network namespace, and processes that end with the test."""

import ctypes
import os
import shutil
import subprocess
import tempfile

import pytest
from support.environment import AGENT, ROOT, require
from support.processes import Processes

CLONE_NEWNET = 0x4000_0000


def pytest_runtest_setup(item):
    for marker in item.iter_markers("needs"):
        for program in marker.args:
            require(program, shutil.which(program))


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item, call):
    """Adds the end of each process's log to a failure."""
    report = yield
    if report.failed and call.when != "teardown" and "processes" in item.funcargs:
        for process in item.funcargs["processes"].started:
            tail = "\n".join(process.output().splitlines()[-12:])
            report.sections.append((" ".join(map(str, process.args))[-200:], tail))
    return report


@pytest.fixture
def network():
    """Moves the test to a new network namespace, where it can use any port and the firewall.

    Threads and processes that the test starts inherit it.
    """
    require("tests/e2e/run, `unshare`, `ip` and namespaces", os.getenv("FOCA_TEST_IS_ISOLATED"))
    # `os.unshare` needs Python 3.12.
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "cannot create a network namespace")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)


@pytest.fixture(scope="session")
def built_agent():
    if not os.getenv("FOCA_AGENT_PROGRAM"):
        subprocess.run(["cargo", "build", "--quiet", "--bin=foca-agent"], cwd=ROOT, check=True)
    assert shutil.which(AGENT), f"{AGENT} is not a program"


@pytest.fixture
def processes(built_agent, monkeypatch):
    """Starts processes in a new working directory, and kills them after the test."""
    # `tmp_path` is too long for Unix sockets, and other users cannot enter it.
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as directory:
        monkeypatch.chdir(directory)
        processes = Processes()
        yield processes
        processes.kill_all()
