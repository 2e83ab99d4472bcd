#!/usr/bin/env python3
"""Publishes the crates and the Python package from the tag of the current version.

It uploads nothing until it has checked that:

* every package has the tag's version and the required metadata, and every crate compiles from its
  archive;
* the Python files were built from the tag, according to the `.commit` file beside each, and have no
  relative links;
* whatever the registries already have of this version has the same checksum;
* every release under our names matches a tag, because otherwise the name may have another owner;
* a PyPI token is set. Only an upload shows whether a token is valid.

After a failure, run it again: it skips what the registries have with the same contents. Cargo's
token comes from `cargo login`, and that of PyPI from UV_PUBLISH_TOKEN.
"""

import argparse
import hashlib
import json
import os
import re
import subprocess
import sys
import tarfile
import tempfile
import time
import zipfile
from contextlib import suppress
from datetime import datetime, timezone
from email.utils import parsedate_to_datetime
from graphlib import TopologicalSorter
from pathlib import Path
from typing import Any
from urllib.error import HTTPError
from urllib.request import urlopen

ROOT = Path(__file__).resolve().parents[2]
CRATES_INDEX = "https://index.crates.io/"
PYPI_INDEX = os.environ.get("UV_PUBLISH_CHECK_URL", "https://pypi.org/simple/")
# After the first five, crates.io accepts one new crate in this many seconds.
RATE_LIMIT_PERIOD = 600
ATTEMPTS_MAX = 6
# Cargo itself waits only 60 s for the index to list an upload.
INDEX_TIMEOUT = 1800
CRATE_BYTES_MAX = 10 * 2**20

Package = dict[str, Any]


def exit_on(problems: list[str]) -> None:
    if problems:
        sys.exit("\n".join(f"error: {problem}" for problem in problems))


def git(*arguments: str | Path) -> str:
    return subprocess.check_output(["git", *arguments], cwd=ROOT, text=True).strip()


def sha256(file: Path) -> str:
    return hashlib.sha256(file.read_bytes()).hexdigest()


def download(url: str) -> str:
    """Returns a page of an index, which is empty if it does not exist."""
    try:
        with urlopen(url, timeout=60) as response:
            return response.read().decode()
    except OSError as error:
        if isinstance(error, HTTPError) and error.code == 404:
            return ""
        raise ConnectionError(f"cannot read {url}: {error}") from error


def crate_checksums(index: str, name: str) -> dict[str, str]:
    """Returns the checksum of each version that a sparse index lists."""
    lines = download(f"{index}{name[:2]}/{name[2:4]}/{name}").splitlines()
    return {entry["vers"]: entry["cksum"] for entry in map(json.loads, lines)}


def packages(manifest: Path) -> list[Package]:
    """Returns the members of a workspace, as `cargo metadata` describes them."""
    command = ["cargo", "metadata", "--format-version=1", "--no-deps", "--manifest-path", manifest]
    return json.loads(subprocess.check_output(command))["packages"]


def dependency_order(crates: list[Package]) -> list[str]:
    """Returns the names of `crates`, each after those that its published manifest depends on."""
    graph = {
        crate["name"]: [
            dependency["name"]
            for dependency in crate["dependencies"]
            # Cargo drops a development dependency that has no version.
            if "path" in dependency and (dependency["kind"], dependency["req"]) != ("dev", "*")
        ]
        for crate in crates
    }
    return list(TopologicalSorter(graph).static_order())


def check_sources(checkout: Path, published: list[Package], version: str) -> list[str]:
    """Returns what is wrong with the tagged commit."""
    problems = [
        f"{package['name']} has version {package['version']} in the tag v{version}"
        for package in published
        if package["version"] != version
    ]
    for key in ["description", "license", "repository"]:
        if names := [package["name"] for package in published if not package[key]]:
            problems.append(f"`{key}` is missing from the manifests of {', '.join(names)}")
    security = (checkout / "docs/SECURITY.md").read_text()
    if not re.search(r"[\w.+-]+@[\w-]+\.\w|(?i:vulnerabilit).*https://", security):
        problems.append(
            "docs/SECURITY.md has no security contact: add an email address, "
            "or a line such as `Report vulnerabilities at https://...`"
        )
    return problems


