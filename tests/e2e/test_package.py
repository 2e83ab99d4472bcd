"""Installs, upgrades, rolls back and purges the Debian package with dpkg, in a root of its own.

The packages have the config and the maintainer scripts of their commit, but no agent.
"""

import re
import shutil
import subprocess
from pathlib import Path

import pytest
from support.environment import ROOT

pytestmark = pytest.mark.needs("dpkg", "git", "ldd")

RELEASES = {
    "0.1.20": "c211bde4",
    "0.2.0": "fae95ccc",
    "0.2.1": "c7636525",
    "0.3.0": "7131cef3",
    "0.4.0": "46bcdb2d",
    "0.5.0": "3fc75e52",
}
CURRENT = "99"
EDITED = 'bind = "0.0.0.0"\nannounce = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]\n'


def output(*command: str | Path) -> str:
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout


def source(version: str, name: str) -> str:
    if version == CURRENT:
        return (ROOT / "foca-agent" / name).read_text()
    return output("git", "-C", ROOT, "show", f"{RELEASES[version]}:foca-agent/{name}")


def write(path: Path, text: str, mode: int = 0o644) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    path.chmod(mode)


def build(directory: Path, version: str) -> Path:
    tree = directory / version
    (target,) = re.findall(r'/agent.toml", "(.*?)"', source(version, "Cargo.toml"))
    write(tree / target / "agent.toml", source(version, "agent.toml"))
    # cargo-deb makes a conffile of each file below /etc.
    if target.startswith("etc/"):
        write(tree / "DEBIAN/conffiles", f"/{target}agent.toml\n")
    for script in ("preinst", "postinst", "prerm", "postrm"):
        write(tree / "DEBIAN" / script, source(version, f"debian/{script}"), 0o755)
    fields = f"Package: foca-agent\nVersion: {version}\nArchitecture: all\n"
    write(tree / "DEBIAN/control", f"{fields}Maintainer: foca\nDescription: agent\n")
    (tree / "DEBIAN").chmod(0o755)
    output("dpkg-deb", "-Znone", "--build", tree, f"{tree}.deb")
    return Path(f"{tree}.deb")


class Host:
    """A root directory with the programs that the maintainer scripts need."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.root = directory / "root"
        self.config = self.root / "etc/foca/agent.toml"
        for name in ("sh", "cp", "install", "rm", "rmdir"):
            program = shutil.which(name)
            assert program
            self.copy(program, f"bin/{name}")
            for library in re.findall(r"/\S+", output("ldd", program)):
                self.copy(library, library[1:])
        # The user `foca` and its home exist.
        write(self.root / "bin/getent", "#!/bin/sh\n", 0o755)
        for path in ("dev", "run", "var/lib/foca", "var/lib/dpkg/info", "var/lib/dpkg/updates"):
            (self.root / path).mkdir(parents=True)

    def copy(self, path: str, target: str) -> None:
        (self.root / target).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(path, self.root / target)

    def dpkg(self, *arguments: str | Path) -> None:
        """Runs dpkg without a terminal, and without the options and hooks of the real host."""
        script = 'mount -t tmpfs none /etc/dpkg && exec dpkg --root=root --log=dpkg.log "$@"'
        done = subprocess.run(
            ["unshare", "--mount", "sh", "-c", script, "sh", *arguments],
            cwd=self.directory,
            env={"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "HOME": str(self.directory)},
            input="",
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == 0, done.stdout + done.stderr

    def install(self, version: str, *options: str) -> None:
        self.dpkg(*options, "--install", build(self.directory, version))

    def purge(self) -> None:
        self.dpkg("--purge", "foca-agent")
        assert not self.config.parent.exists()


@pytest.fixture
def host(network: None, tmp_path: Path) -> Host:
    return Host(tmp_path)


def rollback_option() -> str:
    (option,) = set(
        re.findall(r"Dpkg::Options::=([\w-]+)", (ROOT / "docs/UPGRADING.md").read_text())
    )
    return str(option)


@pytest.mark.parametrize("release", RELEASES)
@pytest.mark.parametrize("is_edited", [True, False])
def test_upgrade_keeps_the_config(host: Host, release: str, is_edited: bool) -> None:
    host.install(release)
    if is_edited:
        host.config.write_text(EDITED)
    expected = host.config.read_text()
    for version, *options in ([CURRENT], [CURRENT], [release, rollback_option()], [CURRENT]):
        host.install(version, *options)
        assert host.config.read_text() == expected, version
    host.purge()


@pytest.mark.parametrize("release", RELEASES)
def test_rollback_of_a_first_installation(host: Host, release: str) -> None:
    host.install(CURRENT)
    host.config.write_text(EDITED)
    for version, *options in ([release, rollback_option()], [CURRENT]):
        host.install(version, *options)
        assert host.config.read_text() == EDITED, version
    host.purge()


def test_default_is_copied_once_and_stays_until_a_purge(host: Host) -> None:
    host.install(CURRENT)
    assert host.config.read_text() == source(CURRENT, "agent.toml")
    assert host.config.stat().st_mode & 0o777 == 0o644
    host.config.write_text(EDITED)
    host.dpkg("--remove", "foca-agent")
    host.install(CURRENT)
    assert host.config.read_text() == EDITED
    host.purge()


@pytest.mark.parametrize("release", RELEASES)
def test_linked_directory_outlasts_upgrade_and_purge(host: Host, release: str) -> None:
    target = host.root / "srv/foca"
    target.mkdir(parents=True)
    # dpkg would remove an empty /etc, which no real host has.
    write(host.root / "etc/hostname", "db1\n")
    host.config.parent.symlink_to("../srv/foca")
    host.install(release)
    host.config.write_text(EDITED)
    for version, *options in ([CURRENT], [CURRENT], [release, rollback_option()], [CURRENT]):
        host.install(version, *options)
        assert host.config.parent.readlink() == Path("../srv/foca"), version
        assert (target / "agent.toml").read_text() == EDITED, version
    assert not list((host.root / "run").iterdir())

    host.dpkg("--purge", "foca-agent")
    assert host.config.parent.is_symlink() and not (target / "agent.toml").exists()


def test_dangling_link_is_kept(host: Host) -> None:
    host.config.parent.mkdir(parents=True)
    host.config.symlink_to("unmounted/agent.toml")
    host.install(CURRENT)
    assert host.config.readlink() == Path("unmounted/agent.toml")
