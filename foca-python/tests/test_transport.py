"""The ``transport`` argument."""

from collections.abc import Callable

import pytest
from conftest import Program
from foca_cluster import Transport, blocking

ANY = "127.0.0.1:0"

FORK = """
import socket
node = blocking.join("127.0.0.1:0", seeds=sys.argv[1:], transport="tcp")
node.wait_for_members(2, timeout=10)

def sockets_on_port():
    count = 0
    for file in range(3, 256):
        try:
            found = socket.socket(fileno=file)
        except OSError:
            continue
        count += found.family == socket.AF_INET and found.getsockname()[1] == port
        found.detach()
    return count

port = int(node.addr.split(":")[1])
print(sockets_on_port() > 2, flush=True)
if os.fork() == 0:
    print(sockets_on_port(), flush=True)
    os._exit(0)
os.wait()
"""


@pytest.mark.parametrize(("first", "second"), [("tcp", "tcp"), ("tcp,udp", "udp,tcp")])
def test_members_join_over_tcp(first: Transport, second: Transport) -> None:
    with (
        blocking.join(ANY, transport=first) as one,
        blocking.join(ANY, seeds=[one.addr], transport=second) as other,
    ):
        other.wait_for_members(2, timeout=10)
        one.wait_for_members(2, timeout=10)
        assert 'foca_transport_tcp_connections{kind="outbound"} 1' in one.prometheus()


def test_unknown_transport_is_rejected() -> None:
    with pytest.raises(ValueError, match='expected "udp", "tcp"'):
        blocking.join(ANY, transport="quic")  # type: ignore[arg-type]


def test_forked_process_keeps_no_accepted_connection(python: Callable[..., Program]) -> None:
    with blocking.join(ANY, transport="tcp") as node:
        assert python(FORK, node.addr).communicate(timeout=30) == ("True\n0\n", "")
