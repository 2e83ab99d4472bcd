"""The member that a change carries, and equality of members."""

from dataclasses import replace

from foca_cluster import Member, blocking

ANY = "127.0.0.1:0"


def test_departure_carries_the_entry_that_the_listener_last_saw() -> None:
    with blocking.join(ANY, tags={}, retain_departed=600) as node:
        changes = node.watch(timeout=20)
        with blocking.join(ANY, seeds=[node.addr], tags={"position": "1"}) as worker:
            for change in changes:
                assert change is not None
                if (seen := change.member).tags and seen.state == "alive":
                    break
            worker.set_tag("position", "2")
        for change in node.watch(timeout=20):
            assert change is not None
            if node.gone:
                break

        departure = next(changes)
        assert departure is not None
        assert (departure.kind, departure.member) == ("left", seen)
        assert (seen.state, seen.tags) == ("alive", {"position": "1"})
        assert [(it.state, it.tags) for it in node.gone] == [("left", {"position": "2"})]


def test_members_are_equal_only_with_equal_state_and_tags() -> None:
    member = Member("10.0.0.5:7000", tags={"role": "db"})
    peers = {member}
    assert replace(member) in peers
    assert replace(member, state="suspect") not in peers
    assert replace(member, meta={}) not in peers
    assert replace(member, is_me=True) not in peers
