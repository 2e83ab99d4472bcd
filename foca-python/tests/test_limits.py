"""The counts and sizes that the manual promises, each at its limit."""

import json
import os
import signal
import time
from collections.abc import Callable, Iterator

import pytest
from conftest import Program
from foca_cluster import blocking

ANY = "127.0.0.1:0"

Pair = tuple[blocking.Node, blocking.Node]

# One subscriber reads promptly. The other is busy until five more events have arrived.
SUBSCRIBERS = """
import json
from itertools import islice

with blocking.join("127.0.0.1:0", seeds=sys.argv[1:], tags={}) as node:
    prompt, busy = node.events(), node.events()
    node.ready()
    os.kill(os.getpid(), signal.SIGSTOP)
    for events, count in [(prompt, 512), (prompt, 5), (busy, 512)]:
        received = sorted(islice(events, count), key=lambda event: event.time)
        print(json.dumps([int(event.payload) for event in received]), flush=True)
"""


def send(node: blocking.Node, numbers: range) -> None:
    for number in numbers:
        while True:
            try:
                node.send_event("deploy", str(number))
                break
            except RuntimeError:  # The queue is full.
                time.sleep(0.01)


def test_paused_member_catches_up_on_512_events(python: Callable[..., Program]) -> None:
    with blocking.join(ANY, tags={}) as node:
        program = python(SUBSCRIBERS, node.addr)
        assert program.stdout is not None
        os.waitpid(program.pid, os.WUNTRACED)
        send(node, range(512))
        program.send_signal(signal.SIGCONT)
        # Events arrive in any order, and their `time` restores that of the sender.
        assert json.loads(program.stdout.readline()) == list(range(512))

        send(node, range(512, 517))
        assert json.loads(program.stdout.readline()) == list(range(512, 517))
        late = json.loads(program.stdout.readline())
        assert len(set(late)) == 512
        assert late[-5:] == list(range(512, 517))
        assert "a subscriber missed 5 user events" in program.communicate(timeout=30)[1]


@pytest.fixture
def pair() -> Iterator[Pair]:
    """Start two members with a secret, which takes room in each datagram."""
    secret = "a" * 64
    with (
        blocking.join(ANY, secret=secret, tags={}) as one,
        blocking.join(ANY, seeds=[one.addr], secret=secret, tags={}) as other,
    ):
        other.ready(timeout=20)
        yield one, other


def test_largest_query_response_and_event_arrive(pair: Pair) -> None:
    one, other = pair
    name, payload = "n" * 64, os.urandom(1_024 - 64)
    one.serve(lambda query: query.name.encode() + query.payload)
    assert other.query(one.addr, name, payload, timeout=20) == name.encode() + payload
    with pytest.raises(ValueError, match="1,024"):
        other.query(one.addr, name, payload + b"!")

    events, payload = one.events(timeout=20), os.urandom(1_000)
    other.send_event("deploy", payload)
    event = next(events)
    assert event is not None
    assert event.payload == payload


# The encoding takes the rest of the 65,535 bytes.
@pytest.mark.parametrize(
    "tags",
    [{"k": "v" * 65_523}, {f"{number:04x}": "" for number in range(10_921)}],
    ids=["one", "many"],
)
def test_largest_tags_arrive(pair: Pair, tags: dict[str, str]) -> None:
    one, other = pair
    other.set_tags(tags)
    with pytest.raises(ValueError, match="65,535"):
        other.set_tag("more", "")
    for change in one.watch(timeout=20):
        assert change is not None
        if change.member.tags == tags:
            break
