"""``Election.every`` on real nodes. ``foca-runtime`` tests its decisions."""

import asyncio
import queue
import threading
import time
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

import foca_cluster
import pytest
from conftest import Program
from foca_cluster import blocking

OPTIONS: dict[str, Any] = {"profile": "local", "tags": {"role": "worker"}}
ANY = "127.0.0.1:0"


def test_failures_and_a_hang_do_not_stop_a_job(caplog: pytest.LogCaptureFixture) -> None:
    calls: list[str] = []

    def stops(tick: int) -> None:
        calls.append("stops")
        next(iter([]))

    async def exits(tick: int) -> None:
        calls.append("exits")
        raise SystemExit

    async def hangs(tick: int) -> None:
        assert threading.current_thread() is threading.main_thread()
        try:
            await asyncio.Event().wait()
        finally:
            calls.append("hangs")

    async def main() -> None:
        async with foca_cluster.join(ANY, **OPTIONS) as node:
            election = node.election(quorum=1, role="worker")
            for job in (stops, exits, hangs):
                election.every(1, job, timeout=0.2)
            while min(map(calls.count, ["stops", "exits", "hangs"])) < 2:  # noqa: ASYNC110
                await asyncio.sleep(0.05)

    asyncio.run(asyncio.wait_for(main(), 60))
    for text in ("job stops failed", "StopIteration", "job exits failed", "job hangs timed out"):
        assert text in caplog.text
    assert "job hangs failed" not in caplog.text


def test_leave_waits_for_a_run_unless_it_is_cancelled() -> None:
    async def main() -> None:
        ticks: asyncio.Queue[int] = asyncio.Queue()
        node = foca_cluster.join(ANY, **OPTIONS)
        election = node.election(quorum=1, role="worker")
        election.every(1, lambda tick: asyncio.Event().wait(), timeout=600)
        election.every(1, ticks.put, timeout=600)
        await ticks.get()

        leave = asyncio.create_task(node.leave())
        since = time.time()
        while await ticks.get() < since + 1:
            pass
        assert not leave.done()
        assert node.stats()["job_ticks_skipped"] > 0
        with pytest.raises(foca_cluster.EndedError, match="is leaving"):
            election.every(1, print, timeout=1)

        leave.cancel()
        async for _ in node.watch():
            pass

    asyncio.run(asyncio.wait_for(main(), 60))


def test_job_can_step_down_and_leave() -> None:
    done: queue.Queue[str] = queue.Queue()
    with (
        blocking.join(ANY, **OPTIONS) as first,
        blocking.join(ANY, seeds=[first.addr], **OPTIONS) as second,
    ):
        # Whichever leads first, both must get their turn.
        def step_down(tick: int) -> None:
            election.step_down()
            done.put("stepped down")

        async def leave(tick: int) -> None:
            second.leave()
            done.put("left")

        election = first.election(quorum=1, role="worker")
        election.every(1, step_down, timeout=600)
        second.election(quorum=1, role="worker").every(1, leave, timeout=600)
        seen = set()
        while len(seen) < 2:
            seen.add(done.get(timeout=60))


def test_restarted_lifespan_task_replaces_its_jobs() -> None:
    async def main() -> None:
        runs: asyncio.Queue[tuple[int, str, int]] = asyncio.Queue()
        attempts = iter([1, 2])

        async def work(node: foca_cluster.Node) -> None:
            attempt = next(attempts)
            election = node.election(quorum=1, role="worker")
            election.every(1, lambda tick: runs.put((tick, "a", attempt)), timeout=60)
            election.every(1, lambda tick: runs.put((tick, "b", attempt)), timeout=60)
            if attempt == 1:
                raise ConnectionError

        seen = []
        async with foca_cluster.lifespan(lambda: foca_cluster.join(ANY, **OPTIONS), work)(None):
            while {name for _, name, attempt in seen if attempt == 2} != {"a", "b"}:
                seen.append(await runs.get())
        seen += [runs.get_nowait() for _ in range(runs.qsize())]
        assert len({run[:2] for run in seen}) == len(seen)

    asyncio.run(asyncio.wait_for(main(), 60))


SERVICE = """
import threading
signal.signal(signal.SIGTERM, lambda *_: sys.exit())
node = blocking.join("127.0.0.1:0", profile="local", tags={"role": "worker"})
node.serve(lambda query: "finished")
running, exiting = threading.Event(), threading.Event()

def job(tick):
    running.set()
    exiting.wait()
    time.sleep(0.3)
    print(node.query(node.addr, "any", timeout=60).decode(), flush=True)

election = node.election(quorum=1, role="worker")
election.every(1, lambda tick: time.sleep(600), timeout=0.1)
election.every(1, job, timeout=600)
running.wait()

# A child has no jobs to wait for.
if not os.fork():
    node.leave()
    sys.exit()
assert os.wait()[1] == 0

try:
    print("running", flush=True)
    while True:
        time.sleep(0.1)
finally:
    exiting.set()
"""


