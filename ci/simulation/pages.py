"""Writes figures into the tables, sentences and plots of the manual."""

import itertools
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
class Table:
    """The table whose first line starts with `header`."""

    header: str

    def find(self, text: str) -> slice:
        """Returns the lines that hold the rows."""
        lines = text.split("\n")
        headers = [index for index, line in enumerate(lines) if line.startswith(self.header)]
        if len(headers) != 1:
            raise NotFound(f"one line that starts with {self.header}")
        start = headers[0] + 2
        rows = list(itertools.takewhile(lambda line: line.startswith("|"), lines[start:]))
        return slice(start, start + len(rows))

    def fill(self, text: str, rows: list[list[str]]) -> str:
        lines = text.split("\n")
        place = self.find(text)
        # Rows are matched by position, so figures would otherwise end up beside the wrong label.
        if len(lines[place]) != len(rows):
            raise NotFound(f"{len(rows)} rows under {self.header}, but has {len(lines[place])}")
        lines[place] = map(merge, rows, lines[place])
        return "\n".join(lines)


def merge(row: list[str], line: str) -> str:
    """Formats a row, and takes the cells to keep from the page's line."""
    stated = [cell.strip() for cell in line.split("|")[1:-1]]
    stated += [""] * (len(row) - len(stated))
    cells = []
    for new, following, old in zip(row, [*row[1:], ""], stated, strict=False):
        if KEEP in new:
            cells.append(old)
        elif KEEP in following and old.startswith("**"):
            # Without the peer's figure in the next cell, it is unknown whether ours is bold.
            cells.append(f"**{new}**")
        else:
            cells.append(new)
    return "|" + "".join(f" {cell} |" if cell else " |" for cell in cells)


@dataclass(frozen=True)
class Sentence:
    """A sentence that may wrap anywhere, with a number for each `{}`. It takes one row."""

    template: str

    def find(self, text: str) -> re.Match[str]:
        parts = (r"\s+".join(map(re.escape, it.split(" "))) for it in self.template.split("{}"))
        matches = list(re.finditer(r"(\d+(?:[.,]\d+)*|never)".join(parts), text))
        if len(matches) != 1:
            raise NotFound(f"one sentence with: {self.template}")
        return matches[0]

    def fill(self, text: str, rows: list[list[str]]) -> str:
        match = self.find(text)
        # Backwards, so that a longer number does not move the others.
        for group, cell in reversed(list(enumerate(rows[0], start=1))):
            if KEEP not in cell:
                text = text[: match.start(group)] + cell + text[match.end(group) :]
        return text


class WholeFile:
    """A file whose text is the only cell."""

    def find(self, text: str) -> None:
        pass

    def fill(self, text: str, rows: list[list[str]]) -> str:
        return rows[0][0]


Place = Table | Sentence | WholeFile


@dataclass(frozen=True)
class Figures:
    name: str
    page: str
    place: Place
    rows: Callable[[], Rows]
    # `--quick` leaves these out, because they take long or need another program than the simulator.
    is_slow: bool


FIGURES: list[Figures] = []


def register(page: str, place: Place, is_slow: bool) -> Register:
    def add(rows: Callable[[], Rows]) -> None:
        FIGURES.append(Figures(rows.__name__.replace("_", "-"), page, place, rows, is_slow))

    return add


def table(page: str, header: str, is_slow: bool = False) -> Register:
    return register(page, Table(header), is_slow)


def sentence(page: str, template: str, is_slow: bool = False) -> Register:
    return register(page, Sentence(template), is_slow)


def plot(name: str, path: Path, draw: Callable[[], str]) -> None:
    page = str(path.relative_to(ROOT))
    FIGURES.append(Figures(name, page, WholeFile(), lambda: iter([[draw()]]), is_slow=True))
