"""Rehearses `ci/release/publish.py` against a mock of crates.io and PyPI.

One test publishes a copy of the repository, and the others three empty crates. Each has its own
network namespace, so that nothing can reach a real registry.
"""

import json
import math
import os
import re
import shutil
import subprocess
import tarfile
import threading
import zipfile
from pathlib import Path

import pytest
from support.environment import ROOT, TARGET, require
from support.registry import BURST, Json, Registry, index_entry

pytestmark = pytest.mark.needs("git")

REPOSITORY = "https://example.test/foca"
VERSION = "1.2.3"
PARTS = ["part-a", "part-b", "part-c"]


def third_party_index(metadata: Json) -> list[Json]:
    """Returns index entries for the dependencies in `Cargo.lock`."""
    pattern = r'name = "(.*)"\nversion = "(.*)"\nsource = .*\nchecksum = "(.*)"'
    locked = re.findall(pattern, (ROOT / "Cargo.lock").read_text())
    described = {(package["name"], package["version"]): package for package in metadata["packages"]}
    return [
        index_entry(name, version, package["dependencies"], package["features"], checksum)
        for name, version, checksum in locked
        if (package := described.get((name, version)))
    ]


class Release:
    """A repository to publish, its Python files, and the registry."""

    def __init__(self, work: Path) -> None:
        self.work = work
        self.root = work / "repository"
        self.version = VERSION
        self.token: str | None = "pypi-token"
        self.registry = Registry()
        threading.Thread(target=self.registry.serve_forever, daemon=True).start()
        self.root.mkdir(parents=True)
        self.git("init", "--quiet")

    def git(self, *arguments: str) -> str:
        identity = ["-c", "user.name=test", "-c", "user.email=test@example.test"]
        environment = os.environ | {"GIT_CONFIG_GLOBAL": os.devnull}
        command = ["git", *identity, *arguments]
        return subprocess.check_output(command, cwd=self.root, env=environment, text=True).strip()

    def write(self, name: str, text: str) -> None:
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)

    def copy(self, *names: str) -> None:
        for name in names:
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, self.root / name, follow_symlinks=False)

    def commit(self) -> str:
        self.git("add", "--all")
        self.git("commit", "--quiet", "--allow-empty", "--message=Change")
        return self.git("rev-parse", "HEAD")

    def tag(self) -> str:
        commit = self.commit()
        self.git("tag", "--force", "--annotate", "--message=Release", f"v{self.version}")
        return commit

    def write_python_files(self, description: str = "") -> list[str]:
        """Writes a wheel and a source distribution that have only metadata. Returns their names."""
        stem = f"foca_cluster-{self.version}"
        metadata = self.work / "PKG-INFO"
        headers = f"Metadata-Version: 2.2\nName: foca-cluster\nVersion: {self.version}\n"
        metadata.write_text(f"{headers}\n{description}")
        names = [f"{stem}-py3-none-any.whl", f"{stem}.tar.gz"]
        with zipfile.ZipFile(self.work / names[0], "w") as wheel:
            wheel.write(metadata, f"{stem}.dist-info/METADATA")
        with tarfile.open(self.work / names[1], "w:gz") as sdist:
            sdist.add(metadata, f"{stem}/PKG-INFO")
        for name in names:
            (self.work / f"{name}.commit").write_text(self.git("rev-parse", "HEAD"))
        return names

    def prepare_empty_crates(self) -> str:
        """Tags a workspace of `PARTS`, each depending on the previous one. Returns the commit."""
        self.copy("ci/release/publish.py", "ci/tools/find-tool")
        self.write("Cargo.toml", f'[workspace]\nresolver = "2"\nmembers = {PARTS}\n')
        self.write("docs/SECURITY.md", "Report vulnerabilities to security@example.test.\n")
        tails = [
            f'[dependencies]\n{name} = {{ path = "../{name}", version = "{VERSION}" }}'
            for name in PARTS[:-1]
        ]
        for name, tail in zip(["foca-python", *PARTS], ["[workspace]", "", *tails], strict=True):
            self.write(f"{name}/src/lib.rs", "")
            self.write(
                f"{name}/Cargo.toml",
                f'[package]\nname = "{name}"\nversion = "{VERSION}"\nedition = "2021"\n'
                f'description = "Empty"\nlicense = "MPL-2.0"\n'
                f'repository = "{REPOSITORY}"\n{tail}\n',
            )
        subprocess.check_call(["cargo", "generate-lockfile", "-q", "--offline"], cwd=self.root)
        commit = self.tag()
        self.write_python_files()
        return commit

    def publish(self, *errors: str, options: tuple[str, ...] = ("--no-verify",)) -> None:
        """Runs `publish.py`, and asserts that it fails with `errors`, or succeeds without any."""
        url = self.registry.url
        environment = {name: value for name, value in os.environ.items() if name[:3] != "UV_"} | {
            "CARGO_HOME": str(self.work / "cargo"),
            "CARGO_NET_OFFLINE": "false",
            "CARGO_REGISTRIES_MOCK_INDEX": f"sparse+{url}/index/",
            "CARGO_REGISTRIES_MOCK_TOKEN": "token",
            "UV_CACHE_DIR": str(self.work / "uv"),
            "UV_PUBLISH_URL": f"{url}/upload/",
            "UV_PUBLISH_CHECK_URL": f"{url}/simple/",
        }
        if self.token:
            environment["UV_PUBLISH_TOKEN"] = self.token
        command = [self.root / "ci/release/publish.py", self.work, "--registry=mock", *options]
        command += ["--config=source.crates-io.replace-with='mock'"]
        run = subprocess.run(command, env=environment, capture_output=True, text=True)
        output = f"{run.stdout}{run.stderr}uploaded: {self.registry.crates}"
        is_expected = all(error in run.stderr for error in errors)
        assert (run.returncode != 0) == bool(errors) and is_expected, output

    def assert_refused(self, *errors: str, options: tuple[str, ...] = ("--no-verify",)) -> None:
        """Asserts that `ci/release/publish.py` fails with `errors` before it uploads anything."""
        before = list(self.registry.crates), dict(self.registry.python_files)
        self.publish(*errors, options=options)
        assert (self.registry.crates, self.registry.python_files) == before, self.registry.crates


