"""The README's blocking example, for which the release has no test. It runs among those tests."""

import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

from foca_cluster import blocking

README = Path(__file__).parents[1] / "README.md"


def test_blocking_example_finds_its_seed(run: Callable[..., subprocess.Popen[str]]) -> None:
    blocks = (block.split("```")[0] for block in README.read_text().split("```python\n")[1:])
    (code,) = (block for block in blocks if "nothing new" in block)
    with blocking.join("127.0.0.1:0", cluster="demo") as seed:
        code = code.replace("127.0.0.1:7003", "127.0.0.1:0").replace("127.0.0.1:7000", seed.addr)
        program = run(sys.executable, "-u", "-c", code)
        assert program.stdout is not None
        assert f"{seed.addr} up\n" in program.stdout
        assert "nothing new\n" in program.stdout
