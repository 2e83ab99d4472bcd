#!/usr/bin/env python3
"""Prints the licences of Rust's standard library and its dependencies: `std-notices.py SYSROOT`.

A helper of `ci/release/notices`. The toolchain has them only as HTML.
"""

import html
import re
import sys
from pathlib import Path

CRATE = re.compile(r"<h3>\S+ ([\w-]+?)-\d+\..*?(?=<h3>|\Z)", re.DOTALL)
# The list names these for the library's own files, without their texts.
LICENCES = ["Apache-2.0", "BSD-2-Clause", "LLVM-exception", "MIT", "Unicode-3.0"]


def crates(page: str) -> dict[str, str]:
    """Returns the section about the last version of each crate, by the name of its library."""
    return {match[1].replace("-", "_"): match[0] for match in CRATE.finditer(page)}


def main(sysroot: str) -> None:
    doc = Path(sysroot, "share/doc/rust")
    page = (doc / "COPYRIGHT-library.html").read_text()

    # The library's list omits optional dependencies, such as those that print backtraces.
    libraries = Path(sysroot).glob("lib/rustlib/*/lib/lib*.rlib")
    omitted = {path.name[3:].rpartition("-")[0] for path in libraries} - crates(page).keys()
    everything = crates((doc / "COPYRIGHT.html").read_text())
    page += "".join(section for name, section in everything.items() if name in omitted)
    print(html.unescape(re.sub("<[^>]*>", "", page)))

    for name in LICENCES:
        print(f"==== {name}, for the standard library's files and copyright holders above\n")
        print((doc / "licenses" / f"{name}.txt").read_text())


if __name__ == "__main__":
    main(*sys.argv[1:])
