"""User events and queries."""

import asyncio
import os
import re
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace
from typing import Any

import foca_cluster
import pytest
from foca_cluster import EndedError, Event, UnansweredError, _messages, blocking
from foca_cluster._waiting import wait

ANY = "127.0.0.1:0"


def test_events_reach_all_members() -> None:
    async def received() -> tuple[Event, Event]:
        async with (
            foca_cluster.join(ANY, profile="local") as one,
            foca_cluster.join(ANY, seeds=[one.addr], profile="local") as other,
        ):
            events = [node.events() for node in (one, other)]
            await one.wait_for_members(2, timeout=10)
            other.send_event("deploy", "v2")
            first, second = [await asyncio.wait_for(anext(stream), 10) for stream in events]
            assert first.addr == other.addr
            return first, second

    first, second = asyncio.run(received())
    assert first == second
    assert (first.name, first.payload) == ("deploy", b"v2")


def test_queries_in_asyncio() -> None:
    async def respond(node: foca_cluster.Node) -> None:
        async for query in node.queries():
            if query.name == "load":
                query.respond(b"of " + query.payload)
            else:
                query.fail("no such thing")

    async def main() -> None:
        async with (
            foca_cluster.join(ANY, profile="local") as one,
            foca_cluster.join(ANY, seeds=[one.addr], profile="local") as other,
        ):
            responder = asyncio.create_task(respond(other))
            # Let the task subscribe, because a member without a subscriber declines queries.
            await asyncio.sleep(0)
            await one.wait_for_members(2, timeout=10)
            assert await one.query(other.addr, "load", "disk") == b"of disk"
            with pytest.raises(UnansweredError, match="no such thing"):
                await one.query(other.addr, "colour")
            with pytest.raises(ValueError, match="1,024"):
                await one.query(other.addr, "load", bytes(2_000))
            with pytest.raises(UnansweredError, match="no handler"):
                await other.query(one.addr, "load")
        await asyncio.wait_for(responder, 10)

    asyncio.run(main())


@pytest.mark.parametrize(
    ("is_active", "payload"), [(False, b""), (True, bytes(2_000))], ids=["departed", "too long"]
)
def test_timeout_ends_a_loop_that_retries_a_failing_query(
    *, is_active: bool, payload: bytes
) -> None:
    async def retry(node: foca_cluster.Node) -> None:
        deadline = time.monotonic() + 20
        while time.monotonic() < deadline:
            with pytest.raises((UnansweredError, ValueError)):
                await node.query(node.addr if is_active else "127.0.0.1:1", "load", payload)
        pytest.fail("the loop kept the timeout from firing")

    async def main() -> None:
        async with foca_cluster.join(ANY, profile="local") as node:
            with pytest.raises(asyncio.TimeoutError):
                await asyncio.wait_for(retry(node), 0.05)

    asyncio.run(main())


def test_kept_error_of_a_query_holds_no_file_descriptor() -> None:
    async def main() -> None:
        async with foca_cluster.join(ANY, profile="local") as node:
            before = len(os.listdir("/dev/fd"))
            queries = [node.query(node.addr, "load") for _ in range(50)]
            errors = await asyncio.gather(*queries, return_exceptions=True)
            assert all(isinstance(error, UnansweredError) for error in errors)
            assert len(os.listdir("/dev/fd")) < before + 50

    asyncio.run(main())


def test_queries_in_threads() -> None:
    def respond(node: blocking.Node) -> None:
        for query in node.queries():
            assert query.addr == node.addr
            assert 0 < query.timeout <= 5
            query.respond()
            with pytest.raises(RuntimeError, match="has been answered"):
                query.respond()

    with blocking.join(ANY, profile="local") as node:
        assert next(node.events(timeout=0.05)) is None
        queries = node.queries(timeout=0.05)
        assert next(queries) is None
        before = time.monotonic()
        with pytest.raises(TimeoutError, match="timed out"):
            node.query(node.members[0], "load", timeout=0.2)
        assert time.monotonic() - before >= 0.2
        assert next(queries) is None, "expired queries are not delivered"
        del queries
        responder = threading.Thread(target=respond, args=(node,))
        responder.start()
        while True:
            try:
                assert node.query(node.addr, "load") == b""
                break
            except UnansweredError:
                time.sleep(0.01)  # The thread is not listening yet.
        with pytest.raises(UnansweredError, match="not active"):
            node.query("127.0.0.1:9", "load")
    responder.join(timeout=10)
    assert not responder.is_alive()
    with pytest.raises(EndedError):
        node.send_event("late")
    with pytest.raises(EndedError):
        node.set_tags({})


