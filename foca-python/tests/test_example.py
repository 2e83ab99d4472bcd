"""The README examples, run as documented."""

import asyncio
import json
import os
import signal
import sys
import time
import urllib.request
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from textwrap import indent
from typing import Any

import foca_cluster
import pytest
from conftest import Program

EXAMPLES = Path(__file__).parents[1] / "examples"
PORT = 18000 + os.getpid() % 1000
KILLS = int(os.environ.get("FOCA_KILLS", "2"))
"""Number of leaders to kill."""


def get_members() -> Any:
    """Request ``/members`` from any worker."""
    with urllib.request.urlopen(f"http://127.0.0.1:{PORT}/members", timeout=5) as response:
        return json.load(response)


def until(predicate: Callable[[Any], bool]) -> Any:
    """Poll until a response satisfies ``predicate``, and return it."""
    response = None
    for _ in range(300):
        try:
            response = get_members()
            if predicate(response):
                return response
        except OSError:
            pass
        time.sleep(0.1)
    raise AssertionError(response)


def addrs(response: Any) -> set[str]:
    """Return the workers' addresses.

    Generations do not identify a worker: if two start in the same millisecond, one bumps its
    generation before either can lead.
    """
    return {member["addr"] for member in response["members"]}


@pytest.fixture
def workers(
    run: Callable[..., Program], monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> Program:
    """Start three web workers."""
    monkeypatch.chdir(tmp_path)
    command = ["uvicorn", "--app-dir", str(EXAMPLES), "--port", str(PORT), "--workers", "3"]
    # uvicorn kills workers that stall for five seconds, as they may on a busy machine.
    command += ["--timeout-worker-healthcheck", "15"]
    return run(sys.executable, "-m", *command, "workers:app")


def test_web_workers_form_a_cluster(workers: Program) -> None:
    response = until(lambda response: len(response["members"]) == 3)
    before = addrs(response)
    killed = {member["addr"] for member in response["members"] if member["is_me"]}

    os.kill(response["process"], signal.SIGKILL)
    # uvicorn starts another one, and the killed one is declared down.
    until(lambda response: len(addrs(response)) == 3 and before - addrs(response) == killed)
    workers.terminate()
    workers.wait(timeout=20)


def test_one_web_worker_runs_the_job(workers: Program) -> None:
    assert workers.stdout is not None
    # The token and process ID of each job run.
    runs: list[tuple[int, int]] = []
    killed: set[int] = set()
    for line in workers.stdout:
        if "runs the job" not in line:
            continue
        words = line.split()
        runs.append((int(words[-1]), int(words[1])))
        process = runs[-1][1]
        if process not in killed and runs[-2:] == [runs[-1]] * 2:
            if len(killed) == KILLS:
                break
            os.kill(process, signal.SIGKILL)
            killed.add(process)
    workers.terminate()
    workers.wait(timeout=20)
    # Two concurrent leaders would interleave.
    assert runs == sorted(runs)
    assert len({token for token, _ in runs}) == len(set(runs)) == KILLS + 1


def test_readme_listener_runs_until_the_node_leaves() -> None:
    readme = (EXAMPLES.parent / "README.md").read_text()
    blocks = (block.split("```")[0] for block in readme.split("```python\n")[1:])
    (code,) = (block for block in blocks if "await serve()" in block)
    seen: list[str] = []

    async def follow(changes: AsyncIterator[foca_cluster.Change]) -> None:
        async for change in changes:
            seen.append(change.kind)
        seen.append("end")

    async def serve() -> None:
        await asyncio.sleep(0.1)

    given = {"asyncio": asyncio, "foca_cluster": foca_cluster, "follow": follow, "serve": serve}
    given |= {"addr": "127.0.0.1:0", "seeds": []}
    exec("async def main():\n" + indent(code, "    "), given)
    asyncio.run(given["main"]())  # type: ignore[operator]
    assert (seen[0], seen[-1]) == ("up", "end")


def test_readme_demo(run: Callable[..., Program]) -> None:
    readme = (EXAMPLES.parent / "README.md").read_text()
    code = readme.split("```python\n")[1].split("```")[0]
    seed = run(sys.executable, "-u", "-c", code, "127.0.0.1:0")
    assert seed.stdout is not None
    addr = seed.stdout.readline().split()[0]
    run(sys.executable, "-c", code, "127.0.0.1:0", addr)
    assert " up [" in seed.stdout.readline()
