"""The asyncio API."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import AsyncIterator
from contextlib import suppress
from typing import TYPE_CHECKING, Generic, TypeVar

from . import _compat, _native
from ._election import BaseElection, Leadership
from ._messages import Event, addr_of
from ._running import LEAVE_TIMEOUT, LEFT, Plaintext, Profile, RunningNode, changes, forget, start
from ._waiting import checked_timeout

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping
    from os import PathLike
    from types import TracebackType

    from ._members import Change, Member
    from ._waiting import Source, Value

Item = TypeVar("Item")
Raw = TypeVar("Raw")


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
    """Join a cluster, and leave it at the end of the ``async with`` block.

    Args:
        addr: the address to bind, as ``"IP:PORT"``. Port 0 picks a free one.
        seeds: members to join through, as ``"HOST:PORT"``. One that answers is enough. Seeds are
            tried again until they are in the cluster, and names are looked up each time, so the
            order of starting does not matter. This member may be among them.
        folder: where members of one host find each other, instead of ``seeds``. Each has a file
            there while it runs. The folder is made if there is none, and others must not be able to
            write to it.
        cluster: the name of the cluster. Members of other clusters are rejected. The name does not
            stop an attacker.
        secret: the secret of the cluster, which all members need. Nobody else can read or send
            anything. ``foca-agent secret`` and ``secrets.token_hex(32)`` make one.
        plaintext: ``"send"`` or ``"accept"`` while a running cluster begins to use a secret.
        advertise: the address that other members use, if it is not ``addr``: in a container, or
            with ``"0.0.0.0:7000"``. Port 0 stands for the port of ``addr``.
        profile: timing for the network between the members: ``"lan"``, ``"wan"``, or ``"local"``
            for tests on one machine. Use the same for all members.
        name: which place in the service this member has, such as the host name of its pod. It stays
            when the member restarts. No two members should share one.
        meta: what all members learn about this one, also those that join later, such as
            ``{"zone": "a"}``. Give ``{}`` to a member that only reads that of others.
        join_timeout: seconds to wait for a seed before the node logs a warning and becomes
            ready on its own; see ``ready``. Defaults to 10, or to 1 with ``folder``.
        retain_departed: seconds for which a departed member stays in ``gone``, so that the
            application can wait for it to restart.
        patience: deprecated alias of ``join_timeout``.
        keep_gone: deprecated alias of ``retain_departed``.

    Raises:
        OSError: if ``addr`` cannot be bound; ``errno`` has the reason.
        ValueError: if an argument is invalid.

    """
    sealing = (secret, plaintext)
    about = (name, meta)
    waits = _compat.join_timeouts(join_timeout, retain_departed, patience, keep_gone)
    return Node(start(addr, seeds, folder, cluster, sealing, advertise, profile, about, waits))


class Node(RunningNode):
    """A running cluster node, created by ``join``."""

    async def __aenter__(self) -> Node:
        """Return the node, which is already running."""
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        """Leave the cluster."""
        await self.leave()

    async def leave(self, timeout: float = LEAVE_TIMEOUT) -> bool:
        """Flush events and metadata, leave and end, within ``timeout`` seconds.

        Return whether the peers have acknowledged everything and the leave was sent. A failed flush
        is also logged as a warning. The port is free afterwards.
        """
        self._native.begin_leave(timeout)
        with suppress(_native.EndedError):
            async for _ in self.watch():
                pass
        forget(self._native)
        return self._native.has_left_cleanly

    def watch(self) -> AsyncIterator[Change]:
        """Yield membership changes, starting with ``"up"`` for every active member.

        Any number of listeners can watch. A slow one gets the difference since its last change
        instead of every step. The iterator ends when this member has left. It goes on after a time
        limit such as ``asyncio.wait_for(anext(changes), 5)``.

        Raises:
            EndedError: if this member stopped because of an error.

        """
        return _SourceIterator(self, self._native.listen(), changes)

    def events(self) -> AsyncIterator[Event]:
        """Return an iterator over the user events received from now on.

        At most 512 events wait for a slow listener. Events of Rust programs with a type of their
        own are skipped.
        """
        return _SourceIterator(
            self, self._native.events(), lambda raw: [Event(*event) for event in raw]
        )

    def queries(self) -> AsyncIterator[_native.Query]:
        """Return an iterator over the queries received from now on, each delivered once.

        Call ``respond`` or ``fail`` on each, or its sender times out. Without a listener, queries
        fail immediately.
        """
        return _SourceIterator(self, self._native.queries(), list)

    async def query(
        self, member: Member | str, name: str, payload: bytes | str = b"", timeout: float = 5
    ) -> bytes:
        """Send a query to a member, or to an address, and return the response.

        Delivery is at most once. The query and the response are each limited to 1,024 bytes.

        Raises:
            TimeoutError: if no response arrives within ``timeout`` seconds.
            UnansweredError: if the member has failed, is not active, or does not handle the query.
            ValueError: if the query is too long.

        """
        return await _next(self._native.query(addr_of(member), name, payload, timeout))

    # Deprecated aliases.
    ask = query
    questions = queries

    def election(self, /, *, quorum: int = 1, **tags: str) -> Election:
        """Join the election among the members that have all these tags in ``meta``.

        The most senior candidate leads. A member that joins, steps down, or returns after it was
        declared down goes to the back of the line. This member need not be a candidate. During a
        partition or after a pause two members can believe that they lead, so the store must fence
        writes by ``Leadership``.

        Args:
            quorum: how many candidates must be active, the leader included. With more than half of
                all candidates, the minority side of a partition has no leader once it has detected
                the partition.
            tags: the same on all members, such as ``role="worker"``.

        """
        return Election(self, tags, quorum)

    async def ready(self, timeout: float | None = None) -> tuple[Member, ...]:
        """Wait until the node has synchronized with the cluster, and return the members.

        Then it can serve. That usually takes less than a second. If no seed answers for the
        ``join_timeout`` of ``join``, it counts as the first member. It stays ready until it leaves.

        Raises:
            TimeoutError: if that takes longer than ``timeout`` seconds. The message says why.
            EndedError: if the node stops first.

        """
        try:
            await asyncio.wait_for(self._until_ready(), timeout)
        except asyncio.TimeoutError:
            return self._ready_by_now(timeout)
        return self.members

    async def _until_ready(self) -> None:
        if not await _next(self._native.ready()):
            # Raises the reason if the node failed.
            async for _ in self.watch():
                pass
            raise _native.EndedError(LEFT)

    async def wait_for_members(
        self, count: int, timeout: float | None = None
    ) -> tuple[Member, ...]:
        """Wait until ``count`` members are active, this one included, and return all of them.

        Raises:
            TimeoutError: if that takes longer than ``timeout`` seconds.
            EndedError: if the node stops first.

        """
        if members := self._at_least(count):
            return members
        try:
            return await asyncio.wait_for(self._until(count), timeout)
        except asyncio.TimeoutError:
            raise self._too_few(count, timeout) from None

    async def _until(self, count: int) -> tuple[Member, ...]:
        listener = self._native.listen()
        while await _next(listener):
            if members := self._at_least(count):
                return members
        raise _native.EndedError(LEFT)


class Election(BaseElection):
    """A leader election. ``Node.election`` makes one."""

    async def changed(self, timeout: float | None = None) -> None:
        """Wait until ``leader`` or ``leadership`` differs from when this method last returned.

        At first both count as ``None``.

        Raises:
            TimeoutError: if that takes longer than ``timeout`` seconds.
            EndedError: if this member has ended, after the loss of the leader was reported.

        """
        await self._within(self._until_changed(), timeout, "no change of the leader")

    async def elected(self, timeout: float | None = None) -> Leadership:
        """Wait until this member leads. Return at once if it does.

        Raises:
            TimeoutError: if that takes longer than ``timeout`` seconds.
            EndedError: if the node stops first.

        """
        return await self._within(self._until_elected(), timeout, "not elected")

    async def _within(self, source: Source[Value], timeout: float | None, failure: str) -> Value:
        timeout = None if timeout is None else checked_timeout(timeout)
        if (value := source.poll()) is not None:
            return value
        try:
            return await asyncio.wait_for(_next(source), timeout)
        except asyncio.TimeoutError:
            raise self._timed_out(failure, timeout) from None


class _SourceIterator(AsyncIterator[Item], Generic[Raw, Item]):
    """An async iterator over a source. Unlike a generator, it survives cancellation."""

    def __init__(
        self, node: Node, source: Source[list[Raw]], convert: Callable[[list[Raw]], list[Item]]
    ) -> None:
        # Keeps the node, which leaves when nothing refers to it.
        self._of: tuple[Node, Source[list[Raw]]] | None = (node, source)
        self._convert = convert
        self._items: deque[Item] = deque()
        self._is_waiting = False

    async def __anext__(self) -> Item:
        if self._is_waiting:
            msg = "another task waits for this iterator: give each its own"
            raise RuntimeError(msg)
        if self._of and not self._items:
            self._is_waiting = True
            try:
                self._items.extend(self._convert(await _next(self._of[1])))
            finally:
                self._is_waiting = False
        if not self._items:
            raise StopAsyncIteration
        return self._items.popleft()

    async def aclose(self) -> None:
        """Stop listening. Async generators have this method, too."""
        self._of = None
        self._items.clear()


async def _next(source: Source[Value]) -> Value:
    """Wait in the event loop for the source's next value."""
    while (value := source.poll()) is None:
        loop = asyncio.get_running_loop()
        readable = asyncio.Event()
        loop.add_reader(source, readable.set)
        try:
            await readable.wait()
        finally:
            loop.remove_reader(source)
    return value