def python_metadata(file: Path) -> str:
    """Returns the metadata of a wheel or a source distribution, with its description."""
    if file.suffix == ".whl":
        stem = "-".join(file.name.split("-")[:2])
        with zipfile.ZipFile(file) as wheel:
            return wheel.read(f"{stem}.dist-info/METADATA").decode()
    with tarfile.open(file) as sdist:
        return sdist.extractfile(f"{file.name.removesuffix('.tar.gz')}/PKG-INFO").read().decode()


def check_python_files(files: list[Path], commit: str) -> list[str]:
    """Returns what is wrong with the wheels and the source distribution."""
    problems = []
    for suffix, what in [(".whl", "wheel"), (".tar.gz", "source distribution")]:
        if not any(file.name.endswith(suffix) for file in files):
            problems.append(f"the directory has no Python {what} of this version")
    for file in files:
        record = Path(f"{file}.commit")
        if not record.is_file() or record.read_text().strip() != commit:
            problems.append(f"{file.name} is not from the tag: {record.name} must contain {commit}")
        try:
            links = re.findall(r"\]\((?!https://|#)([^)]*)\)", python_metadata(file))
        except (EOFError, KeyError, tarfile.TarError, zipfile.BadZipFile) as error:
            problems.append(f"cannot read {file.name}: {error}")
            continue
        if links:
            problems.append(f"{file.name} has links that would not work on PyPI: {' '.join(links)}")
    return problems


def check_name(name: str, versions: set[str]) -> list[str]:
    """Reports a name with releases that are not ours, because no index lists owners."""
    tags = git("tag", "--list").split()
    if foreign := sorted(version for version in versions if f"v{version}" not in tags):
        return [f"{name} may have another owner: no tag matches its release {foreign[-1]}"]
    return []


def check_crate(index: str, name: str, version: str, archive: Path) -> list[str]:
    """Returns why the registry would reject a crate, or keep other contents for its version."""
    listed = crate_checksums(index, name)
    problems = check_name(name, set(listed))
    if listed.get(version) not in (None, sha256(archive)):
        problems.append(f"{name} {version} is published with other contents")
    if archive.stat().st_size > CRATE_BYTES_MAX:
        problems.append(f"{name} is larger than crates.io allows")
    return problems


def check_pypi(files: list[Path]) -> list[str]:
    """Returns why PyPI would reject the files."""
    page = download(f"{PYPI_INDEX}foca-cluster/")
    listed = dict(re.findall(r"([^/]+)#sha256=(\w+)", page))
    versions = set(re.findall(r"/foca[_-]cluster-([^-/]+?)(?:-|\.tar\.gz)", page))
    return check_name("foca-cluster", versions) + [
        f"{file.name} is published with other contents"
        for file in files
        if listed.get(file.name) not in (None, sha256(file))
    ]


def retry_delay(error: str) -> float:
    """Returns the seconds until the time that a rate limit error names."""
    if not (date := re.search(r"try again after (\w+, [\w :]+ GMT)", error)):
        return RATE_LIMIT_PERIOD
    remaining = parsedate_to_datetime(date[1]) - datetime.now(timezone.utc)
    # The date is rounded down to a second.
    return remaining.total_seconds() + 1


def upload_crate(checkout: Path, name: str, options: list[str]) -> None:
    """Uploads a crate that `cargo package` has verified, and waits out the rate limit."""
    command = ["cargo", "publish", "--no-verify", "--package", name, *options]
    for attempt in range(1, ATTEMPTS_MAX + 1):
        output = ""
        with subprocess.Popen(command, cwd=checkout, stderr=subprocess.PIPE, text=True) as cargo:
            for line in cargo.stderr or []:
                sys.stderr.write(line)
                output += line
        # The index may not have listed an earlier run's upload yet. The caller compares checksums.
        if cargo.returncode == 0 or re.search(r"already (exists|uploaded)", output):
            return
        if not re.search(r"(status|got) 429", output) or attempt == ATTEMPTS_MAX:
            break
        # The backoff covers a local clock that is ahead of the registry's.
        delay = max(retry_delay(output), 5 ** (attempt - 1))
        print(f"{name}: rate limited, retrying in {delay:.0f} s", flush=True)
        time.sleep(delay)
    sys.exit(f"error: cannot publish {name}; run this command again to resume")


