#!/usr/bin/env python3
"""Copies the manual, and every file that it links to: `ci/release/manual.py DIRECTORY`.

The files keep their paths, so that the links work unchanged.
"""

import os
import re
import shutil
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# The path in an inline link or in a reference definition. URLs have a colon.
LINK = re.compile(r"(?:\]\(|^\[.+\]: )([\w./-]+)(?:[#)]|$)", re.MULTILINE)


def linked_paths(path: Path) -> list[Path]:
    """Returns the targets of a page's links, or what a repository browser shows for a directory."""
    if path.is_dir():
        return [path / "README.md"]
    if path.suffix == ".md":
        links = LINK.findall(path.read_text(encoding="utf-8"))
        return [Path(os.path.normpath(path.parent / link)) for link in links]
    return []


def main(directory: str) -> None:
    pending = [ROOT / "README.md", *ROOT.glob("docs/**/*.md")]
    seen: set[Path] = set()
    while pending:
        path = pending.pop()
        if path in seen:
            continue
        seen.add(path)
        pending += linked_paths(path)
        if not path.is_dir():
            copy = directory / path.relative_to(ROOT)
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(path, copy)


if __name__ == "__main__":
    main(*sys.argv[1:])
