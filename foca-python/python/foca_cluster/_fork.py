"""What a forked child closes, so that it keeps no port, connection or lock of its parent."""

from __future__ import annotations

import _socket
import os
from contextlib import suppress
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from . import _native


def close_files_of(nodes: list[_native.Node]) -> None:
    """Close this process's copies of the files that the parent's nodes had open at the fork."""
    files = _open_files() if nodes else {}
    # Once a node has closed its listener, the address may belong to the application.
    listening = [node for node in nodes if node.listener in files.values()]

    for file, file_id in files.items():
        is_opened = any(node.has_opened(file, file_id) for node in nodes)
        # One failure must not leave the other files open.
        with suppress(OSError):
            if is_opened or any(_has_accepted(node, file) for node in listening):
                os.close(file)


def _open_files() -> dict[int, tuple[int, int]]:
    """Return the device and inode of each descriptor."""
    files = {}
    for file in map(int, os.listdir("/dev/fd")):
        # The descriptor that `listdir` used is already closed.
        with suppress(OSError):
            found = os.fstat(file)
            files[file] = (found.st_dev, found.st_ino)
    return files


def _has_accepted(node: _native.Node, file: int) -> bool:
    """Return whether ``file`` is a connection that the node has accepted.

    If a child kept one, the peer would keep writing to it after the parent was killed.
    """
    # A node has no blocking socket, and wrapping one can make it non-blocking in the parent too.
    if not node.is_on_listener_addr(file) or os.get_blocking(file):
        return False

    # A UDP socket can have the same address. Unlike `socket`, gevent does not patch `_socket`.
    wrapper = _socket.socket(fileno=file)
    is_stream = wrapper.type == _socket.SOCK_STREAM
    wrapper.detach()
    return is_stream