def wait_for_index(index: str, name: str, version: str) -> str:
    """Returns the checksum of an uploaded crate, once the index lists it."""
    deadline = time.monotonic() + INDEX_TIMEOUT
    while time.monotonic() < deadline:
        with suppress(ConnectionError, KeyError):
            return crate_checksums(index, name)[version]
        print(f"{name}: waiting for the index", flush=True)
        time.sleep(5)
    sys.exit(f"error: the index does not list {name} yet; run this command again to resume")


def publish(arguments: argparse.Namespace, index: str, work: Path) -> None:
    version = packages(ROOT / "foca-python/Cargo.toml")[0]["version"]
    if not git("tag", "--list", f"v{version}"):
        sys.exit(f"error: the tag v{version} does not exist")
    commit = git("rev-parse", f"refs/tags/v{version}^{{commit}}")
    checkout = work / "checkout"
    git("clone", "--quiet", "--no-checkout", ROOT, checkout)
    git("-C", checkout, "checkout", "--quiet", "--detach", commit)

    crates = [package for package in packages(checkout / "Cargo.toml") if package["publish"] != []]
    stem = f"foca_cluster-{version}"
    directory = arguments.directory.resolve()
    files = sorted([*directory.rglob(f"{stem}-*.whl"), *directory.rglob(f"{stem}.tar.gz")])
    python = packages(checkout / "foca-python/Cargo.toml")
    problems = check_sources(checkout, crates + python, version) + check_python_files(files, commit)
    if not os.environ.get("UV_PUBLISH_TOKEN", "").startswith("pypi-"):
        problems.append("UV_PUBLISH_TOKEN must be a PyPI token, which starts with `pypi-`")
    exit_on(problems)

    find_uv = [ROOT / "ci/tools/find-tool", "uv"]
    tools = subprocess.check_output(find_uv, env=os.environ | {"CI": "true"}, text=True)
    uv_publish = [Path(tools.strip(), "uv"), "publish", "--check-url", PYPI_INDEX, *files]
    options = ["--locked", f"--target-dir={work}/target"]
    options += [f"--config={setting}" for setting in arguments.config]
    options += [f"--registry={arguments.registry}"] if arguments.registry else []
    archives = {
        name: work / f"target/package/{name}-{version}.crate" for name in dependency_order(crates)
    }
    package = ["cargo", "package", *options, *(f"--package={name}" for name in archives)]
    package += ["--no-verify"] if arguments.no_verify else []
    if subprocess.call(package, cwd=checkout) != 0:
        sys.exit("error: cannot package the crates")
    for name, archive in archives.items():
        problems += check_crate(index, name, version, archive)
    exit_on(problems + check_pypi(files))
    if subprocess.call([*uv_publish, "--dry-run"]) != 0:
        sys.exit("error: uv rejects the Python files")
    print(f"v{version} ({commit}) has passed all checks, with:")
    print(*(file.name for file in files), sep="\n", flush=True)
    if arguments.dry_run:
        return

    checksums = {name: sha256(archive) for name, archive in archives.items()}
    for name, checksum in checksums.items():
        if version not in crate_checksums(index, name):
            upload_crate(checkout, name, options)
        if wait_for_index(index, name, version) != checksum:
            sys.exit(f"error: {name} {version} is published with other contents")
        print(f"{name}: published", flush=True)
    if subprocess.call(uv_publish) != 0:
        sys.exit("error: cannot publish the Python package; run this command again to resume")


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("directory", type=Path, help="has the wheels and the source distribution")
    parser.add_argument("--dry-run", action="store_true", help="stop before the first upload")
    parser.add_argument("--no-verify", action="store_true", help="do not compile the crates")
    parser.add_argument("--registry", metavar="NAME", help="needs CARGO_REGISTRIES_<NAME>_INDEX")
    parser.add_argument("--config", action="append", default=[], help="passed to Cargo")
    arguments = parser.parse_args()
    index = CRATES_INDEX
    if arguments.registry:
        variable = f"CARGO_REGISTRIES_{arguments.registry.upper().replace('-', '_')}_INDEX"
        if not os.environ.get(variable, "").startswith("sparse+"):
            parser.error(f"{variable} must be the URL of a sparse index")
        index = os.environ[variable].removeprefix("sparse+")
    with tempfile.TemporaryDirectory() as work:
        try:
            publish(arguments, index, Path(work))
        except ConnectionError as error:
            sys.exit(f"error: {error}; run this command again to resume")


if __name__ == "__main__":
    main()
