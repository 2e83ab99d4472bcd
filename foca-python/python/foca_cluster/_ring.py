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

    Two rings are equal if they assign keys identically and no member restarted in between.
    """

    _native: _native.Ring

    __hash__ = None  # type: ignore[assignment]

    def owners(self, key: str | bytes, count: int) -> list[Member]:
        """Return the owners of a key, primary first, in distinct zones where possible.

        The list is shorter than ``count`` if there are too few members or an owner has departed.
        """
        return [Member(*raw) for raw in self._native.owners(_encoded(key), count)]

    def moved(self, before: Ring, key: str | bytes, count: int) -> list[Member]:
        """Return the owners of a key that need a copy of its value.

        These did not own the key in ``before``, or have restarted since. A member that holds the
        value should send it to them.
        """
        raw_members = self._native.moved(before._native, _encoded(key), count)
        return [Member(*raw) for raw in raw_members]


def _encoded(key: str | bytes) -> bytes:
    if isinstance(key, str):
        return key.encode()
    if isinstance(key, (bytes, bytearray)):
        return key

    # Rust accepts a UUID's 16 bytes as a key, and those hash differently from its text.
    msg = (
        f"key must be text or bytes, not {type(key).__name__}: pass it as text, and in Rust too, "
        "such as `str(uuid)` and `uuid.to_string()`"
    )
    raise TypeError(msg)
