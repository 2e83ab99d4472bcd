"""Load shedding for ``Node.serve``. This module has no clock and no thread."""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from . import _native

DURATIONS_MAX = 256
"""How many recent calls predict the duration of the next one."""

TIME_MARGIN = 1.25
"""In an overload, a query must have this many times the duration of its call left."""


class Overload:
    """Decides which of the queries that waited for a thread are refused.

    The oldest query is read first, so without refusals every response in an overload would be late.
    """

    def __init__(self) -> None:
        self._durations: deque[tuple[str, float]] = deque(maxlen=DURATIONS_MAX)

    def on_call(self, query: _native.Query, seconds: float) -> None:
        """Record a call that has ended after ``seconds``."""
        self._durations.append((query.name, seconds))

    def refuses(self, query: _native.Query, backlog_age: float) -> bool:
        """Return whether a query that waited has too little time left to be worth a thread.

        ``backlog_age`` is the time in seconds for which no thread has been idle.
        """
        # A short backlog may be a burst, which ends by itself however slow the recent calls were.
        if backlog_age <= query.timeout:
            return False

        # Only its own name counts, and a tenth may be slower, so that slow calls fail no quick one.
        durations = sorted(
            seconds for name, seconds in self._durations.copy() if name == query.name
        )
        return bool(durations) and query.timeout < TIME_MARGIN * durations[len(durations) * 9 // 10]
