"""Calls of the application's plain and async functions from background threads."""

from __future__ import annotations

import asyncio
import inspect
import sys
import threading
from concurrent.futures import wait
from contextvars import ContextVar, copy_context
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

CALLER: ContextVar[Callback] = ContextVar("CALLER")
"""The callback that the current code runs in."""


class Callback:
    """A function of one argument. If it is async, it runs in ``loop``, or else in a new loop."""

    def __init__(
        self, function: Callable[[Any], object], loop: asyncio.AbstractEventLoop | None
    ) -> None:
        self.name = _name_of(function)
        self._function = function
        self._loop = loop
        self._context = copy_context()

        check_function(function, 1)
        if inspect.iscoroutinefunction(function) and loop is None and _uses_gevent():
            msg = f"{self.name} is async, which does not work under gevent: pass a plain function"
            raise TypeError(msg)

    def __call__(self, argument: object, timeout: float) -> object:
        """Wait for the function's result. The timeout cancels only an async function."""
        return self._context.copy().run(self._call, argument, timeout)

    def _call(self, argument: object, timeout: float) -> object:
        CALLER.set(self)
        result = self._function(argument)
        if not inspect.isawaitable(result):
            return result

        limited = asyncio.wait_for(without_exit(result), timeout)
        if self._loop is None:
            return asyncio.run(limited)

        # A loop that is closed never completes its tasks.
        future = asyncio.run_coroutine_threadsafe(limited, self._loop)
        while not wait([future], 1).done:
            if self._loop.is_closed():
                msg = "the event loop is closed"
                raise RuntimeError(msg)
        return future.result()


def check_function(function: Callable[..., object], arguments: int) -> None:
    """Report now what cannot be called with so many arguments. The call may be a day away."""
    name = _name_of(function)
    if not _takes(function, arguments):
        expected = "one argument" if arguments == 1 else f"{arguments} arguments"
        msg = f"expected a function that takes {expected}, not {name}"
        raise TypeError(msg)
    if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
        msg = f"{name} is a generator, so calling it would run nothing"
        raise TypeError(msg)


def _name_of(function: Callable[..., object]) -> str:
    # The arguments of a `partial` may be secret, so the name never comes from `repr`.
    named = getattr(function, "func", function)
    return getattr(named, "__name__", type(named).__name__)


def _takes(function: Callable[..., object], arguments: int) -> bool:
    try:
        signature = inspect.signature(function, follow_wrapped=False)
    except Exception:
        # Some built-in functions have no signature. From Python 3.14 on, this also evaluates the
        # annotations, which may be valid only for a type checker.
        return callable(function)

    try:
        signature.bind(*[None] * arguments)
    except TypeError:
        return False
    return True


async def without_exit(awaitable: Awaitable[object]) -> object:
    """Turn ``SystemExit`` into an ordinary error, because it would stop the event loop."""
    try:
        return await awaitable
    except SystemExit as error:
        raise RuntimeError(repr(error)) from error


def start_thread(name: str, target: Callable[[], None]) -> None:
    """Start a daemon thread, which unlike a pool's thread cannot block the exit.

    Start threads during setup, and not for each call. A thread that is starting can take a signal
    from the sleeping main thread, and Python 3.12 starts none in exit handlers.
    """

    def run() -> None:
        try:
            target()
        except (KeyboardInterrupt, SystemExit) as error:
            forward_exit(error)

    threading.Thread(target=run, name=f"foca-{name}", daemon=True).start()


def forward_exit(error: BaseException) -> None:
    """Pass an exit on to gevent's main greenlet, because signal handlers raise in any greenlet."""
    if isinstance(error, KeyboardInterrupt | SystemExit) and _uses_gevent():
        sys.modules["gevent"].get_hub().handle_system_error(type(error), error)


def _uses_gevent() -> bool:
    monkey = sys.modules.get("gevent.monkey")
    return bool(monkey and monkey.is_module_patched("threading"))
