"""Blocking waits on file descriptors."""

from __future__ import annotations

import select
from math import inf
from time import monotonic
from typing import Protocol, TypeVar, overload

POLL_TIMEOUT_MAX = 86_400.0
"""Longest timeout passed to a single ``poll`` call, in seconds."""

Value = TypeVar("Value", covariant=True)


class Source(Protocol[Value]):
    """A pollable value, with a file descriptor that becomes readable when it is ready."""

    def poll(self) -> Value | None:
        """Return the value, or ``None`` if it is not ready."""

    def fileno(self) -> int:
        """Return the file descriptor."""


@overload
def wait(source: Source[Value], timeout: None = None) -> Value: ...


@overload
def wait(source: Source[Value], timeout: float | None) -> Value | None: ...


def wait(source: Source[Value], timeout: float | None = None) -> Value | None:
    """Wait for the source's next value, or return ``None`` after ``timeout`` seconds.

    Blocks only the calling thread, or the calling greenlet if gevent has patched ``select``.
    """
    timeout = inf if timeout is None else checked_timeout(timeout)
    deadline = monotonic() + timeout
    while (value := source.poll()) is None:
        if (remaining := deadline - monotonic()) <= 0:
            return None
        poller = select.poll()
        poller.register(source, select.POLLIN)
        poller.poll(min(remaining, POLL_TIMEOUT_MAX) * 1_000)
    return value


def checked_timeout(timeout: float) -> float:
    """Return ``timeout``, checking that it is finite and not negative."""
    if 0 <= timeout < inf:
        return timeout
    msg = f"timeout must be a number of seconds, not {timeout}"
    raise ValueError(msg)