@pytest.fixture
def release(network, tmp_path, monkeypatch):
    # The copies of the repository find uv in the same target directory.
    monkeypatch.setenv("CARGO_TARGET_DIR", str(TARGET))
    find_uv = subprocess.run([ROOT / "ci/tools/find-tool", "uv"])
    require("uv, which `.ci/run publish` installs", find_uv.returncode == 0)
    release = Release(tmp_path)
    yield release
    release.registry.shutdown()
    release.registry.server_close()


def test_lagging_index_is_awaited(release: Release) -> None:
    release.prepare_empty_crates()
    # Longer than Cargo waits.
    release.registry.lag = {PARTS[0]: 70}
    release.publish()
    assert release.registry.crates == PARTS


def test_repository_is_published_through_outages_and_rate_limits(release: Release) -> None:
    registry = release.registry
    describe = ["cargo", "metadata", "--format-version=1", "--locked", "--all-features"]
    metadata = json.loads(subprocess.check_output(describe, cwd=ROOT))
    registry.index = third_party_index(metadata)
    packages = metadata["packages"]
    [release.version] = [item["version"] for item in packages if item["name"] == "foca-core"]
    command = ["git", "-c", "safe.directory=*", "ls-files", "-co", "--exclude-standard"]
    release.copy(*subprocess.check_output(command, cwd=ROOT, text=True).splitlines())
    manifests = list(release.root.rglob("Cargo.toml"))
    for manifest in manifests:
        manifest.write_text(re.sub(r"(?m)^repository\b.*\n", "", manifest.read_text()))
    release.write("docs/SECURITY.md", "# Security\n")
    release.tag()
    release.assert_refused("`repository` is missing", "no security contact", "no Python wheel")

    release.write("docs/SECURITY.md", "Report vulnerabilities to security@example.test.\n")
    release.tag()
    release.write_python_files()
    release.assert_refused("`repository` is missing")
    for manifest in manifests:
        address = f'[package]\nrepository = "{REPOSITORY}"\n'
        manifest.write_text(manifest.read_text().replace("[package]\n", address))
    release.write("docs/SECURITY.md", "# Security\n")
    release.tag()
    release.write_python_files()
    release.assert_refused("no security contact")

    release.write("docs/SECURITY.md", "Report vulnerabilities at https://example.test/security.\n")
    commit = release.tag()
    description = subprocess.check_output([release.root / "ci/release/pypi-description"], text=True)
    paths = re.findall(rf"\]\({REPOSITORY}/blob/v{release.version}/([^)#]*)", description)
    assert paths and all((release.root / path).is_file() for path in paths), paths
    files = release.write_python_files(description)
    registry.outages = {"foca-runtime", files[1]}
    # The mock has no sources of dependencies. The step `package` compiles the packages.
    release.publish("cannot publish foca-runtime")
    assert "foca-core" in registry.crates and not registry.python_files
    release.publish("cannot publish the Python package")
    assert list(registry.python_files) == files[:1]
    release.publish()
    release.publish()
    expected = subprocess.check_output([ROOT / "ci/release/published"], text=True).split()
    assert sorted(registry.crates) == sorted(expected), registry.crates
    assert list(registry.python_files) == files
    assert registry.commits == {commit}, registry.commits
    # No crate was retried before the time that the registry named.
    assert registry.rate_limited == registry.crates[BURST:], registry.rate_limited


