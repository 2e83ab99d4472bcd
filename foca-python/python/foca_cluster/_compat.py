"""Deprecated names.

They emit no ``DeprecationWarning``, which would break applications that run with ``-W error``.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TypeVar

from ._native import Query

Question = Query

Tags = TypeVar("Tags", bound=Mapping[str, str])


def tags_or_meta(tags: Tags | None, meta: Tags | None) -> Tags | None:
    """Merge the deprecated keyword argument ``meta`` into ``tags``."""
    if tags is not None and meta is not None:
        msg = "meta is a deprecated alias of tags: pass only tags"
        raise TypeError(msg)
    return meta if tags is None else tags


def join_timeouts(
    join_timeout: float | None, retain_departed: float, patience: float | None, keep_gone: float
) -> tuple[float | None, float]:
    """Merge the deprecated keyword arguments of ``join`` into their replacements."""
    if patience is not None:
        if join_timeout is not None:
            msg = "patience is a deprecated alias of join_timeout: pass only join_timeout"
            raise TypeError(msg)
        join_timeout = _checked_seconds("patience", patience)
    if keep_gone != 0:
        if retain_departed != 0:
            msg = "keep_gone is a deprecated alias of retain_departed: pass only retain_departed"
            raise TypeError(msg)
        retain_departed = _checked_seconds("keep_gone", keep_gone)
    return join_timeout, retain_departed


def _checked_seconds(argument: str, seconds: float) -> float:
    if 0 <= seconds < 2**64:
        return seconds
    msg = f"{argument} must be a number of seconds, not {seconds}"
    raise ValueError(msg)
