"""The threads behind ``Node.serve``."""

from __future__ import annotations

import logging
import queue
import threading
import time
from contextlib import suppress

from . import _native
from ._callback import Callback, forward_exit, start_thread
from ._messages import WARNING_INTERVAL
from ._waiting import wait

_log = logging.getLogger("foca_cluster")

CALLS_MAX = 32
"""How many calls of the handler run at a time. One caller can have as many queries in progress."""

HUNG_AFTER = 5.0
"""Seconds without a free thread after which the server warns. It is a query's default timeout."""


class Server:
    """Responds to the queries of one node until it has stopped."""

    def __init__(self, native: _native.Node, handler: Callback, keep_alive: object) -> None:
        self.handler = handler
        self.saturated = 0
        """How often all threads were busy."""
        self._native = native
        self._free = threading.Semaphore(CALLS_MAX)
        self._accepted: queue.SimpleQueue[_native.Query | None] = queue.SimpleQueue()
        self._next_warning = time.monotonic()

        queries = self._native.queries()
        try:
            for _ in range(CALLS_MAX):
                start_thread("handler", self._work)
            start_thread("server", lambda: self._accept(queries, keep_alive))
        except RuntimeError:
            self._accepted.put(None)
            raise

    def _accept(self, queries: _native.Queries, _keep_alive: object) -> None:
        """Read a query only when a thread is free, because the node's queue is fair to callers."""
        try:
            with suppress(_native.EndedError):
                while self._reserve_thread() and (received := wait(queries)):
                    self._accepted.put(received.pop())
        finally:
            self._accepted.put(None)

    def _reserve_thread(self) -> bool:
        """Wait for a free thread. Return ``False`` if the node stops first."""
        if self._free.acquire(blocking=False):
            return True
        self.saturated += 1

        while not self._free.acquire(timeout=HUNG_AFTER):
            if self._native.has_ended:
                return False
            if time.monotonic() >= self._next_warning:
                self._next_warning = time.monotonic() + WARNING_INTERVAL
                _log.warning(
                    "no query is served, because all %d calls of %s have hung for over %g s: "
                    "give its blocking calls a timeout",
                    CALLS_MAX,
                    self.handler.name,
                    HUNG_AFTER,
                )
        return True

    def _work(self) -> None:
        while query := self._accepted.get():
            try:
                self._respond(query)
            except BaseException as error:
                self._fail(query, error)
                forward_exit(error)
            self._free.release()
        # Pass the end on to the next thread.
        self._accepted.put(None)

    def _respond(self, query: _native.Query) -> None:
        response = self.handler(query, query.timeout)
        if not isinstance(response, bytes | str | None):
            msg = f"a handler must return bytes, str or None, not {type(response).__name__}"
            raise TypeError(msg)
        # The handler may have called `respond` or `fail` itself.
        with suppress(RuntimeError):
            query.respond(response or b"")

    def _fail(self, query: _native.Query, error: BaseException) -> None:
        # After the leave, the event loop cancels the remaining calls, which is no fault.
        if self._native.has_ended:
            return
        _log.error("query %r from %s failed", query.name, query.addr, exc_info=error)

        # `str` runs the application's code, and can return surrogates, which UTF-8 cannot encode.
        name, message = type(error).__name__, ""
        with suppress(Exception):
            message = str(error).encode(errors="backslashreplace").decode()
        # The handler may have responded already.
        with suppress(Exception):
            query.fail(f"{name}: {message}" if message else name)
