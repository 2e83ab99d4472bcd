"""The hash ring."""

import time
from pathlib import Path

import pytest
from foca_cluster import Ring, _native, blocking

ANY = "127.0.0.1:0"
GOLDEN = Path(__file__).parents[2] / "foca-ring/tests/golden.txt"


def test_owners_match_the_golden_file() -> None:
    members, expected = GOLDEN.read_text().split("\n\n")
    members = [
        dict(zip(("name", "zone", "weight"), line.split(), strict=True))
        for line in members.splitlines()
    ]
    ring = Ring(_native.Ring({f"10.0.0.{host}:7000": tags for host, tags in enumerate(members)}))
    owners = [
        "".join(member.name for member in ring.owners(f"user:{number}", 3))
        for number in range(10_000)
    ]
    assert owners == expected.split()
    assert ring.owners(b"user:1", 3) == ring.owners("user:1", 3)


def test_members_agree_on_owners_and_on_what_moves() -> None:
    def cache(name: str, *seeds: str) -> blocking.Node:
        tags = {"role": "cache", "zone": name}
        return blocking.join(
            ANY, seeds=seeds, profile="local", name=name, tags=tags, retain_departed=60
        )

    keys = [f"user:{number}" for number in range(100)]
    with (
        cache("a") as one,
        blocking.join(ANY, seeds=[one.addr], profile="local", tags={}, retain_departed=60) as web,
    ):
        web.ready(timeout=20)
        before = web.ring(role="cache")
        assert {member.name for key in keys for member in before.owners(key, 2)} == {"a"}
        with cache("b", one.addr) as other:
            other.ready(timeout=20)
            for change in web.watch(timeout=20):
                assert change is not None
                if (ring := web.ring(role="cache")) != before:
                    break
            here = other.ring(role="cache")
            assert here == ring
            for key in keys:
                owners = [member.name for member in ring.owners(key, 1)]
                assert owners == [member.name for member in here.owners(key, 1)]
                moved = [member.name for member in ring.moved(before, key, 1)]
                assert moved == [name for name in owners if name == "b"]
        # A retained departed member keeps its keys.
        for change in web.watch(timeout=20):
            assert change is not None
            if web.gone:
                break
        kept = [web.ring(role="cache").owners(key, 1) for key in keys]
        assert [bool(owners) for owners in kept] == [
            ring.owners(key, 1)[0].name == "a" for key in keys
        ]


def test_graceful_restart_moves_keys_away_and_back_by_default() -> None:
    def owners_among(names: set[str]) -> list[str]:
        for change in node.watch(timeout=20):
            assert change is not None
            if {member.name for member in node.members} == names:
                break
        ring = node.ring()
        return [owner.name for key in range(100) for owner in ring.owners(str(key), 1)]

    with blocking.join(ANY, name="a") as node:
        with blocking.join(ANY, seeds=[node.addr], name="b") as other:
            before = owners_among({"a", "b"})
            assert "b" in before
        assert owners_among({"a"}) == ["a"] * 100
        with blocking.join(other.addr, seeds=[node.addr], name="b"):
            assert owners_among({"a", "b"}) == before


def test_ring_rejects_invalid_arguments() -> None:
    with blocking.join(ANY, profile="local") as node:
        ring = node.ring()
        assert [member.is_me for member in ring.owners("x", 5)] == [True]
        with pytest.raises(TypeError):
            ring.owners(7, 1)  # type: ignore[arg-type]
        with pytest.raises(OverflowError):
            ring.owners("x", -1)


def test_invalid_weight_is_logged(caplog: pytest.LogCaptureFixture) -> None:
    with blocking.join(ANY, tags={"weight": "-1"}) as node:
        node.ring()
        deadline = time.monotonic() + 30
        while "`weight` is negative or not a number" not in caplog.text:
            assert time.monotonic() < deadline
            time.sleep(0.01)


def test_empty_filter_matches_a_missing_tag() -> None:
    with blocking.join(ANY) as plain, blocking.join(ANY, tags={"drain": "yes"}) as drained:
        assert len(plain.ring(drain="").owners("key", 1)) == 1
        assert drained.ring(drain="").owners("key", 1) == []


def test_zero_weight_owns_nothing() -> None:
    with blocking.join(ANY, tags={"weight": "0"}) as node:
        assert node.ring().owners("key", 1) == []
