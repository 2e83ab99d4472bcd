"""Tests of `ci/release/book.py`, and of its site in Chromium."""

import json
import shutil
import subprocess
from hashlib import sha256
from pathlib import Path

import pytest
from support.browser import Browser
from support.environment import ROOT
from support.processes import Processes

pytestmark = pytest.mark.needs("mdbook")

RECORD = ".book.json"
# The start of each block whose content is wider than its box, or that ends outside the window.
# On a phone, a table of five or more columns may scroll, because wrapping would split its figures.
CUT_OFF = """[...document.querySelectorAll('main, main *')]
    .filter(box => box.clientWidth)
    .filter(box => box.scrollWidth > box.clientWidth + 1
        || box.getBoundingClientRect().right > document.documentElement.clientWidth)
    .filter(box => innerWidth > 620
        || !box.closest('.table-wrapper')?.querySelector('th:nth-child(5)'))
    .map(box => `${box.tagName} ${box.textContent.trim().slice(0, 40)}`)"""


@pytest.fixture(scope="session")
def built_agent() -> None:
    """These tests run no agent."""


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Path:
    site = tmp_path_factory.mktemp("book") / "new"
    result = build(site)
    assert result.returncode == 0, result.stderr
    return site


@pytest.fixture
def web_root(site: Path, tmp_path: Path) -> Path:
    """A directory with an earlier site."""
    return shutil.copytree(site, tmp_path / "www")


def build(site: Path) -> subprocess.CompletedProcess[str]:
    return subprocess.run([ROOT / "ci/release/book.py", site], capture_output=True, text=True)


def contents(directory: Path) -> dict[str, str]:
    files = (path for path in directory.rglob("*") if path.is_file())
    return {
        str(file.relative_to(directory)): sha256(file.read_bytes()).hexdigest() for file in files
    }


def test_other_files_stay(web_root: Path) -> None:
    for name in ("CNAME", ".htaccess", "releases/foca-agent.deb", "docs/own.html"):
        (web_root / name).parent.mkdir(exist_ok=True)
        (web_root / name).write_text("the owner's")
    before = contents(web_root)
    assert build(web_root).returncode == 0
    assert contents(web_root) == before


def test_outdated_pages_go_unless_they_were_edited(web_root: Path) -> None:
    current = contents(web_root)
    record = json.loads((web_root / RECORD).read_text())
    for name in ("old.html", "edited.html", "../outside.html"):
        (web_root / name).write_text("outdated")
        record[name] = sha256(b"outdated").hexdigest()
    (web_root / RECORD).write_text(json.dumps(record))
    (web_root / "edited.html").write_text("the owner's")

    assert build(web_root).returncode == 0
    assert contents(web_root).keys() == current.keys() | {"edited.html"}
    assert (web_root / "../outside.html").exists()


@pytest.mark.parametrize("has_site", [False, True])
def test_other_files_are_not_overwritten(web_root: Path, has_site: bool) -> None:
    if not has_site:
        shutil.rmtree(web_root)
        web_root.mkdir()
    (web_root / "404.html").write_text("the owner's")
    before = contents(web_root)
    result = build(web_root)
    assert result.returncode == 1 and "404.html" in result.stderr
    assert contents(web_root) == before


@pytest.mark.needs("chromium", "chromedriver")
@pytest.mark.usefixtures("network")
@pytest.mark.parametrize("width", [360, 1280])
def test_no_text_is_cut_off(site: Path, processes: Processes, width: int) -> None:
    browser = Browser(processes)
    browser.emulate(width, 900)
    pages = [page for page in site.rglob("*.html") if "<main>" in page.read_text()]
    pages.remove(site / "404.html")
    assert site / "docs/CLI.html" in pages

    cut_off = {}
    for page in pages:
        browser.open(page.as_uri())
        if found := browser.evaluate(CUT_OFF):
            cut_off[str(page.relative_to(site))] = found[:3]
    assert not cut_off, json.dumps(cut_off, indent=2)
