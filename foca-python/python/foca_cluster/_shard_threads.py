"""The threads behind ``Election.shards`` in the blocking API, one per shard."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable
from contextlib import suppress
from contextvars import copy_context
from functools import partial
from math import inf
from typing import TYPE_CHECKING

from . import _native
from ._callback import forward_exit, start_thread
from ._shards import BaseShards
from ._waiting import wait_until_readable

if TYPE_CHECKING:
    from ._scheduler import Election

Work = Callable[[int, threading.Event], object]


class Shards(BaseShards):
    """This member's part in a group of shards. Created by ``Election.shards``. Thread-safe."""

    def __init__(self, election: Election, name: str, count: int, work: Work) -> None:
        """Join the group, and run its work in threads."""
        # The thread keeps its descriptors, because the process may have none left later.
        queue = _native.WakeQueue()
        super().__init__(election._native, name, count)
        self._work = work
        self._context = copy_context()
        self._stops: dict[int, threading.Event] = {}
        start_thread("shards", partial(self._supervise, election, queue))

    def _running(self) -> Iterable[int]:
        return self._stops.copy()

    def _supervise(self, election: Election, queue: _native.WakeQueue) -> None:
        """Start and stop the threads until the node stops. ``election`` keeps the node alive."""
        waker = queue.waker(0)
        try:
            # A forked child inherits this greenlet under gevent, but not the node.
            with suppress(_native.EndedError):
                while (orders := self._native.poll(waker)) != []:
                    if orders is None:
                        wait_until_readable(queue.fileno(), inf)
                        queue.take()
                    else:
                        self._obey(orders)
        finally:
            self._native.close()
            for stop in self._stops.copy().values():
                stop.set()

    def _obey(self, orders: list[tuple[int, bool]]) -> None:
        for number, must_start in orders:
            if must_start:
                self._start(number)
            elif stop := self._stops.get(number):
                stop.set()

    def _start(self, number: int) -> None:
        stop = self._stops[number] = threading.Event()
        try:
            start_thread(f"shard-{number}", partial(self._call, number, stop))
        except RuntimeError as error:
            # The process has reached its limit on threads.
            self._on_thread_done(number, error)

    def _call(self, number: int, stop: threading.Event) -> None:
        try:
            self._context.copy().run(self._work, number, stop)
        except BaseException as error:
            self._on_thread_done(number, error)
            forward_exit(error)
        else:
            self._on_thread_done(number, None)

    def _on_thread_done(self, number: int, error: BaseException | None) -> None:
        # The log comes first, because a release lets a leaving process exit.
        self._log_end(number, error, was_stopped=self._stops[number].is_set())
        del self._stops[number]
        self._native.release(number)
