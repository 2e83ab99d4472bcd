"""The decisions of ``Election.every``, against a fake clock and a model of the election."""

import os
import re
import threading
from collections.abc import Callable
from dataclasses import dataclass
from itertools import pairwise
from math import inf
from random import Random

import pytest
from foca_cluster._schedule import ME, Job, Schedule

EPOCH = 86_400 * 77 * 270
"""A midnight in UTC, and a multiple of every period here."""

HANDOVER_DELAY = 2
FLUSH_TIME = 2
"""Seconds until peers learn of a leave, at worst."""

SEEDS = range(int(os.environ.get("FOCA_SEEDS", "25")))


@dataclass
class Spec:
    """A job, and how its runs behave."""

    period: int
    duration: float = 0
    timeout: float = 20
    fails_on: Callable[[str], bool] = lambda host: False


@dataclass
class Record:
    """A run."""

    period: int
    tick: int
    host: str
    start: float
    end: float


class Host:
    """A member with its own clock, which learns of handovers after a latency."""

    def __init__(self, cluster: "Cluster", name: str) -> None:
        """Schedule the cluster's jobs."""
        self.name = name
        self.offset = EPOCH + cluster.random.uniform(0, cluster.skew)
        self.latency = cluster.random.uniform(0, 0.1)
        self.schedule = Schedule()
        wall = cluster.now + self.offset
        self.schedule.jobs = [
            Job(f"every-{spec.period}", spec.period, spec.timeout, wall) for spec in cluster.specs
        ]
        self.ends: dict[Job, float] = {}
        self.left_at = inf


class Cluster:
    """Hosts in a line of succession."""

    def __init__(self, *specs: Spec, hosts: int = 3, seed: int = 0, skew: float = 0) -> None:
        """Start with host 0 as the leader."""
        self.specs, self.random, self.skew = specs, Random(seed), skew
        self.now = 0.5
        self.line = [Host(self, str(n)) for n in range(hosts)]
        self.handovers = [(-inf, self.line[0])]
        self.has_quorum = True
        self.records: list[Record] = []

    def run_until(self, end: float) -> None:
        """Let all hosts decide at irregular intervals."""
        while self.now < end:
            self.now += self.random.uniform(0.03, 0.05)
            for host in list(self.line):
                self._step(host)

    def leave(self, host: Host) -> float:
        """Stop a host gracefully, and return how long that took."""
        start = self.now
        host.schedule.leave(start)
        while host in self.line:
            assert self.now < start + 100
            self.run_until(self.now + 0.01)
        return self.now - start

    def ticks(self, period: int) -> list[int]:
        """Return the ticks that a job has run for, in order, as seconds since the start."""
        return [record.tick for record in self.records if record.period == period]

    def _leader(self, host: Host) -> str | None:
        known = self.now - host.latency
        since, leader = next(entry for entry in reversed(self.handovers) if entry[0] <= known)
        if known < since + HANDOVER_DELAY or not self.has_quorum:
            return None
        if leader is host:
            # A host knows at once that it has stepped down.
            return ME if since == self.handovers[-1][0] else None
        return leader.name

    def _step(self, host: Host) -> None:
        specs = dict(zip(host.schedule.jobs, self.specs, strict=True))
        leader = self._leader(host)
        for job, spec in specs.items():
            if host.ends.get(job, inf) <= self.now:
                job.on_finished(host.ends.pop(job), has_failed=spec.fails_on(host.name))
            job.update(self.now, self.now + host.offset, leader)

        decision = host.schedule.decide(self.now)
        for job, run in decision.runs:
            assert job not in host.ends, "two runs at a time"
            end = host.ends[job] = self.now + specs[job].duration
            self.records.append(Record(job.period, run.tick - EPOCH, host.name, self.now, end))

        if decision.step_down and host is self.line[0]:
            self.line.append(self.line.pop(0))
            self.handovers.append((self.now, self.line[0]))
        if decision.may_leave:
            if host is self.line[0]:
                self.handovers.append((self.now + FLUSH_TIME, self.line[1]))
            self.line.remove(host)
            host.left_at = self.now


@pytest.mark.parametrize("seed", SEEDS)
def test_graceful_handovers_neither_skip_nor_repeat(
    seed: int, caplog: pytest.LogCaptureFixture
) -> None:
    random = Random(seed)
    periods = random.sample([1, 2, 3, 5, 8], random.randint(1, 3))
    specs = [Spec(period, random.choice([0, random.uniform(0, period / 2)])) for period in periods]
    cluster = Cluster(*specs, hosts=8, seed=seed, skew=0.25)
    hosts = {host.name: host for host in cluster.line}

    while len(cluster.line) > 1:
        # Often the next stop falls into the handover, or just after it.
        cluster.run_until(cluster.now + random.uniform(*random.choice([(0, 8), (1.9, 3)])))
        if random.random() < 0.3:
            cluster.line[0].schedule.step_down()
        else:
            cluster.leave(random.choice([cluster.line[0], *cluster.line[:2]]))
    cluster.run_until(cluster.now + 30)

    for period in periods:
        ticks = cluster.ticks(period)
        assert ticks == list(range(period, ticks[-1] + 1, period))
        assert ticks[-1] > cluster.now - period - 1
    assert all(record.end <= hosts[record.host].left_at for record in cluster.records)
    # A node of an earlier test may still be logging, from its own thread.
    assert not [record for record in caplog.records if record.thread == threading.get_ident()]


