"""Each private name of asyncio that the package reads, so that a change in Python fails a test."""

import asyncio
import threading
from concurrent.futures import Future, ThreadPoolExecutor
from contextvars import ContextVar
from typing import Any

from foca_cluster import _leftovers
from foca_cluster._leftovers import Leftovers, record_awaits


async def wait_on(future: Any) -> None:
    await future


def test_fut_waiter_is_what_a_task_awaits() -> None:
    async def main() -> None:
        future: asyncio.Future[None] = asyncio.Future()
        task = asyncio.create_task(wait_on(future))
        await asyncio.sleep(0)
        assert _leftovers._awaited_by(task) is future

    asyncio.run(main())


def test_callbacks_have_the_context_of_the_task_that_awaits() -> None:
    name: ContextVar[str] = ContextVar("name")

    async def waiter(future: asyncio.Future[None]) -> None:
        name.set("waiter")
        await future

    async def main() -> None:
        future: asyncio.Future[None] = asyncio.Future()
        assert _leftovers._contexts(future) == []
        task = asyncio.create_task(waiter(future))
        await asyncio.sleep(0)
        assert [context[name] for context in _leftovers._contexts(future)] == ["waiter"]
        task.cancel()

    asyncio.run(main())


def test_children_are_the_arguments_of_gather() -> None:
    async def main() -> None:
        children: list[asyncio.Future[None]] = [asyncio.Future(), asyncio.Future()]
        assert _leftovers._children(asyncio.gather(*children)) == children
        assert _leftovers._children(children[0]) == []

    asyncio.run(main())


def test_call_check_cancel_refers_to_the_call_in_the_executor() -> None:
    call: Future[None] = Future()

    class Executor(ThreadPoolExecutor):
        def submit(self, *arguments: Any, **options: Any) -> Future[Any]:
            return call

    async def main() -> None:
        future = asyncio.get_running_loop().run_in_executor(Executor(), print)
        assert list(_leftovers._calls(future)) == [call]

    asyncio.run(main())


def test_wait_covers_a_call_that_a_leftover_interrupts_later() -> None:
    leftovers, started, end = Leftovers(), threading.Event(), threading.Event()

    def call() -> None:
        started.set()
        end.wait(60)

    async def child() -> None:
        helper = asyncio.create_task(asyncio.to_thread(call))
        try:
            await asyncio.Future()
        finally:
            await asyncio.sleep(0.05)
            helper.cancel()
            asyncio.get_running_loop().call_later(0.05, end.set)

    async def work() -> None:
        leftovers.track_current_task()
        await asyncio.gather(child(), asyncio.Future())

    async def main() -> None:
        task = asyncio.create_task(work())
        await asyncio.to_thread(started.wait, 60)
        record_awaits([leftovers])
        task.cancel()
        await asyncio.wait([task])
        await leftovers.wait()
        assert end.is_set()

    asyncio.run(main())


def test_future_of_another_library_is_passed_over() -> None:
    leftovers = Leftovers()

    class Foreign(asyncio.Future[None]):
        _children = 2

    async def work() -> None:
        leftovers.track_current_task()
        await Foreign()

    async def main() -> None:
        task = asyncio.create_task(work())
        await asyncio.sleep(0)
        record_awaits([leftovers])
        task.cancel()
        assert leftovers.running() == []

    asyncio.run(main())
