"""Rendezvous hash ring."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from ._members import Member

if TYPE_CHECKING:
    from . import _native


@dataclass(frozen=True)
class Ring:
    """An assignment of keys to members, created by ``node.ring``.

    Two rings are equal if they divide keys equally and nobody restarted in between.
    """

    _native: _native.Ring

    __hash__ = None  # type: ignore[assignment]

    def owners(self, key: str | bytes, count: int) -> list[Member]:
        """Return the owners of a key, the first one first, in different zones if possible.

        There are fewer than ``count`` if there are fewer members, or if an owner is gone.
        """
        return [Member(*raw) for raw in self._native.owners(_encoded(key), count)]

    def moved(self, before: Ring, key: str | bytes, count: int) -> list[Member]:
        """Return the owners of a key that lack its value.

        They did not own it in ``before``, or have restarted since. A member that has the value
        sends it to them.
        """
        raw_members = self._native.moved(before._native, _encoded(key), count)
        return [Member(*raw) for raw in raw_members]


def _encoded(key: str | bytes) -> bytes:
    return key.encode() if isinstance(key, str) else key