@pytest.mark.parametrize("seed", SEEDS)
def test_leave_is_bounded_under_any_jobs_and_clock_steps(seed: int) -> None:
    random = Random(seed)
    durations = [0, 0.99, 1.9, 2.9, 4.9, inf]
    cluster = Cluster(*(Spec(n, random.choice(durations), 5) for n in (1, 2, 3)), seed=seed)

    for _ in range(2):
        for _ in range(5):
            cluster.run_until(cluster.now + random.uniform(0, 4))
            random.choice(cluster.line).offset += random.choice([-5, -0.5, 0.5, 5, 900])
        host = cluster.line[0]
        assert cluster.leave(host) <= 2 * 5 + 2

        own = [record for record in cluster.records if record.host == host.name]
        assert all(min(record.end, record.start + 5) <= host.left_at for record in own)
        assert len({(record.period, record.tick) for record in own}) == len(own)


@pytest.mark.parametrize("seed", SEEDS)
def test_failing_job_makes_no_other_overlap_or_lose_a_tick_in_silence(
    seed: int, caplog: pytest.LogCaptureFixture
) -> None:
    random = Random(seed)
    *periods, failing = random.sample([1, 2, 3, 5, 8, 30], random.randint(2, 4))
    specs = [Spec(failing, random.uniform(0, 1), 2, fails_on=lambda host: True)]
    for period in periods:
        duration = period * random.choice([0, 0.5, 0.99, random.uniform(1, 4)])
        specs.append(Spec(period, duration, timeout=duration + random.uniform(0.2, 10)))
    cluster = Cluster(*specs, seed=seed, skew=0.25)
    cluster.run_until(300)

    # A term ends at most twice the longest timeout after the job has failed for 30 s.
    starts = [0, *(time for time, _ in cluster.handovers[1:]), cluster.now]
    term_max = HANDOVER_DELAY + 30 + failing + 2 * max(spec.timeout for spec in specs) + 2
    assert all(later - earlier <= term_max for earlier, later in pairwise(starts))

    for period in periods:
        runs = [record for record in cluster.records if record.period == period]
        assert all(earlier.end <= later.start for earlier, later in pairwise(runs))

        ticks = cluster.ticks(period)
        assert len(set(ticks)) == len(ticks)
        logged = re.findall(rf"job every-{period} skipped tick (\d+)", caplog.text)
        lost = set(range(period, 295 - period, period)) - set(ticks)
        assert lost <= {int(tick) - EPOCH for tick in logged}


def test_step_down_waits_for_a_slow_run_while_other_jobs_tick() -> None:
    slow, failing = Spec(10, duration=95, timeout=600), Spec(30, fails_on=lambda host: True)
    cluster = Cluster(Spec(1), slow, failing)
    cluster.run_until(115)
    assert [time for time, _ in cluster.handovers[1:]] == [pytest.approx(105.5, abs=0.6)]
    assert cluster.ticks(1)[:114] == list(range(1, 115))


def test_job_that_recovers_meanwhile_cancels_the_step_down() -> None:
    failing = Spec(30, fails_on=lambda host: cluster.now < 40)
    cluster: Cluster = Cluster(Spec(10, duration=95, timeout=600), failing)
    cluster.run_until(200)
    assert len(cluster.handovers) == 1


def test_other_jobs_tick_while_a_leave_waits() -> None:
    cluster = Cluster(Spec(1), Spec(20, duration=9))
    cluster.run_until(21)
    assert 29 <= cluster.now + cluster.leave(cluster.line[0]) <= 30
    assert cluster.ticks(1)[:28] == list(range(1, 29))


def test_jobs_that_are_never_idle_together_lose_no_tick_in_a_leave() -> None:
    cluster = Cluster(Spec(7, 6.9, timeout=11), Spec(11, 10.9, timeout=11))
    cluster.run_until(12)
    assert cluster.leave(cluster.line[0]) == pytest.approx(21, abs=0.2)
    cluster.run_until(45)
    assert cluster.ticks(7) == [7, 14, 21, 28, 35, 42]
    assert cluster.ticks(11) == [11, 22, 33, 44]


