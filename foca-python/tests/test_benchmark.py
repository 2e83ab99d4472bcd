"""A short run of the load benchmark."""

import subprocess
import sys
from pathlib import Path

BENCHMARK = Path(__file__).parents[2] / "benches" / "load.py"


def test_every_row_is_measured() -> None:
    command = [sys.executable, str(BENCHMARK), "2"]
    table = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert table.stdout.count("| Python |") == 5, table
