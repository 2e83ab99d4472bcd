"""ASGI lifespan integration."""

import asyncio

import foca_cluster
import pytest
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
    (record,) = (record for record in caplog.records if record.exc_info)
    assert "fail" in record.message
    assert "no disk" in str(record.exc_info)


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
