"""Writes figures into the tables, sentences and plots of the manual."""

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# A cell that contains this keeps its text, because it was skipped or is not simulated.
KEEP = "\0"

Rows = Iterator[list[str]]
Register = Callable[[Callable[[], Rows]], None]


class NotFound(Exception):
    """A page lacks the place for a figure."""


@dataclass(frozen=True)
class Figures:
    name: str
    page: str
    rows: Callable[[], Rows]
    # Returns the page's text with these rows in it.
    fill: Callable[[str, list[list[str]]], str]
    # `--quick` leaves these out, because they take long or need another program than the simulator.
    is_slow: bool


FIGURES: list[Figures] = []


def register(page: str, fill: Callable[[str, list[list[str]]], str], is_slow: bool) -> Register:
    def add(rows: Callable[[], Rows]) -> None:
        FIGURES.append(Figures(rows.__name__.replace("_", "-"), page, rows, fill, is_slow))

    return add


def merge(row: list[str], line: str) -> str:
    """Formats a row, and takes the cells to keep from the page's line."""
    stated = [cell.strip() for cell in line.split("|")[1:-1]]
    stated += [""] * (len(row) - len(stated))
    # Without the peer's figure in the next cell, it is unknown whether ours is bold.
    cells = [
        old if KEEP in new or (KEEP in following and old == f"**{new}**") else new
        for new, following, old in zip(row, [*row[1:], ""], stated, strict=False)
    ]
    return "|" + "".join(f" {cell} |" if cell else " |" for cell in cells)


def table(page: str, header: str, is_slow: bool = False) -> Register:
    """Registers the rows of the table whose first line starts with `header`."""

    def fill(text: str, rows: list[list[str]]) -> str:
        lines = text.split("\n")
        headers = [index for index, line in enumerate(lines) if line.startswith(header)]
        if len(headers) != 1:
            raise NotFound(f"one line that starts with {header}")

        start = headers[0] + 2
        end = lines.index("", start)
        stated = lines[start:end] + [""] * len(rows)
        lines[start:end] = [merge(row, line) for row, line in zip(rows, stated, strict=False)]
        return "\n".join(lines)

    return register(page, fill, is_slow)


def sentence(page: str, template: str, is_slow: bool = False) -> Register:
    """Registers one row, with a number for each `{}` of a sentence that may wrap anywhere."""
    parts = (r"\s+".join(map(re.escape, part.split(" "))) for part in template.split("{}"))
    pattern = re.compile(r"(\d+(?:[.,]\d+)*|never)".join(parts))

    def fill(text: str, rows: list[list[str]]) -> str:
        matches = list(pattern.finditer(text))
        if len(matches) != 1:
            raise NotFound(f"one sentence with: {template}")

        # Backwards, so that a longer number does not move the others.
        for group, cell in reversed(list(enumerate(rows[0], start=1))):
            if KEEP not in cell:
                text = text[: matches[0].start(group)] + cell + text[matches[0].end(group) :]
        return text

    return register(page, fill, is_slow)


def plot(name: str, path: Path, draw: Callable[[], str]) -> None:
    """Registers a file whose whole text is generated."""
    page = str(path.relative_to(ROOT))
    FIGURES.append(Figures(name, page, lambda: iter([[draw()]]), lambda _, rows: rows[0][0], True))
