"""The README's Celery hooks, run as documented."""

import sys
from collections.abc import Callable
from pathlib import Path

import pytest
from conftest import Program, history, started
from foca_cluster import blocking

README = Path(__file__).parents[1] / "README.md"

# The broker is in the worker's memory, so the worker sends the task to itself.
APP = """
import os
from celery import Celery

app = Celery("tasks", broker="memory://")

@app.task
def report():
    for output in (1, 2):
        os.write(output, f"task on {node and node.addr}\\n".encode())

@signals.worker_ready.connect
def send(**_):
    report.delay()
"""

JOB_APP = """
import os, time
from concurrent.futures import ThreadPoolExecutor
from celery import Celery

app = Celery("tasks", broker="memory://")

def job(tick):
    os.write(1, b"started\\n")
    while not os.path.exists("stopping"):
        time.sleep(0.05)
    time.sleep(1.5)
    # Python refuses this once the interpreter exits.
    ThreadPoolExecutor().submit(int).result()
    os.write(1, node.query(node.addr, "any", timeout=60))

def join_and_schedule(*args, join=blocking.join, **options):
    node = join(*args, **options, profile="local", tags={"role": "worker"})
    node.serve(lambda query: "finished\\n")
    node.election(quorum=1, role="worker").every(1, job, timeout=60)
    return node

blocking.join = join_and_schedule
signals.worker_ready.connect(lambda **_: os.write(1, b"ready\\n"), weak=False)
"""

POOLS = ["prefork", "solo", "threads", "gevent"]


@pytest.fixture
def worker(
    run: Callable[..., Program], monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> Callable[..., Program]:
    """Start a worker with a pool, a seed and an application."""
    blocks = (block.split("```")[0] for block in README.read_text().split("```python\n")[1:])
    (hooks,) = (block for block in blocks if "celery" in block)
    monkeypatch.chdir(tmp_path)

    def start(pool: str, seed: str, app: str = APP) -> Program:
        Path("tasks.py").write_text(hooks.replace("127.0.0.1:7000", seed) + app)
        command = ["celery", "--quiet", "--app=tasks", "worker", "--concurrency=2", "--pool", pool]
        return run(sys.executable, "-m", *command)

    return start


@pytest.mark.parametrize("pool", POOLS)
def test_tasks_have_a_node_that_leaves(worker: Callable[[str, str], Program], pool: str) -> None:
    with blocking.join("127.0.0.1:0", cluster="demo") as seed:
        changes = started(seed)
        program = worker(pool, seed.addr)
        assert program.stdout is not None
        addr = program.stdout.readline().removeprefix("task on ").strip()
        assert addr.startswith("127.0.0.1:")
        # The main process of prefork runs no tasks, so it must not be a member.
        count = 3 if pool == "prefork" else 2
        assert len(seed.wait_for_members(count, timeout=30)) == count
        history(changes, addr, "up")
        program.terminate()
        assert "down" not in history(changes, addr, "left")
        assert program.wait(timeout=30) == 0


@pytest.mark.parametrize("pool", POOLS)
def test_no_task_runs_if_join_fails(worker: Callable[[str, str], Program], pool: str) -> None:
    program = worker(pool, "not a seed")
    assert program.stderr is not None
    # With this broker, prefork keeps replacing its two processes. The other pools exit.
    expected = 4 if pool == "prefork" else 1
    errors = (line for line in program.stderr if "not a seed" in line or "task on" in line)
    for _ in range(expected):
        assert "cannot join: " in next(errors)
    if pool == "prefork":
        program.kill()
    assert program.communicate(timeout=30)[0] == ""
    assert program.returncode != 0


@pytest.mark.parametrize("pool", POOLS)
def test_shutdown_waits_for_a_job(worker: Callable[..., Program], pool: str) -> None:
    with blocking.join("127.0.0.1:0", cluster="demo", profile="local") as seed:
        program = worker(pool, seed.addr, JOB_APP)
        assert program.stdout is not None
        lines: list[str] = []
        while not {"ready\n", "started\n"} <= set(lines):
            lines.append(program.stdout.readline())
            assert lines[-1], "the worker has exited"

        program.terminate()
        Path("stopping").touch()
        assert program.wait(timeout=60) == 0
        lines += program.stdout
        assert lines.count("finished\n") == lines.count("started\n")
