"""Fixtures that run local nodes and subprocesses."""

import os
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import suppress

import pytest
from foca_cluster import Change, blocking

Program = subprocess.Popen[str]
Changes = Iterator[Change | None]


def started(node: blocking.Node) -> Changes:
    """Start watching, and skip the initial change."""
    changes = node.watch(timeout=20)
    first = next(changes)
    assert first is not None
    assert first.kind == "up"
    return changes


def history(changes: Changes, addr: str, last: str) -> list[str]:
    """Return the kinds of changes of a member up to ``last``."""
    kinds: list[str] = []
    for change in changes:
        assert change is not None, f"{addr} went through {kinds}, and not {last}"
        if change.member.addr == addr:
            kinds.append(change.kind)
            if change.kind == last:
                break
    return kinds


PRELUDE = """
import asyncio, logging, os, signal, sys, time
import foca_cluster
from foca_cluster import Change, blocking

# Shells start background jobs with Ctrl-C ignored.
signal.signal(signal.SIGINT, signal.default_int_handler)
# Ignore the stall warnings that a loaded machine causes.
logging.getLogger("foca_cluster").addFilter(lambda line: "stalled" not in line.getMessage())

def join(addr="127.0.0.1:0", seeds=sys.argv[1:]):
    return blocking.join(addr, seeds=seeds, profile="local")
"""


@pytest.fixture
def run() -> Iterator[Callable[..., Program]]:
    """Start programs that are killed at the end of the test, with their children.

    None of them may crash, even if the test did not notice.
    """
    programs: list[Program] = []
    env = {**os.environ, "PYTHONFAULTHANDLER": "1"}

    def start(*command: str) -> Program:
        program = subprocess.Popen(
            command,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            env=env,
            start_new_session=True,
        )
        programs.append(program)
        return program

    yield start
    for program in programs:
        # macOS raises `PermissionError` for a group that has already exited.
        with suppress(ProcessLookupError, PermissionError):
            os.killpg(program.pid, signal.SIGKILL)
    errors = "\n".join(program.communicate()[1] for program in programs)
    # pytest shows this only if the test fails.
    print(errors, file=sys.stderr)
    assert "panicked at" not in errors
    assert "Fatal Python error" not in errors


@pytest.fixture
def python(run: Callable[..., Program]) -> Callable[..., Program]:
    """Start a Python program that can ``join()``. Its arguments are seeds."""
    return lambda code, *seeds: run(sys.executable, "-Wignore", "-c", PRELUDE + code, *seeds)


@pytest.fixture
def agent() -> str:
    """Return the agent binary: ``FOCA_AGENT_PROGRAM``, or the one on PATH."""
    return os.environ.get("FOCA_AGENT_PROGRAM", "foca-agent")
