"""Sorting members by round-trip time."""

import asyncio
import signal
from collections.abc import Callable
from pathlib import Path

import foca_cluster
import pytest
from conftest import Program
from foca_cluster import Member, blocking

ANY = "127.0.0.1:0"
ABSENT = Member("127.0.0.1:1")


def test_nearest_returns_the_same_objects_with_this_node_first() -> None:
    with blocking.join(ANY) as first, blocking.join(ANY, seeds=[first.addr]) as second:
        first.wait_for_members(2, timeout=20)
        me, peer = Member(first.addr), Member(second.addr)
        ordered = first.nearest(iter([ABSENT, peer, me]))
        assert [id(member) for member in ordered] == [id(me), id(peer), id(ABSENT)]
        assert first.rtt(me) == 0
        assert 0 < (first.rtt(second.addr) or 0) < 1
        assert first.rtt(ABSENT) is None
        assert first.nearest([]) == []


def test_nearest_with_asyncio() -> None:
    async def main() -> None:
        async with (
            foca_cluster.join(ANY) as first,
            foca_cluster.join(ANY, seeds=[first.addr]) as second,
        ):
            members = await first.wait_for_members(2, timeout=20)
            ordered = await first.nearest(members)
            assert [member.addr for member in ordered] == [first.addr, second.addr]
            assert first.rtt(ordered[1])

    asyncio.run(main())


def test_waiting_calls_hold_no_file_descriptors(agent: str, run: Callable[..., Program]) -> None:
    def open_files() -> int:
        return len(list(Path("/dev/fd").iterdir()))

    async def main() -> None:
        async with foca_cluster.join(ANY) as node:
            peer = run(agent, "run", ANY, "--control", "none", "-a", node.addr)
            members = await node.wait_for_members(2, timeout=20)
            peer.send_signal(signal.SIGSTOP)
            before = open_files()
            calls = [asyncio.create_task(node.nearest(members)) for _ in range(100)]
            await asyncio.sleep(0)
            assert not any(call.done() for call in calls)
            assert open_files() < before + 10
            assert all(ordered[0].is_me for ordered in await asyncio.gather(*calls))

    asyncio.run(main())


def test_invalid_candidates_are_rejected() -> None:
    with blocking.join(ANY) as node:
        with pytest.raises(TypeError, match="list of members"):
            node.nearest(node.addr)
        with pytest.raises(TypeError, match="list of members"):
            node.nearest([7])  # type: ignore[type-var]
        with pytest.raises(ValueError, match="member"):
            node.nearest(["db1"])
        with pytest.raises(TypeError, match="member or an address"):
            node.rtt(None)  # type: ignore[arg-type]