@pytest.mark.parametrize(("outage", "ticks"), [(29, [60]), (31, [])])
def test_tick_waits_30_seconds_for_a_leader(
    outage: int, ticks: list[int], caplog: pytest.LogCaptureFixture
) -> None:
    cluster = Cluster(Spec(60))
    cluster.has_quorum = False
    cluster.run_until(60 + outage)
    cluster.has_quorum = True
    cluster.run_until(100)
    assert cluster.ticks(60) == ticks
    assert (f"skipped tick {EPOCH + 60}: there was no leader" in caplog.text) == (not ticks)


def test_overrun_skips_ticks(caplog: pytest.LogCaptureFixture) -> None:
    cluster = Cluster(Spec(2, duration=5))
    cluster.run_until(15)
    assert cluster.ticks(2) == [2, 8, 14]
    assert caplog.text.count("skipped tick") == cluster.line[0].schedule.jobs[0].skipped == 4


def test_broken_host_loses_one_run() -> None:
    cluster = Cluster(Spec(30, fails_on=lambda host: host == "0"))
    cluster.run_until(95)
    assert [(run.tick, run.host) for run in cluster.records] == [(30, "0"), (60, "1"), (90, "1")]


def test_occasional_failures_cause_no_election() -> None:
    cluster: Cluster = Cluster(Spec(1, fails_on=lambda host: int(cluster.now) % 20 != 0))
    cluster.run_until(90)
    assert {record.host for record in cluster.records} == {"0"}


@pytest.mark.parametrize("duration", [0, inf])
def test_jobs_that_fail_or_hang_everywhere_cause_few_elections(
    duration: float, caplog: pytest.LogCaptureFixture
) -> None:
    cluster = Cluster(*(Spec(n, duration, fails_on=lambda host: True) for n in (1, 2)))
    cluster.run_until(200)
    times = [time for time, _ in cluster.handovers[1:]]
    assert len(times) >= 5
    assert all(later - earlier >= 30 for earlier, later in pairwise(times))
    assert caplog.text.count("steps down") == len(times)
    assert ("timed out after 20 s" in caplog.text) == (duration == inf)


@pytest.mark.parametrize(
    ("step", "ticks", "warning"),
    [
        (-3, [6], ""),
        (9_000, [9_004, 9_006, 9_008], "skipped 4499 ticks"),
        (-9_000, [-8_994, -8_992], "the clock went back"),
    ],
)
def test_clock_step(
    step: int, ticks: list[int], warning: str, caplog: pytest.LogCaptureFixture
) -> None:
    cluster = Cluster(Spec(2), hosts=1)
    cluster.run_until(5)
    cluster.line[0].offset += step
    cluster.run_until(9.5)
    assert cluster.ticks(2) == [2, 4, *ticks]
    assert warning in caplog.text


@pytest.mark.parametrize(("period", "duration"), [(2, 0), (2, 1.5), (300, 0)])
def test_leader_whose_clock_went_back_steps_down(
    period: int, duration: float, caplog: pytest.LogCaptureFixture
) -> None:
    cluster = Cluster(Spec(period, duration))
    cluster.run_until(200.5)
    cluster.line[0].offset -= 100
    cluster.run_until(309.5)
    assert cluster.ticks(period) == list(range(period, 309, period))
    assert {record.host for record in cluster.records if record.tick > 200} == {"1"}
    assert caplog.text.count("the clock went back by") == caplog.text.count("steps down") == 1


def test_each_leader_steps_down_once_if_all_clocks_went_back() -> None:
    cluster = Cluster(Spec(2))
    cluster.run_until(5)
    for host in cluster.line:
        host.offset -= 100
    cluster.run_until(111)
    assert [host.name for _, host in cluster.handovers] == ["0", "1", "2", "0"]
    assert cluster.ticks(2) == [2, 4, 6, 8, 10]


def test_small_step_back_does_not_repeat_a_daily_job() -> None:
    cluster = Cluster(Spec(86_400), hosts=1)
    for step in (86_398, -5):
        cluster.line[0].offset += step
        cluster.run_until(cluster.now + 5)
    assert cluster.ticks(86_400) == [86_400]


@pytest.mark.parametrize(
    ("now", "addr", "has_failed", "warns"),
    [(5, "a", True, True), (5, "a", False, False), (5, "b", True, False), (99, "a", True, False)],
)
def test_follower_reports_a_tick_that_its_leader_may_have_lost(
    now: int, addr: str, has_failed: bool, warns: bool, caplog: pytest.LogCaptureFixture
) -> None:
    job = Job("job", 3600, 20, EPOCH - 1)
    for second in (0, 1):
        job.update(second, EPOCH + second, "a")
    job.on_departed(now, addr, has_failed=has_failed)
    assert (f"may have skipped ticks up to {EPOCH}" in caplog.text) == warns