@pytest.mark.parametrize(
    ("cause", "error", "words"),
    [
        ("responder leaves", UnansweredError, "departed before it responded"),
        ("caller leaves", EndedError, "may have been"),
        ("timeout", TimeoutError, "may have been handled"),
        ("handler drops it", UnansweredError, "handler dropped it"),
    ],
)
def test_delivered_query_is_not_reported_as_unhandled(
    cause: str, error: type[Exception], words: str
) -> None:
    with (
        ThreadPoolExecutor(1) as pool,
        blocking.join(ANY, profile="local", tags={}) as responder,
        blocking.join(ANY, seeds=[responder.addr], profile="local", tags={}) as caller,
    ):
        caller.wait_for_members(2, timeout=20)
        queries = responder.queries(timeout=20)
        timeout = 3 if cause == "timeout" else 30
        call = pool.submit(caller.query, responder.addr, "migrate", timeout=timeout)
        query = next(queries)
        assert query is not None
        if cause == "responder leaves":
            responder.leave()
        elif cause == "caller leaves":
            caller.leave()
        elif cause == "handler drops it":
            del query, queries
        with pytest.raises(error, match=words):
            call.result()


def test_busy_member_may_have_handled_the_query() -> None:
    async def main() -> set[str]:
        async with (
            foca_cluster.join(ANY, profile="local", tags={}) as responder,
            foca_cluster.join(ANY, seeds=[responder.addr], profile="local", tags={}) as caller,
        ):
            await caller.wait_for_members(2, timeout=20)
            queries = responder.queries()
            # These take all places, so the next query waits until its timeout.
            slow = [caller.query(responder.addr, "slow", timeout=60) for _ in range(64)]
            calls = asyncio.gather(*slow, return_exceptions=True)
            held = [await asyncio.wait_for(anext(queries), 20) for _ in range(32)]
            with pytest.raises(TimeoutError, match=r"busy.*may have been handled"):
                await caller.query(responder.addr, "migrate", timeout=2)
        await calls
        return {query.name for query in held}

    assert asyncio.run(main()) == {"slow"}


def test_fail_after_a_refused_response_does_not_raise() -> None:
    with ThreadPoolExecutor(1) as pool, blocking.join(ANY, profile="local") as node:
        queries = node.queries()
        call = pool.submit(node.query, node.addr, "get", timeout=30)
        query = next(queries)
        with pytest.raises(ValueError, match="1,024"):
            query.respond(bytes(2_000))
        query.fail("too long")
        with pytest.raises(RuntimeError, match="has been answered"):
            query.respond("short")
        with pytest.raises(UnansweredError, match="1,024"):
            call.result()

        call = pool.submit(node.query, node.addr, "get", timeout=30)
        query = next(queries)
        query.respond("short")
        with pytest.raises(RuntimeError, match="has been answered"):
            query.fail("too late")
        assert call.result() == b"short"


def send_and_deliver(node: Any, count: int) -> None:
    """Send events, and block until the node has delivered them to its subscribers."""
    for _ in range(count):
        events = node._native.events()
        while True:
            try:
                node.send_event("tick")
                break
            except RuntimeError:  # The queue is full.
                time.sleep(0.01)
        assert wait(events, 30)


def missed(caplog: pytest.LogCaptureFixture) -> list[int]:
    return [int(count) for count in re.findall(r"missed (\d+) user events", caplog.text)]


def test_missed_events_are_logged_once_a_minute(
    caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    with blocking.join(ANY, profile="local") as node:
        events = node.events()
        send_and_deliver(node, 512)
        next(events)
        assert missed(caplog) == []
        send_and_deliver(node, 3)
        next(events)
        assert missed(caplog) == [2]
        for _ in range(2):
            send_and_deliver(node, 4)
            next(events)
        assert missed(caplog) == [2]
        later = time.monotonic() + _messages.WARNING_INTERVAL
        monkeypatch.setattr(_messages, "time", SimpleNamespace(monotonic=lambda: later))
        next(events)
        assert missed(caplog) == [2, 6]
        send_and_deliver(node, 7)
    assert len(list(events)) == 512
    assert missed(caplog) == [2, 6, 5]


def test_missed_events_are_logged_in_asyncio(caplog: pytest.LogCaptureFixture) -> None:
    async def main() -> None:
        async with foca_cluster.join(ANY, profile="local") as node:
            events = node.events()
            await asyncio.to_thread(send_and_deliver, node, 520)
            await anext(events)
            assert missed(caplog) == [8]

    asyncio.run(main())
