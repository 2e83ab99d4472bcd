"""The repository, the programs under test, and the tools that a test needs."""

import os
import re
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[3]
# Relative paths start at the repository's root.
TARGET = ROOT / os.getenv("CARGO_TARGET_DIR", "target")
AGENT = str(ROOT / (os.getenv("FOCA_AGENT_PROGRAM") or TARGET / "debug/foca-agent"))
SIMULATOR = str(ROOT / (os.getenv("FOCA_SIM") or TARGET / "debug/foca-sim"))
METRICS_SIMULATOR = str(ROOT / (os.getenv("FOCA_SIM_METRICS") or TARGET / "debug/examples/metrics"))


def require(what: str, is_present: object) -> None:
    """Skips the test if something is missing, or fails it in the gate."""
    if not is_present:
        (pytest.fail if "FOCA_TEST_NO_SKIP" in os.environ else pytest.skip)(f"needs {what}")


def code_block(page: str, language: str, prefix: str) -> str:
    """Returns the fenced block of a Markdown page that starts with `prefix`."""
    match = re.search(f"```{language}\n({re.escape(prefix)}.*?)```", page, re.DOTALL)
    assert match, f"no {language} example starts with {prefix!r}"
    return match[1]
