"""Leader election logic shared by the asyncio and blocking APIs."""

from __future__ import annotations

from contextvars import ContextVar
from dataclasses import dataclass
from typing import TYPE_CHECKING, Generic, TypeVar

from . import _native
from ._members import Member
from ._running import LEFT_MESSAGE, RunningNode, checked_tags

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

Result = TypeVar("Result")

ElectionKey = tuple[RunningNode, frozenset[tuple[str, str]], int]
"""The node, tags and quorum of an election."""

TOKEN_MAX = 2**64 - 1

ON_JOIN: ContextVar[Callable[[BaseElection], None]] = ContextVar("ON_JOIN")
"""Called with each election that the current task joins. ``lifespan`` sets it."""


@dataclass(frozen=True)
class Leadership:
    """A leader's fencing token and identity, to pass with every write to an external store."""

    token: int
    """The fencing token. It exceeds every token that this member knew of when its term started."""

    holder: str
    """Identifies this process, as ``"ADDRESS#GENERATION"``."""


class BaseElection:
    """A leader election among the members that match a set of tags.

    A member should be a candidate in one election, whose leader runs all the jobs.
    """

    def __init__(self, node: RunningNode, tags: Mapping[str, str], quorum: int) -> None:
        """Join the election. ``Node.election`` calls this."""
        if isinstance(quorum, bool) or not isinstance(quorum, int):
            msg = f"quorum must be a number of candidates, not {quorum!r}"
            raise TypeError(msg)
        if quorum < 1:
            msg = f"quorum must be at least 1, not {quorum}"
            raise ValueError(msg)
        # Keep the node alive: it leaves the cluster when it is garbage collected.
        self._node = node
        self._native = node._native.election(checked_tags(tags), quorum)
        self._tags = checked_tags(tags)
        self._quorum = quorum
        self._seen: tuple[tuple[str, int] | None, Leadership | None] = (None, None)
        if on_join := ON_JOIN.get(None):
            on_join(self)

    @property
    def leader(self) -> Member | None:
        """The current leader as this member sees it.

        ``None`` during a handover, while fewer candidates than the quorum are reachable, or while
        this member is not ready.
        """
        raw = self._native.leader()
        return None if raw is None else Member(*raw)

    @property
    def leadership(self) -> Leadership | None:
        """This node's fencing token and identity if it is the leader, else ``None``.

        Read it before every write to the store that the token protects.
        """
        raw = self._native.leadership()
        return None if raw is None else Leadership(*raw)

    def rejected(self, stored_token: int) -> None:
        """Report that the external store rejected a write because it has seen ``stored_token``.

        This node stops leading for the handover delay to learn whether another member has
        taken over. If none has, it leads again with a greater token. A ``stored_token`` below
        the current token is stale and is ignored.
        """
        if isinstance(stored_token, bool) or not isinstance(stored_token, int):
            msg = f"stored_token must be the token in the store, not {stored_token!r}"
            raise TypeError(msg)
        if not 0 <= stored_token <= TOKEN_MAX:
            msg = f"stored_token must be an unsigned 64-bit integer, not {stored_token}"
            raise ValueError(msg)
        self._native.rejected(stored_token)

    def step_down(self) -> None:
        """Move this node behind all other candidates in every election, so that another leads."""
        self._native.step_down()

    def _key(self) -> ElectionKey:
        return self._node, frozenset(self._tags.items()), self._quorum

    def _timeout_error(self, what: str, timeout: float | None) -> TimeoutError:
        """Build a timeout error that describes the state of the election."""
        tags = self._tags.items()
        candidates = sum(tags <= member.tags.items() for member in self._node.members)
        leader = self.leader
        state = self._node.not_ready or (
            f"the leader is {leader.addr}"
            if leader
            else f"no leader; {candidates} members have {self._tags}, the quorum is {self._quorum}"
        )
        return TimeoutError(f"{what} after {timeout} s: {state}")

    def _until_changed(self) -> Condition[bool]:
        return Condition(self._native.listen(), self._take_change)

    def _until_elected(self) -> Condition[Leadership]:
        return Condition(self._native.listen(), lambda: self.leadership)

    def _take_change(self) -> bool | None:
        leader = self.leader
        current = (None if leader is None else (leader.addr, leader.generation), self.leadership)
        seen, self._seen = self._seen, current
        return True if seen != current else None


class Condition(Generic[Result]):
    """A pollable source that becomes ready once ``check`` returns a value."""

    def __init__(
        self, listener: _native.ElectionListener, check: Callable[[], Result | None]
    ) -> None:
        self._listener = listener
        self._check = check

    def poll(self, waker: _native.Waker) -> Result | None:
        """Return the result of ``check``, or ``None`` if the condition is not met yet."""
        # Rearms first, so that a change during the check calls the waker.
        has_left = self._listener.rearm(waker)
        result = self._check()
        if result is None and has_left:
            raise _native.EndedError(LEFT_MESSAGE)
        return result
