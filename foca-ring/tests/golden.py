"""Writes golden.txt: key owners from an independent implementation of the README's algorithm.

The first lines give each node's name, zone and weight. After an empty line, word i lists the owners
of "user:i".
"""

import math
from pathlib import Path

MEMBERS = [
    ("a", "x", 1),
    ("b", "x", 1),
    ("c", "x", 2.5),
    ("d", "x", 0.3),
    ("e", "y", 1),
    ("f", "y", 4),
    ("g", "y", 1),
]
KEYS = 10_000
OWNERS = 3
MASK = 2**64 - 1


def rotate(value: int, bits: int) -> int:
    return (value << bits | value >> 64 - bits) & MASK


def sip_round(v0: int, v1: int, v2: int, v3: int) -> tuple[int, int, int, int]:
    v0, v2 = v0 + v1 & MASK, v2 + v3 & MASK
    v0, v1, v3 = rotate(v0, 32), rotate(v1, 13) ^ v0, rotate(v3, 16) ^ v2
    v0, v2 = v0 + v3 & MASK, v2 + v1 & MASK
    return v0, rotate(v1, 17) ^ v2, rotate(v2, 32), rotate(v3, 21) ^ v0


def sip_hash(text: str) -> int:
    """SipHash-1-3 with key 0."""
    state = 0x736F6D6570736575, 0x646F72616E646F6D, 0x6C7967656E657261, 0x7465646279746573
    data = text.encode()
    data += bytes(7 - len(data) % 8) + bytes([len(data) % 256])
    for start in range(0, len(data), 8):
        word = int.from_bytes(data[start : start + 8], "little")
        v0, v1, v2, v3 = state
        v0, v1, v2, v3 = sip_round(v0, v1, v2, v3 ^ word)
        state = v0 ^ word, v1, v2, v3
    v0, v1, v2, v3 = state
    state = v0, v1, v2 ^ 0xFF, v3
    for _ in range(3):
        state = sip_round(*state)
    return state[0] ^ state[1] ^ state[2] ^ state[3]


def cost(name: str, weight: float, key: str) -> float:
    mixed = sip_hash(name) ^ sip_hash(key)
    mixed = (mixed ^ mixed >> 30) * 0xBF58476D1CE4E5B9 & MASK
    mixed = (mixed ^ mixed >> 27) * 0x94D049BB133111EB & MASK
    mixed ^= mixed >> 31
    return -math.log1p(-(mixed >> 11) / 2**53) / weight


def owners(key: str) -> str:
    others = sorted(MEMBERS, key=lambda member: cost(member[0], member[2], key))
    found: list[tuple[str, str, float]] = []
    while len(found) < OWNERS:
        zones = {zone for _, zone, _ in found}
        found.append(next((member for member in others if member[1] not in zones), others[0]))
        others.remove(found[-1])
    return "".join(name for name, _, _ in found)


lines = [f"{name} {zone} {weight}" for name, zone, weight in MEMBERS] + [""]
words = [owners(f"user:{number}") for number in range(KEYS)]
lines += [" ".join(words[start : start + 25]) for start in range(0, KEYS, 25)]
Path(__file__).with_suffix(".txt").write_text("\n".join(lines) + "\n")
