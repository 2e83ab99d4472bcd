"""The blocking API."""

import os
import signal
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest
from conftest import Program, history, started
from foca_cluster import EndedError, Member, blocking
from loopback import OWN_ADDR

ANY = "127.0.0.1:0"


def join(*seeds: str) -> blocking.Node:
    return blocking.join(ANY, seeds=seeds, profile="local")


def test_members_join_and_leave() -> None:
    with join() as one:
        with join(one.addr) as other:
            assert len(other.wait_for_members(2, timeout=10)) == 2
            one.wait_for_members(2, timeout=10)
            changes = one.watch()
            first = {next(changes).member.addr, next(changes).member.addr}
            assert first == {one.addr, other.addr}
            addr = other.addr
        # On a busy machine it may be suspected first.
        gone = next(change for change in changes if change.kind == "left")
        assert gone.member.addr == addr
        assert str(gone) == f"{addr} left"
    assert all(change.member.is_me for change in changes)


def test_watch_yields_none_after_a_timeout() -> None:
    with join() as node:
        changes = node.watch(timeout=0.05)
        first = next(changes)
        assert first is not None
        assert first.kind == "up"
        before = time.monotonic()
        assert [next(changes), next(changes)] == [None, None]
        assert time.monotonic() - before >= 0.1
        with pytest.raises(TimeoutError):
            node.wait_for_members(2, timeout=0.05)


def test_waiting_does_not_block_other_threads() -> None:
    with join() as node:
        waiting = threading.Thread(target=node.wait_for_members, args=(2,))
        waiting.start()
        with join(node.addr):
            waiting.join(timeout=10)
            assert not waiting.is_alive()


def test_threads_share_a_node() -> None:
    before = sys.getswitchinterval()
    sys.setswitchinterval(1e-6)
    try:
        with ThreadPoolExecutor(8) as threads:
            nodes = list(threads.map(lambda _: join(), range(32)))
            for node in nodes:
                assert all(threads.map(lambda node: node.members, [node] * 32))
                threads.submit(node.leave)
    finally:
        sys.setswitchinterval(before)


def test_failed_join_is_logged_on_both_sides(caplog: pytest.LogCaptureFixture) -> None:
    def lines(words: str) -> list[str]:
        return [record.message for record in caplog.records if words in record.message]

    with (
        blocking.join(ANY, secret="a" * 64) as bank,
        blocking.join(ANY, seeds=[bank.addr], join_timeout=1),
    ):
        while not (lines("no answer for") and lines("datagrams were rejected")):
            time.sleep(0.01)
        assert f" from {bank.addr}: " in lines("no answer for")[0]


@pytest.mark.parametrize("is_waiting", [False, True])
def test_election_without_candidates_is_logged(
    caplog: pytest.LogCaptureFixture, *, is_waiting: bool
) -> None:
    with blocking.join(ANY, profile="fast", tags={"role": "worker"}) as node:
        election = node.election(quorum=1, role="wroker")
        deadline = time.monotonic() + 10
        while "too few active members" not in caplog.text:
            assert time.monotonic() < deadline
            if is_waiting:
                with pytest.raises(TimeoutError):
                    election.elected(timeout=0.1)
            else:
                assert election.leadership is None
                time.sleep(0.01)


def test_long_delay_of_a_tag_change_is_logged(caplog: pytest.LogCaptureFixture) -> None:
    with ExitStack() as stack:
        seed = stack.enter_context(join())
        nodes = [seed, *(stack.enter_context(join(seed.addr)) for _ in range(5))]
        deadline = time.monotonic() + 30
        while "exceed the rate limit" not in caplog.text:
            assert time.monotonic() < deadline
            for node in nodes:
                node.set_tag("load", os.urandom(30_000).hex())
            time.sleep(0.1)


def test_ctrl_c_interrupts_a_wait_and_leaves_gracefully(python: Callable[..., Program]) -> None:
    with join() as node:
        changes = started(node)
        waiting = "with join() as node: print('joined', flush=True); node.wait_for_members(3)"
        program = python(waiting, node.addr)
        members = node.wait_for_members(2, timeout=20)
        (addr,) = (member.addr for member in members if not member.is_me)
        assert history(changes, addr, "up") == ["up"]
        assert program.stdout is not None
        assert program.stdout.readline() == "joined\n"
        program.send_signal(signal.SIGINT)
        _, errors = program.communicate(timeout=10)
        assert "KeyboardInterrupt" in errors
        assert history(changes, addr, "left")[-1] == "left"


def test_member_has_host_and_port() -> None:
    member = Member("[2001:db8::5]:7000")
    assert (member.host, member.port) == ("2001:db8::5", 7000)
    assert Member("10.0.0.5:7000").host == "10.0.0.5"


def test_seeds_are_added_at_run_time() -> None:
    with (
        blocking.join("127.0.0.1:0", profile="local") as one,
        blocking.join("127.0.0.1:0", profile="local") as two,
        blocking.join("127.0.0.1:0", profile="local") as three,
    ):
        with pytest.raises(TypeError, match="list of addresses"):
            one.add_seeds(two.addr)
        for invalid in ["a b", "0.0.0.0", "[::1]:7000"]:
            with pytest.raises(ValueError, match="seed "):
                one.add_seeds([two.addr, invalid])
        assert len(one.members) == 1
        one.add_seeds(iter([two.addr, three.addr.replace("127.0.0.1", "localhost")]))
        assert len(one.wait_for_members(3, timeout=20)) == 3
    with pytest.raises(EndedError):
        one.add_seeds([two.addr])


def test_join_without_a_thread_releases_the_port(monkeypatch: pytest.MonkeyPatch) -> None:
    def fail(_: threading.Thread) -> None:
        msg = "can't start new thread"
        raise RuntimeError(msg)

    with blocking.join(OWN_ADDR, profile="local") as node:
        addr = node.addr
    with monkeypatch.context() as patch:
        patch.setattr(threading.Thread, "start", fail)
        with pytest.raises(RuntimeError, match="new thread"):
            blocking.join(addr, profile="local")
    with blocking.join(addr, profile="local") as node:
        assert node.addr == addr
