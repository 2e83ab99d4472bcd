"""ASGI lifespan integration."""

from __future__ import annotations

import asyncio
import logging
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Callable, Coroutine
    from contextlib import AbstractAsyncContextManager

    from ._asyncio import Node

    Task = Callable[[Node], Coroutine[Any, Any, None]]

_log = logging.getLogger("foca_cluster")


def lifespan(
    join: Callable[[], Node], *tasks: Task
) -> Callable[[object], AbstractAsyncContextManager[dict[str, Node]]]:
    """Return a FastAPI or Starlette lifespan that runs a node for the application's lifetime.

    Use it as ``FastAPI(lifespan=foca_cluster.lifespan(join, task))``. Request handlers find the
    node in ``request.state.node``.

    Args:
        join: called at startup to create the node.
        tasks: background tasks, each called with the node and cancelled at shutdown. Their
            exceptions are logged.

    """

    @asynccontextmanager
    async def run(app: object) -> AsyncIterator[dict[str, Node]]:
        async with join() as node:
            running = [asyncio.create_task(_run(task, node)) for task in tasks]
            try:
                yield {"node": node}
            finally:
                for task in running:
                    task.cancel()
                await asyncio.gather(*running, return_exceptions=True)

    return run


async def _run(task: Task, node: Node) -> None:
    try:
        await task(node)
    except Exception:
        _log.exception("lifespan task failed: %r", task)
