"""The Python code in the repository's README, run as documented."""

import sys
from collections.abc import Callable
from pathlib import Path

from conftest import Program

README = Path(__file__).parents[2] / "README.md"


def test_job_moves_when_its_leader_crashes(run: Callable[..., Program]) -> None:
    (code,) = (block.split("```")[0] for block in README.read_text().split("```python\n")[1:])
    first = run(sys.executable, "-u", "-c", code, "127.0.0.1:0")
    assert first.stdout is not None
    addr = first.stdout.readline().split()[0]

    second = run(sys.executable, "-u", "-c", code, "127.0.0.1:0", addr)
    assert second.stdout is not None
    assert any(f"{addr} up" in line for line in second.stdout)
    assert any("the report for" in line for line in first.stdout)

    first.kill()
    assert any(f"{addr} down" in line for line in second.stdout)
    assert any("the report for" in line for line in second.stdout)
