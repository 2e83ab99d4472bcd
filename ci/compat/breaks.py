#!/usr/bin/env python3
"""Fails for each break of the API that the changelog does not name. `ci/compat/semver` runs this.

Only names in backticks count, and only above the heading of the release:

    a type, trait or constant     `Ring`
    a method, field or variant    `Ring::new`, or several as `Ring::{new, owners}`
    a function or module          `limits::check`, with its module or crate
    a trait that a type has lost  both `Ring` and `Send`
    renumbered variants           the enum, `Preset`

The name of a removed module also covers its items.
"""

import argparse
import re
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

# The exit code of cargo-semver-checks for a completed run that has found breaks.
FOUND_BREAKS = 100

KIND = (
    "(?:associated|constant|enum|field|function|macro|method|mod"
    "|static|struct|trait|type|union|variant)"
)
PATH = r"\w+(?:::\w+)*"


@dataclass(frozen=True)
class Break:
    lint: str
    path: str
    lost_trait: str | None = None

    @property
    def names(self) -> list[str]:
        """What the changelog must name."""
        return [shorten(path) for path in (self.path, self.lost_trait) if path]


def shorten(path: str) -> str:
    """Drops the modules before a type or constant, and all but the last before anything else."""
    segments = path.split("::")
    first = next((index for index, it in enumerate(segments) if it[0].isupper()), -2)
    return "::".join(segments[first:])


def names_in(text: str) -> set[str]:
    names = set()
    for code in re.findall(r"`([^`]+)`", re.sub(r"(?s)```.*?```", "", text)):
        if group := re.fullmatch(rf"({PATH})::\{{([\w,\s]+)\}}", code):
            names |= {shorten(f"{group[1]}::{it}") for it in re.findall(r"\w+", group[2])}
        elif item := re.fullmatch(rf"({PATH})(\(.*\))?", code):
            names.add(shorten(item[1]))
    return names


def parse_break(lint: str, line: str) -> Break:
    # The lints write `Ring::new`, `Ring.new`, `Ring:new` or `<Ring>::new`.
    text = re.sub(r"(?<=\w)>?(::|[.:])(?=\w)", "::", line).replace("<", "")
    # Adding or removing one variant renumbers all that follow it.
    if lint.endswith("_discriminant_changed") and (it := re.match(r"variant (\w+)::", text)):
        return Break(lint, it[1])
    if it := re.match(rf"type ({PATH}) (?:is no longer|no longer derives) ({PATH})", text):
        return Break(lint, it[1], it[2])
    if it := re.match(rf"(?:{KIND} )+(\w+) (?:of|in) {KIND} ({PATH})", text):
        return Break(lint, f"{it[2]}::{it[1]}")
    if it := re.match(rf"(?:{KIND} )*({PATH})[ ,]", text):
        return Break(lint, it[1])
    sys.exit(f"cannot parse this result of {lint}: {line}")


def find_breaks(baseline: Path, current: Path) -> list[Break]:
    # Without a release type, the tool checks nothing once the version allows breaking changes.
    command = ["cargo", "semver-checks", "--color=never", "--release-type=minor"]
    command += [f"--baseline-rustdoc={baseline}", f"--current-rustdoc={current}"]
    run = subprocess.run(command, capture_output=True, text=True, check=False)

    breaks = []
    sections = r"(?ms)^--- failure (\w+):.*?^Failed in:\n((?:  [^\n]*\n)+)"
    for lint, lines in re.findall(sections, run.stdout):
        breaks += [parse_break(lint, line.strip()) for line in lines.splitlines()]

    # A crash, or output in another format, must not pass as a run without breaks.
    summary = re.search(r"[1-9]\d* checks: \d+ pass, (?:(\d+) fail)?", run.stderr)
    if (
        run.returncode != (FOUND_BREAKS if breaks else 0)
        or not summary
        or int(summary[1] or 0) != len({it.lint for it in breaks})
    ):
        sys.exit(f"{run.stdout}{run.stderr}\ncargo-semver-checks gave no usable result")
    return breaks


def unnamed(breaks: list[Break], changelog: str) -> list[Break]:
    names = names_in(changelog)
    left = [it for it in breaks if not names.issuperset(it.names)]
    modules = tuple(
        f"{it.path}::" for it in breaks if it.lint == "module_missing" and it not in left
    )
    return [it for it in left if not it.path.startswith(modules)]


def check_self(ring: Path) -> None:
    """Renames two methods of foca-ring, which must pass only if the changelog names both."""
    with tempfile.TemporaryDirectory() as directory:
        broken = Path(directory) / ring.name
        broken.write_bytes(ring.read_bytes().replace(b'"name":"new"', b'"name":"renamed"'))
        breaks = find_breaks(ring, broken)

    both = {"Ring::new", "RingNode::new"}
    for changelog, expected in [
        ("", both),
        ("`Ring`, `RingNode`, `new`, `Ring::newest` and Ring::new", both),
        ("`foca_ring::Ring::new()`", {"RingNode::new"}),
        ("`Ring::new` and `RingNode::{zone, new}`", set()),
    ]:
        found = {name for it in unnamed(breaks, changelog) for name in it.names}
        if found != expected:
            sys.exit(f"self-test with {changelog!r}: reported {found}, expected {expected}")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("commit", help="the commit of the release")
    parser.add_argument("baseline", type=Path, help="a directory with its rustdoc JSON")
    parser.add_argument("current", type=Path, help="the same for the current code")
    parser.add_argument("changelog", type=Path)
    options = parser.parse_args()

    text = options.changelog.read_text(encoding="utf-8")
    heading = re.search(rf"(?m)^## .*commit {options.commit[:7]}", text)
    if not heading:
        sys.exit(f"{options.changelog} has no heading with `commit {options.commit}`")
    check_self(options.baseline / "foca_ring.json")

    failed = False
    for baseline in sorted(options.baseline.glob("*.json")):
        breaks = find_breaks(baseline, options.current / baseline.name)
        missing = unnamed(breaks, text[: heading.start()])
        print(f"{baseline.stem}: {len(breaks)} breaks, {len(missing)} unnamed", flush=True)
        for line in sorted({f"  `{'` and `'.join(it.names)}` ({it.lint})" for it in missing}):
            print(line)
        failed |= bool(missing)
    if failed:
        print("^ undo these breaks, or name them with their upgrade steps in CHANGELOG.md")
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
