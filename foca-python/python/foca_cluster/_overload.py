"""Load shedding for ``Node.serve``. This module has no clock and no thread."""

from __future__ import annotations

from collections import deque
from math import inf
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from . import _native

OVERLOAD_LASTS = 5.0
"""Seconds for which the server counts as overloaded after a late response or a refusal."""

DURATIONS_MAX = 256
"""How many recent calls predict the duration of the next one."""

TIME_MARGIN = 1.25
"""In an overload, a query must have this many times the duration of its call left."""


class Overload:
    """Decides which of the queries that waited for a thread are refused.

    The oldest query is read first, so without refusals every response in an overload would be late.
    """

    def __init__(self) -> None:
        self._until = -inf
        self._durations: deque[tuple[str, float]] = deque(maxlen=DURATIONS_MAX)

    def on_call(self, now: float, query: _native.Query, seconds: float, *, waited: bool) -> None:
        """Record a call that has ended after ``seconds``."""
        self._durations.append((query.name, seconds))
        if waited and seconds >= query.timeout:
            self._until = now + OVERLOAD_LASTS

    def refuses(self, now: float, query: _native.Query) -> bool:
        """Return whether a query that waited has too little time left to be worth a thread."""
        if now >= self._until:
            return False

        # Only its own name counts, and a tenth may be slower, so that slow calls fail no quick one.
        durations = sorted(
            seconds for name, seconds in self._durations.copy() if name == query.name
        )
        if not durations or query.timeout >= TIME_MARGIN * durations[len(durations) * 9 // 10]:
            return False
        self._until = now + OVERLOAD_LASTS
        return True
