"""The asyncio API."""

import asyncio
import gc
import time
from collections.abc import AsyncIterator
from pathlib import Path

import foca_cluster
import pytest
from foca_cluster import Change, Node, blocking
from loopback import OWN_ADDR

ANY = "127.0.0.1:0"


def join(*seeds: str, addr: str = ANY) -> Node:
    return foca_cluster.join(addr, seeds=seeds, profile="local")


async def until(changes: AsyncIterator[Change], kind: str, addr: str) -> list[str]:
    """Return the kinds of changes of a member up to ``kind``."""
    kinds: list[str] = []
    while kind not in kinds:
        change = await asyncio.wait_for(anext(changes), 20)
        if change.member.addr == addr:
            kinds.append(change.kind)
    return kinds


def test_members_join_and_leave() -> None:
    async def main() -> None:
        async with join() as one:
            async with join(one.addr) as other:
                members = await other.wait_for_members(2, timeout=10)
                assert {member.addr for member in members} == {one.addr, other.addr}
                assert [member.addr for member in members if member.is_me] == [other.addr]
                assert members == tuple(sorted(members, key=lambda member: member.port))
                gone = other.addr
            # The leave notice may have arrived already.
            async for _ in one.watch():
                if gone not in [member.addr for member in one.members]:
                    break

    asyncio.run(main())


def test_all_listeners_see_a_change() -> None:
    async def main() -> None:
        async with join() as node:
            listeners = [node.watch() for _ in range(100)]
            for listener in listeners:
                assert (await anext(listener)).member.is_me
            waiting = [asyncio.ensure_future(anext(listener)) for listener in listeners]
            async with join(node.addr) as other:
                changes = await asyncio.wait_for(asyncio.gather(*waiting), 10)
                assert {(change.kind, change.member.addr) for change in changes} == {
                    ("up", other.addr)
                }

    asyncio.run(main())


def test_cancelled_wait_does_not_affect_others() -> None:
    async def main() -> None:
        async with join() as node:
            with pytest.raises(TimeoutError, match=r"not 2 members after 0\.1 s, only 127"):
                await node.wait_for_members(2, timeout=0.1)
            waiting = asyncio.create_task(node.wait_for_members(2))
            cancelled = asyncio.create_task(node.wait_for_members(2))
            await asyncio.sleep(0.05)
            cancelled.cancel()
            async with join(node.addr):
                assert len(await asyncio.wait_for(waiting, 10)) == 2
            assert cancelled.cancelled()

    asyncio.run(main())


def test_iterators_survive_a_timeout() -> None:
    async def main() -> None:
        async with join() as node:
            changes = node.watch()
            events = node.events()
            queries = node.queries()
            assert (await anext(changes)).member.is_me
            for iterator in (changes, events, queries):
                with pytest.raises(asyncio.TimeoutError):
                    await asyncio.wait_for(anext(iterator), 0.01)
            node.send_event("deploy", "v2")
            assert (await asyncio.wait_for(anext(events), 20)).payload == b"v2"
            async with join(node.addr) as other:
                assert await until(changes, "up", other.addr) == ["up"]

    asyncio.run(main())


def test_iterator_keeps_the_node_alive_until_closed() -> None:
    async def main() -> None:
        async with join() as node:
            mine = node.watch()
            assert (await anext(mine)).member.is_me
            changes = join(node.addr).watch()
            gc.collect()
            other = (await asyncio.wait_for(anext(mine), 20)).member.addr
            assert (await anext(changes)).kind == "up"
            waiting = asyncio.create_task(anext(mine))
            await asyncio.sleep(0)
            with pytest.raises(RuntimeError, match="another task"):
                await anext(mine)
            await changes.aclose()  # type: ignore[attr-defined]
            with pytest.raises(StopAsyncIteration):
                await anext(changes)
            gc.collect()
            assert (await asyncio.wait_for(waiting, 20)).member.addr == other

    asyncio.run(main())


def test_waiting_does_not_block_the_event_loop() -> None:
    async def main() -> None:
        async with join() as node:
            waiting = asyncio.create_task(node.wait_for_members(2))
            for _ in range(100):
                await asyncio.sleep(0.001)
            assert not waiting.done()
            waiting.cancel()

    asyncio.run(main())


def test_busy_interpreter_still_acks_probes() -> None:
    async def main() -> None:
        async with join() as one, join(one.addr):
            await one.wait_for_members(2, timeout=10)
            # A busy machine can make a probe fail, but not in each attempt.
            for _ in range(5):
                before = one.stats()
                # One call that holds the GIL for several probe periods.
                sum(range(100_000_000))
                after = one.stats()
                if after["probes_failed"] == before["probes_failed"]:
                    break
            assert after["probes_failed"] == before["probes_failed"]
            assert after["probes_started"] > before["probes_started"] + 1

    asyncio.run(main())


def test_leaving_ends_iterator_and_frees_port() -> None:
    async def main() -> None:
        for _ in range(20):
            node = join(addr=OWN_ADDR)
            addr = node.addr
            changes = node.watch()
            assert (await anext(changes)).kind == "up"
            await node.leave()
            assert [change.kind async for change in changes] in ([], ["left"])
            with pytest.raises(foca_cluster.EndedError, match="has left"):
                await node.wait_for_members(2)
            async with join(addr=addr):
                pass

    asyncio.run(main())


def test_garbage_collected_node_leaves_gracefully() -> None:
    async def main() -> None:
        async with join() as node:
            changes = node.watch()
            assert (await anext(changes)).member.is_me
            other = join(node.addr)
            await other.wait_for_members(2, timeout=10)
            addr = other.addr
            assert await until(changes, "up", addr) == ["up"]
            del other
            gc.collect()
            assert (await until(changes, "left", addr))[-1] == "left"

    asyncio.run(main())


def test_waiting_leaks_no_file_descriptors() -> None:
    def files() -> int:
        gc.collect()
        return len(list(Path("/dev/fd").iterdir()))

    with blocking.join(ANY, profile="local") as other:
        without = files()
        node = join(other.addr)
        before = files()
        for _ in range(20):
            with pytest.raises(TimeoutError):
                asyncio.run(node.wait_for_members(3, timeout=0.01))
        # Nodes from earlier tests may have closed descriptors in the meantime.
        assert files() <= before
        assert len(asyncio.run(node.wait_for_members(2, timeout=10))) == 2
        asyncio.run(node.leave())
        del node
        while files() > without:
            time.sleep(0.01)


def test_wait_for_members_needs_an_active_member() -> None:
    async def main() -> None:
        async with join() as one, join(one.addr) as other:
            assert len(await one.wait_for_members(1, timeout=0)) >= 1
            await one.wait_for_members(2, timeout=10)
            await one.leave()
            with pytest.raises(foca_cluster.EndedError, match="has left"):
                await one.wait_for_members(1)
            assert other.addr in [member.addr for member in one.members]

    asyncio.run(main())
