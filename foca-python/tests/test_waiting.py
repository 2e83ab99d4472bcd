"""Waiting for members and their tags."""

import asyncio
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from typing import Any

import foca_cluster
import pytest
from foca_cluster import _running, blocking

ANY = "127.0.0.1:0"
TAGS = {"grpc": "9000"}
NOT_EXPIRED = 10
"""Seconds within which a member that publishes nothing is certainly still pending."""

Join = Callable[..., Any]


def result(value: Any) -> Any:
    """Return the result of a call of either API."""
    return asyncio.run(value) if asyncio.iscoroutine(value) else value


@pytest.fixture(params=[foca_cluster.join, blocking.join], ids=["asyncio", "blocking"])
def join(request: pytest.FixtureRequest) -> Iterator[Join]:
    """Start nodes that leave at the end of the test."""
    with ExitStack() as stack:

        def start(**arguments: Any) -> Any:
            node = request.param(ANY, profile="local", **arguments)
            stack.callback(lambda: result(node.leave()))
            return node

        yield start


@pytest.fixture
def long_wait(monkeypatch: pytest.MonkeyPatch) -> None:
    """Wait so long for tags that a busy machine cannot end the wait."""
    monkeypatch.setattr(_running, "TAGS_TIMEOUT", 60)


@pytest.mark.usefixtures("long_wait")
def test_members_have_their_tags(join: Join) -> None:
    seed = join(tags=TAGS)
    for count in range(2, 6):
        before = time.monotonic()
        members = result(join(seeds=[seed.addr], tags=TAGS).wait_for_members(count, 30))
        assert [member.tags for member in members] == [TAGS] * count
        assert time.monotonic() - before < NOT_EXPIRED


@pytest.mark.parametrize("timeout", [None, 30])
def test_member_without_tags_counts_after_a_second(join: Join, timeout: float | None) -> None:
    node = join(tags=TAGS)
    before = time.monotonic()
    join(seeds=[node.addr], receive_meta=False)
    assert len(result(node.wait_for_members(2, timeout))) == 2
    assert 1 <= time.monotonic() - before < NOT_EXPIRED


@pytest.mark.usefixtures("long_wait")
@pytest.mark.parametrize("timeout", [0, 0.2])
def test_timeout_ends_the_wait_for_tags_without_an_error(join: Join, timeout: float) -> None:
    node = join(tags=TAGS)
    join(seeds=[node.addr], receive_meta=False)
    while len(node.members) < 2:
        time.sleep(0.01)
    before = time.monotonic()
    assert len(result(node.wait_for_members(2, timeout))) == 2
    assert timeout <= time.monotonic() - before < NOT_EXPIRED


@pytest.mark.usefixtures("long_wait")
def test_member_that_leaves_meanwhile_is_still_returned(
    join: Join, monkeypatch: pytest.MonkeyPatch
) -> None:
    node = join(tags=TAGS)
    with blocking.join(ANY, seeds=[node.addr], profile="local", receive_meta=False) as other:
        while len(node.members) < 2:
            time.sleep(0.01)
        delays_for_tags = _running.RunningNode._delays_for_tags

        def leave_first(self: Any, deadline: float | None) -> Iterator[float]:
            other.leave()
            return delays_for_tags(self, deadline)

        monkeypatch.setattr(_running.RunningNode, "_delays_for_tags", leave_first)
        members = result(node.wait_for_members(2, 30))
        assert (len(members), len(node.members)) == (2, 1)


@pytest.mark.usefixtures("long_wait")
def test_node_that_receives_no_tags_does_not_wait(join: Join) -> None:
    node = join(receive_meta=False)
    join(seeds=[node.addr], tags=TAGS)
    before = time.monotonic()
    assert [member.tags for member in result(node.wait_for_members(2, 30))] == [{}, {}]
    assert time.monotonic() - before < NOT_EXPIRED
