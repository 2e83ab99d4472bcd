#!/usr/bin/env -S python3 -B
"""Checks that each metric which a page or an alert names exists in the source."""

import re
import sys
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
ALERTS = ROOT / "foca-http/alerts.yml"
# The structs that `Handle::prometheus` exports field by field, by their prefix.
COUNTERS = {
    "foca": "foca-core/src/stats.rs",
    "foca_driver": "foca-runtime/src/driver/stats.rs",
    "foca_meta": "foca-meta/src/stats.rs",
}
# The changelog names these to say that they are gone.
REMOVED = {"foca:nodes_outdated"}
# A name that goes on with `::` is a path in Rust, and one that ends with `_` is a prefix.
NAME = re.compile(r"(?<![\w/-])foca[_:][a-z][a-z0-9_]*(?!\w|::)")


def exported() -> Iterator[str]:
    for prefix, file in COUNTERS.items():
        for field, kind in re.findall(r"(?m)^ {8}pub (\w+): (.+),$", (ROOT / file).read_text()):
            unit = {"u8": "", "Duration": "_seconds"}.get(kind, "_total")
            yield f"{prefix}_{field}{unit}"
    for file in [*ROOT.glob("foca-*/src/**/*.rs"), *ROOT.glob("foca-agent/*/src/**/*.rs")]:
        code = file.read_text().split("#[cfg(test)]\nmod tests {")[0]
        yield from re.findall(r'"(foca_\w+)"', code)
    yield from re.findall(r"record: (\S+)", ALERTS.read_text())


def main() -> int:
    crates = {path.name.replace("-", "_") for path in ROOT.glob("foca-*")}
    known = {*exported(), *crates, "foca_small"}
    patterns = ["*.md", "docs/**/*.md", "foca-*/*.md", "examples/*/*.md"]
    pages = sorted(page for pattern in patterns for page in ROOT.glob(pattern))

    unknown = []
    for page in [*pages, ALERTS]:
        names = known | REMOVED if page.name == "CHANGELOG.md" else known
        for number, line in enumerate(page.read_text().splitlines(), 1):
            for name in NAME.findall(line):
                is_prefix = name.endswith("_") and any(it.startswith(name) for it in names)
                if name not in names and not is_prefix:
                    unknown.append(f"{page.relative_to(ROOT)}:{number}: no metric is named {name}")
    for line in unknown:
        print(line)
    return 1 if unknown else 0


if __name__ == "__main__":
    sys.exit(main())