def test_commit_during_the_rate_limit_is_not_published(release: Release) -> None:
    commit = release.prepare_empty_crates()
    release.registry.burst = 1
    release.registry.on_rate_limit = release.commit
    release.publish()
    assert release.git("rev-parse", "HEAD") != commit
    assert release.registry.crates == PARTS
    assert release.registry.commits == {commit}, release.registry.commits


def test_only_the_tag_is_resumed(release: Release) -> None:
    commit = release.prepare_empty_crates()
    release.registry.outages = {PARTS[1]}
    release.publish(f"cannot publish {PARTS[1]}")
    release.tag()
    release.write_python_files()
    release.assert_refused(f"{PARTS[0]} {VERSION} is published with other contents")
    release.git("tag", "--delete", f"v{VERSION}")
    release.assert_refused(f"the tag v{VERSION} does not exist")
    release.git("tag", f"v{VERSION}", commit)
    release.assert_refused(".whl is not from the tag", ".tar.gz is not from the tag")
    for record in release.work.glob("*.commit"):
        record.write_text(commit)
    release.write(f"{PARTS[2]}/src/lib.rs", "// Not committed.\n")
    # The first crate is uploaded again, because the index does not list it.
    release.registry.hidden_until[PARTS[0]] = math.inf
    release.publish()
    assert release.registry.commits == {commit}, release.registry.commits


def test_crate_with_other_contents_is_refused(release: Release) -> None:
    release.prepare_empty_crates()
    release.registry.index = [index_entry(PARTS[-1], VERSION, [], {}, "0" * 64)]
    release.assert_refused(f"{PARTS[-1]} {VERSION} is published with other contents")
    # If the index does not list it yet, the run stops as soon as it does.
    release.registry.crates = [PARTS[-1]]
    release.registry.hidden_until[PARTS[-1]] = math.inf
    release.publish(f"{PARTS[-1]} {VERSION} is published with other contents")
    assert not release.registry.python_files


def test_python_file_with_other_contents_is_refused(release: Release) -> None:
    release.prepare_empty_crates()
    release.registry.python_files = {f"foca_cluster-{VERSION}.tar.gz": "0" * 64}
    release.assert_refused(".tar.gz is published with other contents")


def test_names_of_other_owners_are_refused(release: Release) -> None:
    release.prepare_empty_crates()
    release.registry.index = [index_entry(PARTS[-1], "0.9.0", [], {}, "0" * 64)]
    release.registry.python_files = {"foca_cluster-0.9.0.tar.gz": "0" * 64}
    release.assert_refused(*(f"{name} may have another" for name in [PARTS[-1], "foca-cluster"]))
    release.git("tag", "v0.9.0")
    release.publish()


def test_missing_pypi_token_is_refused(release: Release) -> None:
    release.prepare_empty_crates()
    for token in [None, "a token for crates.io"]:
        release.token = token
        release.assert_refused("UV_PUBLISH_TOKEN")


def test_relative_links_and_damaged_files_are_refused(release: Release) -> None:
    release.prepare_empty_crates()
    wheel, _ = release.write_python_files("[The guide](../docs/GUIDE.md)")
    (release.work / wheel).write_text("truncated")
    release.assert_refused("would not work on PyPI: ../docs/GUIDE.md", f"cannot read {wheel}")


def test_broken_last_crate_is_refused(release: Release) -> None:
    release.prepare_empty_crates()
    release.publish(options=("--dry-run",))
    assert not release.registry.crates and not release.registry.python_files
    release.write(f"{PARTS[-1]}/src/lib.rs", "not Rust")
    release.tag()
    release.write_python_files()
    release.assert_refused("cannot package the crates", options=())


def test_mixed_versions_are_refused(release: Release) -> None:
    release.prepare_empty_crates()
    manifest = release.root / PARTS[-1] / "Cargo.toml"
    manifest.write_text(manifest.read_text().replace(VERSION, "1.2.4", 1))
    subprocess.check_call(["cargo", "generate-lockfile", "-q", "--offline"], cwd=release.root)
    release.tag()
    release.write_python_files()
    release.assert_refused(f"{PARTS[-1]} has version 1.2.4")
