"""The load shedding of ``Node.serve``, against a fake clock and a model of the server."""

import heapq
from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from math import inf
from random import Random
from types import SimpleNamespace

import pytest
from foca_cluster._overload import Overload
from foca_cluster._server import CALLS_MAX

SECONDS = 40


@dataclass(frozen=True)
class Kind:
    """Queries that arrive at random times."""

    name: str
    duration: float
    timeout: float = 5
    share: float = 1


def arrivals(kinds: list[Kind], load: float) -> Iterator[tuple[float, Kind]]:
    """Yield queries at ``load`` times the capacity."""
    random, now = Random(1), 0.0
    while (now := now + random.expovariate(load * capacity(kinds))) < SECONDS:
        yield now, random.choices(kinds, [kind.share for kind in kinds])[0]


def capacity(kinds: list[Kind]) -> float:
    return CALLS_MAX / sum(kind.duration * kind.share for kind in kinds)


def serve(
    queries: Iterable[tuple[float, Kind]], *, cancels: bool = False, since: float = 0
) -> Counter[str]:
    """Serve the queries in order, and count the outcomes of those that arrive from ``since`` on."""
    overload, outcomes, now = Overload(), Counter[str](), 0.0
    calls: list[tuple[float, float, str]] = []
    backlog_since = inf
    for arrival, kind in queries:
        if len(calls) == CALLS_MAX:
            backlog_since = min(backlog_since, now)
            now = calls[0][0]
        # A free thread that finds no query ends the backlog.
        if now < arrival:
            now, backlog_since = arrival, inf
        while calls and calls[0][0] <= now:
            _, seconds, name = heapq.heappop(calls)
            overload.on_call(SimpleNamespace(name=name), seconds)

        query = SimpleNamespace(name=kind.name, timeout=arrival + kind.timeout - now)
        if query.timeout <= 0:
            outcome = "late"
        elif backlog_since < inf and overload.refuses(query, now - backlog_since):
            outcome = "refused"
        else:
            outcome = "late" if kind.duration > query.timeout else "timely"
            seconds = min(kind.duration, query.timeout) if cancels else kind.duration
            heapq.heappush(calls, (now + seconds, seconds, kind.name))
        if arrival >= since:
            outcomes[outcome] += 1
    return outcomes


MIXES = {
    "equal": [Kind("a", 1)],
    "near the timeout": [Kind("a", 4.5)],
    "two names": [Kind("quick", 0.1, share=0.5), Kind("slow", 2, share=0.5)],
    "half are slow": [Kind("a", 0.1, share=0.5), Kind("a", 2, share=0.5)],
    "few are slow": [Kind("a", 0.5, share=0.92), Kind("a", 3, share=0.08)],
}


@pytest.mark.parametrize("cancels", [False, True])
@pytest.mark.parametrize("load", [1.5, 10])
@pytest.mark.parametrize("mix", MIXES)
def test_overload_keeps_most_of_the_capacity(mix: str, load: float, *, cancels: bool) -> None:
    outcomes = serve(arrivals(MIXES[mix], load), cancels=cancels)
    share = 0.55 if mix == "near the timeout" else 0.8
    assert outcomes["timely"] >= share * capacity(MIXES[mix]) * SECONDS


@pytest.mark.parametrize("mix", [mix for mix in MIXES if mix != "near the timeout"])
def test_nothing_is_refused_below_capacity(mix: str) -> None:
    assert serve(arrivals(MIXES[mix], 0.9)).keys() == {"timely"}


def test_burst_that_can_be_served_in_time_is_not_refused() -> None:
    burst = [(0.0, Kind("a", 1, timeout=5.3))] * (5 * CALLS_MAX)
    assert serve(iter(burst)) == {"timely": len(burst)}


def test_burst_that_barely_fits_loses_at_most_its_tail() -> None:
    burst = [(0.0, Kind("a", 1, timeout=5.1))] * (5 * CALLS_MAX)
    assert serve(burst)["timely"] >= 4 * CALLS_MAX


QUICK, HUNG = Kind("a", 0.02), Kind("a", 6)


@pytest.mark.parametrize("cancels", [False, True])
def test_bursts_with_hung_calls_lose_no_quick_query(*, cancels: bool) -> None:
    burst = ([QUICK] * 7 + [HUNG]) * 12
    queries = [(second, kind) for second in range(0, 40, 4) for kind in burst]
    assert serve(queries, cancels=cancels) == {"timely": 840, "late": 120}


@pytest.mark.parametrize("cancels", [False, True])
def test_bursts_are_served_once_the_hung_calls_have_ended(*, cancels: bool) -> None:
    queries = [(second, HUNG if second < 20 else QUICK) for second in range(40) for _ in range(96)]
    assert serve(queries, cancels=cancels, since=26) == {"timely": 14 * 96}


@pytest.mark.parametrize("name", ["quick", "slow"])
def test_late_slow_queries_fail_no_quick_ones(name: str) -> None:
    quick = Kind("quick", 0.1, timeout=1)
    queries = [(second, quick) for second in range(30) for _ in range(100)]
    queries += [(second, Kind(name, 6)) for second in range(30)]
    queries.sort(key=lambda query: query[0])
    # The slow ones cannot be timely.
    assert serve(iter(queries))["timely"] == 3_000


def test_overload_by_slow_queries_refuses_no_quick_one() -> None:
    overload = Overload()
    overload.on_call(SimpleNamespace(name="quick"), 0.01)
    for _ in range(100):
        overload.on_call(SimpleNamespace(name="slow"), 2)

    def refuses(backlog_age: float, name: str) -> bool:
        return overload.refuses(SimpleNamespace(name=name, timeout=0.5), backlog_age)

    assert [refuses(2, name) for name in ("slow", "quick", "new")] == [True, False, False]
    assert not refuses(0.1, "slow")
