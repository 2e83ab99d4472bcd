"""The blocking API, for threads and scripts.

Like this::

    with foca_cluster.blocking.join("10.0.0.5:7000", seeds=["10.0.0.6:7000"]) as node:
        for change in node.watch():
            print(change, len(node.members))
"""

from __future__ import annotations

from time import monotonic
from typing import TYPE_CHECKING, TypeVar, overload

from . import _compat, _native
from ._election import BaseElection, Leadership
from ._messages import Event, addr_of
from ._running import (
    LEAVE_TIMEOUT,
    LEFT,
    Plaintext,
    Profile,
    RunningNode,
    changes,
    start,
    wait_for_end,
)
from ._waiting import wait

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping
    from os import PathLike
    from types import TracebackType

    from ._members import Change, Member
    from ._waiting import Source

__all__ = ["Election", "Node", "join"]

Item = TypeVar("Item")


def join(
    addr: str,
    *,
    seeds: Iterable[str] = (),
    folder: PathLike[str] | str | None = None,
    cluster: str | None = None,
    secret: str | None = None,
    plaintext: Plaintext | None = None,
    advertise: str | None = None,
    profile: Profile = "lan",
    name: str | None = None,
    meta: Mapping[str, str] | None = None,
    join_timeout: float | None = None,
    retain_departed: float = 0,
    # Deprecated aliases of the two arguments above.
    patience: float | None = None,
    keep_gone: float = 0,
) -> Node:
    """Join a cluster, and leave it at the end of the ``with`` block.

    ``foca_cluster.join`` describes the arguments and errors.
    """
    sealing = (secret, plaintext)
    about = (name, meta)
    waits = _compat.join_timeouts(join_timeout, retain_departed, patience, keep_gone)
    return Node(start(addr, seeds, folder, cluster, sealing, advertise, profile, about, waits))


class Node(RunningNode):
    """A running cluster node, created by ``join``. Thread-safe."""

    def __enter__(self) -> Node:
        """Return the node, which is already running."""
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        """Leave the cluster."""
        self.leave()

    def leave(self, timeout: float = LEAVE_TIMEOUT) -> bool:
        """Flush events and metadata, leave and end, within ``timeout`` seconds.

        Return whether the peers have acknowledged everything and the leave was sent. A failed flush
        is also logged as a warning. The port is free afterwards.
        """
        self._native.begin_leave(timeout)
        wait_for_end(self._native)
        return self._native.has_left_cleanly

    @overload
    def watch(self, timeout: None = None) -> Iterator[Change]: ...

    @overload
    def watch(self, timeout: float) -> Iterator[Change | None]: ...

    def watch(self, timeout: float | None = None) -> Iterator[Change | None]:
        """Yield membership changes, starting with ``"up"`` for every active member.

        With a timeout, it yields ``None`` after that many seconds without a change, so that a loop
        can do other work. ``foca_cluster.Node.watch`` describes the rest.
        """
        listener = self._native.listen()
        while (raw := wait(listener, timeout)) != []:
            yield from [None] if raw is None else changes(raw)

    @overload
    def events(self, timeout: None = None) -> Iterator[Event]: ...

    @overload
    def events(self, timeout: float) -> Iterator[Event | None]: ...

    def events(self, timeout: float | None = None) -> Iterator[Event | None]:
        """Return an iterator over the user events received from now on.

        With a timeout, it yields ``None`` after that many seconds without an event.
        ``foca_cluster.Node.events`` describes the rest.
        """
        events = _each(self._native.events(), timeout)
        return (None if raw is None else Event(*raw) for raw in events)

    @overload
    def queries(self, timeout: None = None) -> Iterator[_native.Query]: ...

    @overload
    def queries(self, timeout: float) -> Iterator[_native.Query | None]: ...

    def queries(self, timeout: float | None = None) -> Iterator[_native.Query | None]:
        """Return an iterator over the queries received from now on, each delivered once.

        With a timeout, it yields ``None`` after that many seconds without a query.
        ``foca_cluster.Node.queries`` describes the rest.
        """
        return _each(self._native.queries(), timeout)

    def query(
        self, member: Member | str, name: str, payload: bytes | str = b"", timeout: float = 5
    ) -> bytes:
        """Send a query to a member, or to an address, and return the response.

        ``foca_cluster.Node.query`` describes the errors.
        """
        return wait(self._native.query(addr_of(member), name, payload, timeout))

    # Deprecated aliases.
    ask = query
    questions = queries

    def election(self, /, *, quorum: int = 1, **tags: str) -> Election:
        """Join the election among the members that have all these tags in ``meta``.

        ``foca_cluster.Node.election`` describes the rest.
        """
        return Election(self, tags, quorum)

    def ready(self, timeout: float | None = None) -> tuple[Member, ...]:
        """Wait until the node has synchronized with the cluster, and return the members.

        Then it can serve. That usually takes less than a second. If no seed answers for the
        ``join_timeout`` of ``join``, it counts as the first member. It stays ready until it leaves.

        Raises:
            TimeoutError: if that takes longer than ``timeout`` seconds. The message says why.
            EndedError: if the node stops first.

        """
        is_ready = wait(self._native.ready(), timeout)
        if is_ready is None:
            return self._ready_by_now(timeout)
        if not is_ready:
            # Raises the reason if the node failed.
            for _ in self.watch():
                pass
            raise _native.EndedError(LEFT)
        return self.members

    def wait_for_members(self, count: int, timeout: float | None = None) -> tuple[Member, ...]:
        """Wait until ``count`` members are active, this one included, and return all of them.

        Raises:
            TimeoutError: if that takes longer than ``timeout`` seconds.
            EndedError: if the node stops first.

        """
        deadline = None if timeout is None else monotonic() + timeout
        listener = self._native.listen()
        while not (members := self._at_least(count)):
            left = None if deadline is None else max(0.0, deadline - monotonic())
            raw = wait(listener, left)
            if raw is None:
                raise self._too_few(count, timeout)
            if not raw:
                raise _native.EndedError(LEFT)
        return members


class Election(BaseElection):
    """A leader election. ``Node.election`` makes one."""

    def changed(self, timeout: float | None = None) -> None:
        """Wait until ``leader`` or ``leadership`` differs from when this method last returned.

        ``foca_cluster.Election.changed`` describes the errors.
        """
        self._within(self._until_changed(), timeout, "no change of the leader")

    def elected(self, timeout: float | None = None) -> Leadership:
        """Wait until this member leads. Return at once if it does.

        ``foca_cluster.Election.elected`` describes the errors.
        """
        return self._within(self._until_elected(), timeout, "not elected")

    def _within(self, source: Source[Item], timeout: float | None, failure: str) -> Item:
        if (value := wait(source, timeout)) is None:
            raise self._timed_out(failure, timeout)
        return value


def _each(source: Source[list[Item]], timeout: float | None) -> Iterator[Item | None]:
    while (items := wait(source, timeout)) != []:
        yield from [None] if items is None else items
