"""Deprecated names."""

import asyncio
import dataclasses
import pickle
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import foca_cluster
import pytest
from foca_cluster import Member, blocking

ZONE = {"zone": "a"}


def test_deprecated_names_are_aliases() -> None:
    assert foca_cluster.Question is foca_cluster.Query
    for node in (foca_cluster.Node, blocking.Node):
        assert node.ask is node.query
        assert node.questions is node.queries


@pytest.mark.parametrize(
    ("old", "new"), [("patience", "join_timeout"), ("keep_gone", "retain_departed")]
)
def test_argument_conflicts_with_its_alias(old: str, new: str) -> None:
    with pytest.raises(TypeError, match=f"pass only {new}"):
        blocking.join("127.0.0.1:0", **{old: 1, new: 1})


@pytest.mark.parametrize("call", [foca_cluster.join, blocking.join, Member])
def test_tags_conflict_with_meta(call: Callable[..., object]) -> None:
    with pytest.raises(TypeError, match="pass only tags"):
        call("127.0.0.1:0", tags={}, meta={})


@pytest.mark.filterwarnings("error::DeprecationWarning")
def test_meta_is_an_alias_of_tags() -> None:
    def check(node: foca_cluster.Node | blocking.Node) -> None:
        assert node.members[0].meta == node.members[0].tags == ZONE
        node.set_meta(meta={"role": "db"})
        assert node.members[0].tags == {"role": "db"}

    async def main() -> None:
        async with foca_cluster.join("127.0.0.1:0", meta=ZONE) as node:
            check(node)

    asyncio.run(main())
    with blocking.join("127.0.0.1:0", meta=ZONE) as node:
        check(node)


def test_member_keeps_its_released_fields() -> None:
    member = Member("a:1", meta=ZONE)
    fields = {"addr": "a:1", "generation": 0, "state": "alive", "is_me": False, "meta": ZONE}
    assert dataclasses.asdict(member) == fields
    assert Member.__match_args__ == tuple(fields)
    assert dataclasses.replace(member, is_me=True).tags == ZONE
    assert dataclasses.replace(member, meta={}).tags == {}
    with pytest.raises(TypeError, match="only meta to dataclasses"):
        dataclasses.replace(member, tags={})
    assert pickle.loads(pickle.dumps(member)) == member


def test_pickle_of_a_release_has_tags() -> None:
    released = (
        b"ccopy_reg\n_reconstructor\np0\n(cfoca_cluster._members\nMember\np1\n"
        b"c__builtin__\nobject\np2\nNtp3\nRp4\n(dp5\nVaddr\np6\nVa:1\np7\nsVgenera"
        b"tion\np8\nI0\nsVstate\np9\nValive\np10\nsVis_me\np11\nI00\nsVmeta\np12\n(d"
        b"p13\nVzone\np14\nVa\np15\nssb."
    )
    assert pickle.loads(released).tags == ZONE


def test_both_names_pass_mypy(tmp_path: Path) -> None:
    program = """
from foca_cluster import Member, blocking, join

for node in (join(NAME={}), blocking.join(NAME={})):
    node.set_NAME(NAME=Member("a:1", NAME={}).NAME)
"""
    both = program.replace("NAME", "tags") + program.replace("NAME", "meta")
    # In this process, mypy would change the garbage collector's thresholds for all later tests.
    command = [sys.executable, "-m", "mypy", "--strict", "--cache-dir", str(tmp_path), "-c", both]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
