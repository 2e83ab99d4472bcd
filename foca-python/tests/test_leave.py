"""A graceful leave, and strict readiness."""

import os
import socket
import time
from collections.abc import Callable

import pytest
from conftest import Program
from foca_cluster import blocking
from loopback import OWN_HOST

ANY = "127.0.0.1:0"


def test_event_before_a_leave_arrives() -> None:
    with blocking.join(ANY, profile="local", tags={}) as staying:
        events = staying.events(timeout=20)
        leaving = blocking.join(ANY, seeds=[staying.addr], profile="local", tags={})
        leaving.ready(timeout=20)
        leaving.send_event("deploy", "v2")
        assert leaving.leave() is True
        event = next(events)
        assert event is not None
        assert (event.name, event.payload) == ("deploy", b"v2")


def test_failed_flush_is_reported(
    python: Callable[..., Program], caplog: pytest.LogCaptureFixture
) -> None:
    node = blocking.join(ANY, profile="wan", tags={})
    code = "node = blocking.join('127.0.0.1:0', seeds=sys.argv[1:], tags={}); node.ready()\n"
    peer = python(code + "print(flush=True); os.kill(os.getpid(), signal.SIGSTOP)", node.addr)
    assert peer.stdout is not None
    peer.stdout.readline()
    os.waitpid(peer.pid, os.WUNTRACED)
    node.send_event("deploy")
    assert node.leave(timeout=0.3) is False
    deadline = time.monotonic() + 20
    while "leave is incomplete" not in caplog.text:
        assert time.monotonic() < deadline
        time.sleep(0.01)


def test_unreachable_seeds_outlast_the_join_timeout() -> None:
    with socket.socket(type=socket.SOCK_DGRAM) as silent:
        silent.bind((OWN_HOST, 0))
        seed = f"{OWN_HOST}:{silent.getsockname()[1]}"
        node = blocking.join(
            ANY, seeds=[seed], profile="local", join_timeout=0.1, may_start_alone=True
        )
        node.ready(timeout=20)
        assert node.unreachable_seeds == [seed]
    with node, blocking.join(seed, seeds=[node.addr], profile="local"):
        node.wait_for_members(2, timeout=20)
        assert node.unreachable_seeds == []
