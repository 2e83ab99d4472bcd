#!/usr/bin/env python3
"""Prints the licences of the crates that a package links: `crate-notices.py DIRECTORY TARGET`.

A helper of `ci/release/notices`, which puts cargo-bundle-licenses in PATH.
"""

import json
import os
import subprocess
import sys
from pathlib import Path


def output(command: str) -> str:
    env = {**os.environ, "RUST_LOG": "error"}
    return subprocess.check_output(command.split(), text=True, env=env)


def linked_crates(target: str) -> set[tuple[str, str]]:
    """Returns the name and version of each third-party crate."""
    tree = output(
        f"cargo tree --quiet --locked --prefix none --edges normal,no-proc-macro --target {target}"
    )
    # A third word is the path of one of our crates, or marks a repetition.
    lines = (line.split() for line in tree.splitlines())
    return {(words[0], words[1].removeprefix("v")) for words in lines if len(words) == 2}


def notice_files(manifest: str) -> list[Path]:
    """Returns all of a crate's notices, since the bundle omits those of code that it has copied."""
    prefixes = ("COPYING", "COPYRIGHT", "LICENSE", "NOTICE")
    paths = Path(manifest).parent.rglob("*")
    return sorted(path for path in paths if path.name.startswith(prefixes) and path.is_file())


def main(directory: str, target: str) -> None:
    os.chdir(directory)
    linked = linked_crates(target)
    # The bundle covers every target, and the features of the whole workspace.
    bundle = json.loads(output("cargo-bundle-licenses --format json"))["third_party_libraries"]
    crates = {(crate["package_name"], crate["package_version"]): crate for crate in bundle}
    packages = json.loads(output("cargo metadata --locked --format-version 1"))["packages"]
    manifests = {(p["name"], p["version"]): p["manifest_path"] for p in packages}

    # Most crates have the same copy of the Apache licence, so each text is printed once.
    users: dict[str, list[str]] = {}
    for name, version in sorted(linked):
        crate = crates[name, version]
        texts = [licence["text"] for licence in crate["licenses"]]
        if not texts or "NOT FOUND" in texts:
            sys.exit(f"{name} {version} lacks a text for {crate['license']}")
        texts += [path.read_text() for path in notice_files(manifests[name, version])]
        for text in sorted({text.replace("\r\n", "\n") for text in texts}):
            users.setdefault(text, []).append(f"==== {name}-{version} ({crate['license']})")

    for text, headings in users.items():
        print("", *headings, "", text, sep="\n")


if __name__ == "__main__":
    main(*sys.argv[1:])
