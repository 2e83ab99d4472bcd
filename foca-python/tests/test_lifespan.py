"""ASGI lifespan integration."""

import asyncio
from collections.abc import Callable

import foca_cluster
import pytest
from conftest import Program
from fastapi import FastAPI
from foca_cluster import Node


def test_lifespan_runs_tasks_until_shutdown(caplog: pytest.LogCaptureFixture) -> None:
    seen: list[str] = []

    def join() -> Node:
        return foca_cluster.join("127.0.0.1:0", profile="local")

    async def follow(node: Node) -> None:
        seen.append(node.addr)
        try:
            await asyncio.sleep(60)
        finally:
            seen.append("cancelled")

    async def fail(node: Node) -> None:
        raise RuntimeError("no disk")

    async def main() -> None:
        app = FastAPI(lifespan=foca_cluster.lifespan(join, fail, follow))
        async with app.router.lifespan_context(app) as state:
            node = state["node"]
            await asyncio.sleep(0.1)
            assert seen == [node.addr]
        assert seen == [node.addr, "cancelled"]
        with pytest.raises(foca_cluster.EndedError, match="has left"):
            await node.ready()

    asyncio.run(main())
    # On a busy machine, the task may have been restarted.
    records = [record for record in caplog.records if record.exc_info]
    assert "restarts in 1 s" in records[0].message
    assert all("no disk" in str(record.exc_info) for record in records)


def join_alone() -> Node:
    return foca_cluster.join("127.0.0.1:0", profile="local")


@pytest.mark.parametrize(
    "error", [ConnectionError, foca_cluster.EndedError, asyncio.CancelledError]
)
def test_task_restarts_whatever_it_raised(error: type[BaseException]) -> None:
    runs: list[Node] = []

    async def main() -> None:
        restarted = asyncio.Event()

        async def work(node: Node) -> None:
            runs.append(node)
            if len(runs) == 1:
                raise error
            restarted.set()

        async with foca_cluster.lifespan(join_alone, work)(None):
            await asyncio.wait_for(restarted.wait(), 20)

    asyncio.run(main())
    assert len(runs) == 2


FAILS_WITH_A_QUERY = """
# The query must fail without the help of a restart or of the cycle collector.
import gc
gc.disable()
foca_cluster._lifespan.RESTART_DELAY_MIN = 600

async def work(node):
    async for query in node.queries():
        print("received", query.name)
        raise ValueError

async def main():
    async with foca_cluster.lifespan(lambda: foca_cluster.join("127.0.0.1:0"), work)(None) as state:
        addr = state["node"].addr
        async with foca_cluster.join("127.0.0.1:0", seeds=[addr]) as sender:
            await sender.wait_for_members(2, timeout=20)
            try:
                await sender.query(addr, "load", timeout=20)
            except Exception as error:
                print(type(error).__name__)

asyncio.run(main())
"""


def test_failed_task_fails_its_query(python: Callable[..., Program]) -> None:
    # In another process, because pytest keeps each logged exception, and with it the query.
    out, errors = python(FAILS_WITH_A_QUERY).communicate(timeout=60)
    assert out == "received load\nUnansweredError\n", errors


def test_task_restarts_after_an_election_on_a_node_of_its_own() -> None:
    runs: list[Node] = []

    async def main() -> None:
        restarted = asyncio.Event()

        async def work(node: Node) -> None:
            runs.append(node)
            if len(runs) == 1:
                async with join_alone() as other:
                    other.election(quorum=1, role="worker")
                await other.ready()
            restarted.set()

        async with foca_cluster.lifespan(join_alone, work)(None):
            await asyncio.wait_for(restarted.wait(), 20)

    asyncio.run(main())
    assert len(runs) == 2


def test_task_does_not_restart_once_the_node_has_stopped(caplog: pytest.LogCaptureFixture) -> None:
    async def main() -> None:
        has_left = asyncio.Event()

        async def work(node: Node) -> None:
            await node.leave()
            has_left.set()
            await node.ready()

        async with foca_cluster.lifespan(join_alone, work)(None):
            await has_left.wait()
            await asyncio.sleep(1.5)

    asyncio.run(main())
    assert caplog.text.count("lifespan task failed") == 1
    assert "restarts" not in caplog.text


def test_task_that_fails_at_shutdown_does_not_restart(caplog: pytest.LogCaptureFixture) -> None:
    runs: list[Node] = []

    async def main() -> None:
        has_started = asyncio.Event()

        async def work(node: Node) -> None:
            node.election(quorum=1, role="worker")
            runs.append(node)
            has_started.set()
            if len(runs) == 1:
                try:
                    await asyncio.Event().wait()
                finally:
                    raise RuntimeError("no cleanup")

        async with foca_cluster.lifespan(join_alone, work)(None):
            await has_started.wait()

    asyncio.run(main())
    assert len(runs) == 1
    assert "no cleanup" in caplog.text


@pytest.mark.parametrize("observed", [[], [{"role": "web"}]])
def test_task_that_joined_an_election_steps_down_and_restarts(
    observed: list[dict[str, str]],
) -> None:
    seeds: list[str] = []
    runs: list[str] = []

    def join() -> Node:
        tags = {"role": "worker"}
        node = foca_cluster.join("127.0.0.1:0", seeds=seeds[:1], profile="local", tags=tags)
        seeds.append(node.addr)
        return node

    async def main() -> None:
        ran_thrice = asyncio.Event()

        async def work(node: Node) -> None:
            await node.election(quorum=1, role="worker").elected()
            for tags in observed:
                assert node.election(quorum=1, **tags).leadership is None
            runs.append(node.addr)
            if len(runs) < 3:
                raise ConnectionError("no database")
            ran_thrice.set()

        lifespan = foca_cluster.lifespan(join, work)
        async with lifespan(None), lifespan(None):
            await asyncio.wait_for(ran_thrice.wait(), 60)

    asyncio.run(main())
    assert runs[0] == runs[2] != runs[1]
