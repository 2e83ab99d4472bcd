"""The deprecated ``Node.leading`` and ``Node.step_down``."""

import asyncio
import time

import foca_cluster
import pytest
from foca_cluster import blocking

ANY = "127.0.0.1:0"

pytestmark = pytest.mark.filterwarnings("error")


def worker(*seeds: str) -> blocking.Node:
    return blocking.join(ANY, seeds=seeds, profile="local", tags={"role": "worker"})


def leader(nodes: list[blocking.Node]) -> tuple[blocking.Node, int]:
    """Wait until one of them leads, and return it with its token."""
    for _ in range(200):
        tokens = [(node, node.leading(role="worker")) for node in nodes]
        leading = [(node, token) for node, token in tokens if token]
        assert len(leading) <= 1
        if leading:
            return leading[0]
        time.sleep(0.05)
    raise AssertionError("no leader was elected")


def test_oldest_worker_leads_until_it_steps_down() -> None:
    # The oldest member is not a candidate.
    with (
        blocking.join(ANY, profile="local", tags={"role": "web"}) as web,
        worker(web.addr) as one,
        worker(web.addr) as two,
    ):
        # Either may be senior if both started in the same millisecond.
        first, token = leader([one, two])
        assert web.leading(role="worker") is None
        assert first.leading(role="worker", zone="a") is None
        first.step_down()
        assert first.leading(role="worker") is None
        second, later = leader([one, two])
        assert second is not first
        assert later > token
        with pytest.raises(TypeError, match="text to text"):
            one.leading(role=7)  # type: ignore[arg-type]


def test_member_leads_in_asyncio() -> None:
    async def main() -> None:
        async with foca_cluster.join(ANY, profile="local") as node:
            assert node.leading() is None
            await asyncio.sleep(2.1)
            assert node.leading() == node.members[0].generation

    asyncio.run(main())
