"""Metadata of members."""

import asyncio
import os
import time
from collections.abc import Callable

import foca_cluster
import pytest
from conftest import Program
from foca_cluster import Change, Member, blocking


def wait_for(node: blocking.Node, addr: str, tags: dict[str, str]) -> None:
    """Wait until the node knows this metadata of a member."""
    for change in node.watch(timeout=20):
        assert change is not None, node.members
        if change.member.addr == addr and change.member.tags == tags:
            return


def test_metadata_is_replicated() -> None:
    with blocking.join("127.0.0.1:0", profile="local", tags={"zone": "a"}) as one:
        assert one.members[0].tags == {"zone": "a"}
        with blocking.join("127.0.0.1:0", seeds=[one.addr], profile="local", tags={}) as other:
            wait_for(other, one.addr, {"zone": "a"})
            one.set_tags({"zone": "b", "load": "0.7"})
            wait_for(other, one.addr, {"zone": "b", "load": "0.7"})
            other.set_tags({"é": "ü"})
            wait_for(one, other.addr, {"é": "ü"})


def test_name_stays_when_metadata_changes() -> None:
    with blocking.join("127.0.0.1:0", profile="local", name="cache-2") as node:
        assert node.members[0].name == "cache-2"
        node.set_tags({"zone": "b"})
        assert node.members[0].tags == {"name": "cache-2", "zone": "b"}
    with pytest.raises(TypeError, match="name must be text"):
        blocking.join("127.0.0.1:0", name=7)  # type: ignore[arg-type]


def test_changes_of_metadata_are_reported() -> None:
    async def kinds() -> list[Change]:
        async with foca_cluster.join("127.0.0.1:0", profile="local") as node:
            changes = node.watch()
            seen = [await anext(changes)]
            node.set_tags({"zone": "a"})
            seen.append(await asyncio.wait_for(anext(changes), 10))
            return seen

    first, second = asyncio.run(kinds())
    assert (first.kind, first.member.tags) == ("up", {})
    assert (second.kind, second.member.tags) == ("changed", {"zone": "a"})
    assert hash(second.member) == hash(first.member)


def test_agents_show_metadata_as_tags(agent: str, run: Callable[..., Program]) -> None:
    with blocking.join("127.0.0.1:0", profile="local", tags={}) as node:
        options = ["--profile", "local", "-a", node.addr, "--tag", "zone=c"]
        run(agent, "run", "127.0.0.1:0", "--control=none", *options)
        (other,) = (peer for peer in node.wait_for_members(2, timeout=10) if not peer.is_me)
        wait_for(node, other.addr, {"zone": "c"})


def test_tag_changes_beside_typed_metadata_are_reported(run: Callable[..., Program]) -> None:
    program = os.environ.get("FOCA_TYPED_MEMBER") or pytest.skip("`check` builds the Rust member")
    with blocking.join("127.0.0.1:0", tags={}) as node:
        run(program, node.addr)
        changes = node.watch(timeout=20)
        for change in changes:
            assert change is not None
            if (member := change.member).tags:
                break

        for load in "12345":
            node.query(member, "load", load, timeout=20)
            change = next(it for it in changes if it is None or it.kind == "changed")
            assert change is not None
            assert change.member.tags == {"load": load}


def test_invalid_metadata_is_rejected() -> None:
    with pytest.raises(TypeError, match=r"^tags must map text to text.*\('load', 0\.7\)"):
        blocking.join("127.0.0.1:0", tags={"load": 0.7})  # type: ignore[dict-item]
    with pytest.raises(ValueError, match=r"^tags: .*65,535 bytes"):
        blocking.join("127.0.0.1:0", tags={"x": "x" * 70_000})
    with (
        blocking.join("127.0.0.1:0") as node,
        pytest.raises(ValueError, match=r"^tags: .*65,535 bytes"),
    ):
        node.set_tags({"x": "x" * 70_000})


@pytest.mark.parametrize("tags", [["db", "eu"], {"v1"}, ["a=b"], "a=b"])
def test_strings_are_not_taken_for_pairs(tags: object) -> None:
    with blocking.join("127.0.0.1:0") as node:
        with pytest.raises(TypeError, match=r"^tags must map text to text"):
            node.set_tags(tags)  # type: ignore[arg-type]
        node.set_tags([("zone", "a")])  # type: ignore[arg-type]
        assert node.members[0].tags == {"zone": "a"}


def test_single_tags_change_without_the_others() -> None:
    with blocking.join("127.0.0.1:0", tags={"zone": "a", "role": "web"}) as node:
        node.set_tag("load", "7")
        node.remove_tag("zone")
        node.remove_tag("unset")
        with pytest.raises(TypeError, match="text to text"):
            node.set_tag("load", 8)  # type: ignore[arg-type]
        with pytest.raises(ValueError, match="65,535 bytes"):
            node.set_tag("load", "x" * 70_000)
        assert node.members[0].tags == {"load": "7", "role": "web"}


def test_reader_has_the_tags_when_it_is_ready() -> None:
    with (
        blocking.join("127.0.0.1:0", profile="local", tags={"zone": "a"}) as one,
        blocking.join("127.0.0.1:0", seeds=[one.addr], profile="local") as reader,
    ):
        reader.ready(timeout=20)
        assert [peer.tags for peer in reader.members if not peer.is_me] == [{"zone": "a"}]


def test_node_without_metadata_sends_none() -> None:
    assert Member("a:1") == Member("a:1", 0, "alive", False, {})
    with (
        blocking.join("127.0.0.1:0", profile="local", tags={"zone": "a"}) as one,
        blocking.join("127.0.0.1:0", seeds=[one.addr], profile="local", receive_meta=False) as node,
    ):
        node.wait_for_members(2, timeout=10)
        time.sleep(0.5)
        assert node.stats()["meta_datagrams_sent"] == 0


def test_several_tags_change_together_or_not_at_all() -> None:
    with blocking.join("127.0.0.1:0", tags={"zone": "a", "role": "web"}) as node:
        node.update_tags({"load": "7", "role": "db", "zone": None, "unset": None})
        with pytest.raises(TypeError, match="text to text"):
            node.update_tags({"role": None, "load": 8})  # type: ignore[dict-item]
        with pytest.raises(ValueError, match="65,535 bytes"):
            node.update_tags({"role": None, "load": "x" * 70_000})
        with pytest.raises(TypeError, match="must be a mapping"):
            node.update_tags(["ab"])  # type: ignore[arg-type]
        assert node.members[0].tags == {"load": "7", "role": "db"}


def test_member_is_built_shown_and_matched_by_its_tags() -> None:
    member = Member("a:1", tags={"zone": "a"})
    assert member == Member("a:1", 0, "alive", False, {"zone": "a"})
    assert member != Member("a:1")
    assert repr(member) == (
        "Member(addr='a:1', generation=0, state='alive', is_me=False, tags={'zone': 'a'})"
    )
    match member:
        case Member(tags={"zone": zone}):
            assert zone == "a"
        case _:
            pytest.fail("no match")


@pytest.mark.parametrize("key", ["tags", "meta"])
def test_filters_accept_a_tag_named_like_an_argument(key: str) -> None:
    with blocking.join("127.0.0.1:0", profile="local", tags={key: "a"}) as node:
        assert node.ring(**{key: "a"}).owners("key", 1) == list(node.members)
        assert node.ring(**{key: "b"}).owners("key", 1) == []
        node.election(quorum=1, **{key: "a"}).elected(timeout=20)
