#!/usr/bin/env python3
"""Builds and runs the Rust code of the release's guide and READMEs against the current libraries.

It reads the output of `cargo test --no-run --message-format=json` from stdin, and links the
libraries of that build. A package of its own would compile them all again.
"""

import json
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterable
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]

# What the snippets import besides our crates.
DEPENDENCIES = ["serde", "smol", "tokio", "tracing_subscriber"]
# The addresses of the READMEs' programs, and the ports that replace them beside other checks.
BIND, SEED = "127.0.0.1:7000", "127.0.0.1:7001"
FIRST_PORT = 17471
TIMEOUT_SECONDS = 60


def compiler_options(messages: Iterable[str]) -> list[str]:
    options = {"--edition=2024"}
    for message in map(json.loads, messages):
        if message["reason"] != "compiler-artifact":
            continue
        name = message["target"]["name"]
        for file in map(Path, message["filenames"]):
            if file.suffix == ".rlib":
                options.add(f"-Ldependency={file.parent}")
                if name.startswith("foca_") or name in DEPENDENCIES:
                    options.add(f"--extern={name}={file}")
    return sorted(options)


def run(*command: str | Path) -> None:
    # The repository's directory selects the toolchain that has compiled the libraries.
    if subprocess.run(command, cwd=ROOT, check=False).returncode != 0:
        sys.exit("^ code of the release's manual is broken; see ci/compat/released-docs")


def build(source: Path, *options: str) -> Path:
    program = source.with_suffix("")
    run("rustc", "--cap-lints=allow", *options, source, "-o", program)
    return program


def check_cluster(programs: dict[Path, str], options: list[str]) -> None:
    """Runs the programs that join a cluster, until each has printed that its seed is up."""
    addrs = [f"127.0.0.1:{FIRST_PORT + index}" for index in range(len(programs))]
    seeds = dict(zip(programs, addrs[1:] + addrs[:1], strict=True))
    for (source, code), addr in zip(programs.items(), addrs, strict=True):
        source.write_text(code.replace(BIND, addr).replace(SEED, seeds[source]), encoding="utf-8")
        build(source, *options)

    processes = []
    try:
        for source in programs:
            with source.with_suffix(".log").open("w") as log:
                command = [source.with_suffix("")]
                processes.append(subprocess.Popen(command, stdout=log, stderr=log))

        deadline = time.monotonic() + TIMEOUT_SECONDS
        for source, seed in seeds.items():
            is_up = re.compile(rf"(?m)^{re.escape(seed)}.* is up$")
            while not is_up.search(output := source.with_suffix(".log").read_text()):
                if time.monotonic() > deadline:
                    sys.exit(f"{output}^ {source} has not found its seed {seed}")
                time.sleep(0.1)
    finally:
        for process in processes:
            process.kill()
            process.wait()


def check(docs: Path, options: list[str]) -> None:
    # It contains each block of docs/GUIDE.md, as one of its tests checks.
    print("examples/guide", flush=True)
    run(build(docs / "examples/guide/src/main.rs", "--test", *options), "--quiet")

    programs = {}
    pages = [docs / f"docs/{name}.md" for name in ("METADATA", "ELECTIONS", "BUSES")]
    readmes = sorted(docs.glob("*/README.md"))
    for page in [docs / "README.md", *pages, *readmes]:
        blocks = re.findall(r"(?ms)^```rust(\S*)\n(.*?)^```", page.read_text(encoding="utf-8"))
        if not blocks:
            continue
        print(page.relative_to(docs), flush=True)
        run("rustdoc", "--test", "--test-args=--quiet", *options, page)

        # Rustdoc drops test functions, and does not run the programs, which never exit.
        for index, (attributes, code) in enumerate(blocks):
            source = page.with_name(f"snippet_{index}.rs")
            if "#[tokio::test" in code:
                source.write_text(code, encoding="utf-8")
                run(build(source, "--test", *options), "--quiet")
            elif "no_run" in attributes and SEED in code:
                programs[source] = code

    if len(programs) < 2:
        sys.exit(f"the READMEs have too few programs that join {SEED}")
    check_cluster(programs, options)
    print(f"the {len(programs)} programs of the READMEs form a cluster")


def main() -> None:
    options = compiler_options(sys.stdin)
    with tempfile.TemporaryDirectory() as directory:
        subprocess.run([ROOT / "ci/compat/released-docs", directory], check=True)
        check(Path(directory), options)


if __name__ == "__main__":
    main()
