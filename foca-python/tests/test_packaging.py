"""The package's metadata on PyPI."""

import shutil
import subprocess
from pathlib import Path

PACKAGE = Path(__file__).parents[1]

MANIFEST = """
[package]
name = "stand-in"
version = "0.0.0"
repository = "https://example.test/foca"

[lib]
name = "_native"
path = "lib.rs"
crate-type = ["cdylib"]

[workspace]
"""


def test_source_link_is_the_repository_of_the_crate(tmp_path: Path) -> None:
    for name in ("pyproject.toml", "README.md"):
        shutil.copy(PACKAGE / name, tmp_path)
    (tmp_path / "python/foca_cluster").mkdir(parents=True)
    (tmp_path / "Cargo.toml").write_text(MANIFEST)
    (tmp_path / "lib.rs").touch()
    command = ["maturin", "pep517", "write-dist-info", "--metadata-directory", "."]
    subprocess.run(command, cwd=tmp_path, check=True)
    (metadata,) = tmp_path.glob("*.dist-info/METADATA")
    assert "Project-URL: Source Code, https://example.test/foca\n" in metadata.read_text()
