"""The README's gunicorn hooks, run as documented."""

import sys
from collections.abc import Callable
from pathlib import Path

import pytest
from conftest import Program

README = Path(__file__).parents[1] / "README.md"

APP = """
import os, time
from concurrent.futures import ThreadPoolExecutor
from foca_cluster import blocking

def job(tick):
    os.write(1, b"started\\n")
    while not os.path.exists("stopping"):
        time.sleep(0.05)
    time.sleep(1.5)
    # Python refuses this once the interpreter exits.
    ThreadPoolExecutor().submit(os.write, 1, b"finished\\n").result()

def join_and_schedule(addr, join=blocking.join, **_):
    node = join(addr, profile="local", tags={"role": "worker"})
    node.election(quorum=1, role="worker").every(1, job, timeout=60)
    return node

blocking.join = join_and_schedule
application = print
"""


def test_shutdown_waits_for_a_job(
    run: Callable[..., Program], monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    blocks = (block.split("```")[0] for block in README.read_text().split("```python\n")[1:])
    (hooks,) = (block for block in blocks if "post_worker_init" in block)
    monkeypatch.chdir(tmp_path)
    Path("gunicorn.conf.py").write_text(hooks)
    Path("app.py").write_text(APP)

    options = ["--bind=127.0.0.1:0", "--no-control-socket"]
    program = run(sys.executable, "-m", "gunicorn", *options, "app")
    assert program.stdout is not None
    assert program.stdout.readline() == "started\n"
    program.terminate()
    Path("stopping").touch()
    assert program.wait(timeout=60) == 0
    lines = ["started\n", *program.stdout]
    assert lines.count("finished\n") == lines.count("started\n")
