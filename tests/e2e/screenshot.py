"""Makes docs/dashboard.png from nine real agents: `tests/e2e/run screenshot.py`, seven minutes."""

import subprocess
import time
import urllib.request
from pathlib import Path

import pytest
from support.agents import control, start_agent
from support.browser import Browser
from support.environment import ROOT
from support.processes import Process, Processes
from support.waiting import expect

OUTPUT = ROOT / "docs/dashboard.png"
BYTES_MAX = 120_000
URL = "http://10.0.0.1:7947/"
ROLES = {"db": 3, "cache": 3, "web": 3}
# Between incidents, so that they are apart on the timeline.
PAUSE_SECONDS = 100

NAMES = [(role, number) for role, count in ROLES.items() for number in range(1, count + 1)]
IPS = {f"{role}{number}": f"10.0.0.{host}" for host, (role, number) in enumerate(NAMES, 1)}


def start(processes: Processes, role: str, number: int) -> Process:
    name = f"{role}{number}"
    tags = [f"--tag=role={role}", f"--tag=zone=eu-{'abc'[(number - 1) % 3]}"]
    options = ["--cluster=prod", "--announce=10.0.0.1:7946", "--plaintext=send"]
    if name == "db1":
        options += ["--http=10.0.0.1:7947", "--http-access=public"]
    return start_agent(processes, IPS[name], f"--name={name}", *tags, *options)


@pytest.mark.needs("chromium", "chromedriver", "pngquant")
def test_screenshot(network, processes):
    subprocess.run(["ip", "address", "add", "10.0.0.1/24", "dev", "lo"], check=True)
    agents = {f"{role}{number}": start(processes, role, number) for role, number in NAMES}
    time.sleep(PAUSE_SECONDS)
    agents["cache3"].kill()
    time.sleep(PAUSE_SECONDS)
    start(processes, "cache", 3)
    agents["web3"].terminate()
    time.sleep(PAUSE_SECONDS)
    agents["db2"].kill()
    time.sleep(PAUSE_SECONDS)
    control(IPS["web1"], "tags", "drain=kernel")

    expect("/readyz", lambda: urllib.request.urlopen(f"{URL}readyz").status, 200)
    browser = Browser(processes)
    browser.emulate(1280, 680)
    browser.open(f"{URL}#range=10m")
    browser.expect("h1", "db2 is down")
    browser.expect("#state-draining", "1 draining")
    browser.screenshot(Path("full.png"))
    subprocess.run(["pngquant", "--nofs", "--force", "-o", OUTPUT, "full.png"], check=True)
    assert OUTPUT.stat().st_size < BYTES_MAX, f"{OUTPUT} is too large"
