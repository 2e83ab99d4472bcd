"""An emulated network: tun devices, and a relay that delays or drops their packets."""

import fcntl
import heapq
import multiprocessing
import os
import select
import struct
import subprocess
import time
from collections.abc import Callable
from typing import NamedTuple

# From linux/if_tun.h.
TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x0001, 0x1000


class Delivery(NamedTuple):
    """A packet, and when and to which device the relay writes it."""

    due: float
    tun: int
    packet: bytes


def open_tun(address: str) -> int:
    """Create a tun device with this address and prefix in the current network namespace."""
    tun = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(tun, TUNSETIFF, struct.pack("16sH", b"relay", IFF_TUN | IFF_NO_PI))
    subprocess.run(["ip", "addr", "add", address, "dev", "relay"], check=True)
    subprocess.run(["ip", "link", "set", "relay", "up"], check=True)
    return tun


class Lateness:
    """Counts the packets that relays send too late, which shows that the machine is busy."""

    def __init__(self, tolerance: float) -> None:
        self.tolerance = tolerance
        # No lock, because it would delay the relays, and a few lost counts do not matter.
        self.packets = multiprocessing.RawValue("q")
        self.late = multiprocessing.RawValue("q")

    def record(self, seconds: float) -> None:
        self.packets.value += 1
        self.late.value += seconds > self.tolerance

    def __str__(self) -> str:
        share = self.late.value / self.packets.value
        return f"{share:.1%} of packets were delayed over {self.tolerance * 1000:g} ms too long."


def relay(tuns: list[int], route: Callable[[bytes], Delivery | None], lateness: Lateness) -> None:
    """Deliver the IPv4 packets of the devices as `route` says, forever. Times are monotonic."""
    queue: list[Delivery] = []
    while True:
        timeout = max(queue[0].due - time.monotonic(), 0) if queue else None
        for tun in select.select(tuns, [], [], timeout)[0]:
            packet = os.read(tun, 65536)
            if packet[0] >> 4 == 4 and (delivery := route(packet)):
                heapq.heappush(queue, delivery)
        while queue and queue[0].due <= time.monotonic():
            due, tun, packet = heapq.heappop(queue)
            os.write(tun, packet)
            lateness.record(time.monotonic() - due)
