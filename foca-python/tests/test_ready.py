"""Readiness, departed members and metrics."""

import asyncio
import socket
import time
from collections.abc import Callable

import foca_cluster
import pytest
from conftest import Program, history, started
from foca_cluster import EndedError, blocking
from prometheus_client.parser import text_string_to_metric_families

ANY = "127.0.0.1:0"


def join(*seeds: str, **arguments: float) -> blocking.Node:
    return blocking.join(ANY, seeds=seeds, profile="local", tags={}, **arguments)


def test_ready_returns_the_members() -> None:
    async def main(seed: str) -> None:
        async with foca_cluster.join(ANY, seeds=[seed], profile="local") as node:
            assert len(await node.ready(timeout=20)) == 2
            assert node.not_ready is None

    with join() as one:
        # A node without seeds is ready immediately.
        assert one.not_ready is None
        assert one.ready(timeout=0) == one.members
        with join(one.addr) as other:
            assert len(other.ready(timeout=20)) == 2
        asyncio.run(main(one.addr))


def test_ready_timeout_gives_the_reason() -> None:
    async def main(seed: str) -> None:
        async with foca_cluster.join(ANY, seeds=[seed], profile="local") as node:
            with pytest.raises(TimeoutError, match=f"after 0.1 s: no answer yet from {seed}"):
                await node.ready(timeout=0.1)

    with socket.socket(type=socket.SOCK_DGRAM) as silent:
        silent.bind(("127.0.0.1", 0))
        seed = "{}:{}".format(*silent.getsockname())
        asyncio.run(main(seed))
        expected = f"after 0.1 s: no answer yet from {seed}"
        with join(seed) as node, pytest.raises(TimeoutError, match=expected):
            node.ready(timeout=0.1)
        with join(seed, join_timeout=0.5, may_start_alone=True) as node:
            # After the join timeout it assumes that it is the first member.
            assert len(node.ready(timeout=20)) == 1


def test_member_that_is_no_seed_is_not_ready_alone() -> None:
    async def main(seed: str) -> None:
        async with foca_cluster.join(ANY, seeds=[seed], join_timeout=0.1) as node:
            with pytest.raises(ConnectionError, match="may_start_alone"):
                await node.ready(timeout=20)

    with socket.socket(type=socket.SOCK_DGRAM) as silent:
        silent.bind(("127.0.0.1", 0))
        seed = "{}:{}".format(*silent.getsockname())
        asyncio.run(main(seed))
        with join(seed, join_timeout=0.1) as node:
            with pytest.raises(ConnectionError, match=f"no answer from {seed}"):
                node.ready(timeout=20)
            assert node.ring().owners("key", 1) == []
            with join(node.addr):
                node.wait_for_members(2, timeout=20)
                assert len(node.ready(timeout=20)) == 2
                assert len(node.ring().owners("key", 2)) == 2


def test_ready_raises_after_leaving() -> None:
    async def main() -> None:
        node = foca_cluster.join(ANY, profile="local")
        await node.leave()
        with pytest.raises(EndedError, match="has left"):
            await node.ready(timeout=5)

    asyncio.run(main())
    node = join()
    node.leave()
    assert node.not_ready
    with pytest.raises(EndedError, match="has left"):
        node.ready(timeout=5)


def test_departed_members_are_retained(python: Callable[..., Program]) -> None:
    with join(retain_departed=5) as node:
        changes = started(node)
        with blocking.join(ANY, seeds=[node.addr], profile="local", name="cache-2") as other:
            addr = other.addr
            assert "cache-2" in (change.member.name for change in changes if change)
        history(changes, addr, "left")
        (gone,) = node.gone
        assert (gone.addr, gone.name, gone.state) == (addr, "cache-2", "left")
        assert [member.addr for member in node.members] == [node.addr]

        program = python("with join() as node: time.sleep(60)", node.addr)
        crashed = next(change.member.addr for change in changes if change and change.kind == "up")
        program.kill()
        history(changes, crashed, "down")
        assert "down" in [member.state for member in node.gone]
        assert history(changes, crashed, "forgotten") == ["forgotten"]
        assert node.gone == ()


def test_failed_member_is_reported_for_retain_failed(python: Callable[..., Program]) -> None:
    down = 'foca_members{state="down"} 1'
    with join() as default, join(default.addr, retain_failed=0.1) as brief:
        program = python("with join() as node: time.sleep(60)", default.addr)
        for node in default, brief:
            node.wait_for_members(3, timeout=30)
        program.kill()

        deadline = time.monotonic() + 30
        while len(brief.members) > 2 or down in brief.prometheus() or len(default.members) > 2:
            assert time.monotonic() < deadline
            time.sleep(0.01)
        assert down in default.prometheus()


def test_prometheus_has_counters_and_members() -> None:
    with join() as node:
        text = node.prometheus()
    families = {family.name: family for family in text_string_to_metric_families(text)}
    samples = {sample.labels["state"]: sample.value for sample in families["foca_members"].samples}
    assert samples["alive"] == 1
    assert families["foca_probes_started"].type == "counter"
