"""Waits in an event loop, whose tasks share one file descriptor."""

from __future__ import annotations

import asyncio
from contextvars import Context
from itertools import count
from typing import TYPE_CHECKING
from weakref import WeakValueDictionary

from . import _native

if TYPE_CHECKING:
    from ._waiting import Source, Value


class _Dispatcher:
    """Resumes the tasks of one event loop. The loop keeps it alive until it is closed."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self.loop = loop
        self.queue = _native.WakeQueue()
        self.tokens = count()
        self.waiting: dict[int, asyncio.Future[None]] = {}
        # Otherwise the loop would keep the context variables of the first task that waits.
        Context().run(loop.add_reader, self.queue.fileno(), self._resume)

    def _resume(self) -> None:
        for token in self.queue.take():
            # The task may have been cancelled meanwhile.
            if (woken := self.waiting.get(token)) and not woken.done():
                woken.set_result(None)


_dispatchers: WeakValueDictionary[int, _Dispatcher] = WeakValueDictionary()
"""The dispatchers by the ``id`` of their loop, because a key would keep the loop alive."""


def _current() -> _Dispatcher:
    loop = asyncio.get_running_loop()
    dispatcher = _dispatchers.get(id(loop))
    if dispatcher is None or dispatcher.queue.is_inherited:
        dispatcher = _dispatchers[id(loop)] = _Dispatcher(loop)
    return dispatcher


async def next_value(source: Source[Value]) -> Value:
    """Wait in the event loop for the source's next value."""
    dispatcher = _current()
    token = next(dispatcher.tokens)
    waker = dispatcher.queue.waker(token)
    try:
        while (value := source.poll(waker)) is None:
            dispatcher.waiting[token] = dispatcher.loop.create_future()
            await dispatcher.waiting[token]
        return value
    finally:
        dispatcher.waiting.pop(token, None)
        # A traceback keeps this frame, which must keep neither the descriptor nor a query open.
        del dispatcher, source