def test_exit_waits_for_a_run_but_not_for_a_hung_thread(python: Callable[..., Program]) -> None:
    program = python(SERVICE)
    assert program.stdout is not None
    assert program.stdout.readline() == "running\n"
    program.terminate()
    assert program.stdout.readline() == "finished\n"
    assert program.wait(timeout=60) == 0


INTERRUPTED_LOGGING = """
import threading
node = blocking.join("127.0.0.1:0", profile="local", tags={"role": "worker"})
signal.signal(signal.SIGTERM, lambda *_: node.leave())
running = threading.Event()

def hang(tick):
    running.set()
    time.sleep(600)

node.election(quorum=1, role="worker").every(1, hang, timeout=0.1)
with logging.lastResort.lock:
    # On a busy machine, an earlier warning can block the scheduler before the first run.
    running.wait(10)
    signal.raise_signal(signal.SIGTERM)
"""


def test_leave_ends_in_a_signal_handler_that_interrupted_logging(
    python: Callable[..., Program],
) -> None:
    assert python(INTERRUPTED_LOGGING).wait(timeout=60) == 0


def generator(tick: int) -> Iterator[int]:
    yield tick


def test_invalid_arguments_are_rejected_at_once() -> None:
    cases: list[Any] = [
        (0, print, 1, ValueError, "period"),
        (1.5, print, 1, ValueError, "whole"),
        ("60", print, 1, TypeError, "period"),
        (1, print, None, TypeError, "timeout"),
        (1, print, float("nan"), ValueError, "timeout"),
        (1, None, 1, TypeError, "one argument"),
        (1, lambda: None, 1, TypeError, "one argument"),
        (1, partial(generator, "secret"), 1, TypeError, "one argument, not generator$"),
        (1, generator, 1, TypeError, "generator"),
    ]
    with blocking.join(ANY) as node:
        election = node.election(quorum=1, role="worker")
        for period, job, timeout, error, words in cases:
            with pytest.raises(error, match=words):
                election.every(period, job, timeout=timeout)
    with pytest.raises(foca_cluster.EndedError, match="has left"):
        election.every(1, print, timeout=1)


NO_DESCRIPTORS = """
import queue, resource, socket
runs = queue.Queue()
with blocking.join("127.0.0.1:0", profile="local", tags={"role": "worker"}) as node:
    election = node.election(quorum=1, role="worker")
    for number in range(8):
        election.every(1, lambda tick, n=number: (time.sleep(0.3), runs.put((n, tick))), timeout=60)
    runs.get()

    # The sockets take each descriptor that a job's thread gives up during its run.
    resource.setrlimit(resource.RLIMIT_NOFILE, (128, 128))
    held, end = [], time.time() + 2.5
    while time.time() < end:
        try:
            held.append(socket.socket())
        except OSError:
            time.sleep(0.01)
    for connection in held:
        connection.close()

    missing = set(range(8))
    while missing:
        number, tick = runs.get(timeout=30)
        if tick > end:
            missing.discard(number)
"""


def test_jobs_outlast_a_lack_of_descriptors(python: Callable[..., Program]) -> None:
    assert python(NO_DESCRIPTORS).wait(timeout=60) == 0


BUSY = """
import ctypes, queue
runs = queue.Queue()
with blocking.join("127.0.0.1:0", profile="local", tags={"role": "worker"}) as node:
    node.election(quorum=1, role="worker").every(3, runs.put, timeout=1)
    first = runs.get()
    ctypes.PyDLL(None).sleep(5)
    assert runs.get() == first + 3
"""


def test_tick_runs_late_while_a_call_holds_the_gil(python: Callable[..., Program]) -> None:
    assert python(BUSY).wait(timeout=60) == 0


EXIT = """
import threading
logging.basicConfig(level=logging.INFO, stream=sys.stdout, format="%(message)s", force=True)
node = blocking.join("127.0.0.1:0", profile="local", tags={"role": "worker"})
running = threading.Event()

def invoices(tick):
    running.set()
    time.sleep(600)

node.election(quorum=1, role="worker").every(1, invoices, timeout=3)
running.wait()
"""


def test_log_names_the_job_that_an_exit_waits_for_and_cuts_short(
    python: Callable[..., Program],
) -> None:
    log, _ = python(EXIT).communicate(timeout=60)
    for text in ("the leader is", "leaving waits for job invoices", "invoices is still running"):
        assert text in log
