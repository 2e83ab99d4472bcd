"""The load shedding of ``Node.serve``, against a fake clock and a model of the server."""

import heapq
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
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


def serve(queries: Iterator[tuple[float, Kind]], *, cancels: bool = False) -> Counter[str]:
    """Serve the queries in order, and count the outcomes."""
    overload, outcomes, now = Overload(), Counter[str](), 0.0
    calls: list[tuple[float, float, bool, str, float]] = []
    for arrival, kind in queries:
        now = max(now, arrival)
        while calls and (calls[0][0] <= now or len(calls) == CALLS_MAX):
            end, seconds, waited, name, timeout = heapq.heappop(calls)
            now = max(now, end)
            overload.on_call(
                end, SimpleNamespace(name=name, timeout=timeout), seconds, waited=waited
            )

        query = SimpleNamespace(name=kind.name, timeout=arrival + kind.timeout - now)
        if query.timeout <= 0:
            outcomes["late"] += 1
        elif now > arrival and overload.refuses(now, query):
            outcomes["refused"] += 1
        else:
            outcomes["late" if kind.duration > query.timeout else "timely"] += 1
            seconds = min(kind.duration, query.timeout) if cancels else kind.duration
            heapq.heappush(calls, (now + seconds, seconds, now > arrival, kind.name, query.timeout))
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
    assert outcomes["timely"] >= 0.8 * capacity(MIXES[mix]) * SECONDS


@pytest.mark.parametrize("mix", [mix for mix in MIXES if mix != "near the timeout"])
def test_nothing_is_refused_below_capacity(mix: str) -> None:
    assert serve(arrivals(MIXES[mix], 0.9)).keys() == {"timely"}


def test_burst_that_can_be_served_in_time_is_not_refused() -> None:
    burst = [(0.0, Kind("a", 1, timeout=5.1))] * (5 * CALLS_MAX)
    assert serve(iter(burst)) == {"timely": len(burst)}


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
    overload.on_call(0, SimpleNamespace(name="quick", timeout=0.5), 0.01, waited=True)
    for _ in range(100):
        overload.on_call(1, SimpleNamespace(name="slow", timeout=1), 2, waited=True)

    def refuses(now: float, name: str) -> bool:
        return overload.refuses(now, SimpleNamespace(name=name, timeout=0.5))

    assert [refuses(2, name) for name in ("slow", "quick", "new")] == [True, False, False]
    assert not refuses(60, "slow")
