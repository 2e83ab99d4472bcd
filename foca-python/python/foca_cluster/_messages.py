"""User events and query addressing."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ._members import Member


@dataclass(frozen=True)
class Event:
    """A user event, broadcast with ``send_event``."""

    addr: str
    """The address of the sender."""

    name: str
    """The event name."""

    payload: bytes
    """The event payload."""

    time: int
    """The Lamport timestamp: greater than that of every event that the sender had received."""


def addr_of(member: Member | str) -> str:
    """Return the address of a member."""
    return member if isinstance(member, str) else member.addr
