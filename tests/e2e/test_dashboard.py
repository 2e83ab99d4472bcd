"""Tests of the dashboard in Chromium, against real agents and a simulated large cluster.

FOCA_PICTURES names a directory for screenshots.
"""

import os
import re
import signal
import urllib.parse
import urllib.request
from pathlib import Path

import pytest
from support.agents import control, start_agent
from support.browser import ENTER, ESCAPE, TAB, Browser
from support.environment import ROOT
from support.processes import Process, Processes
from support.simulated_cluster import Simulation
from support.waiting import expect, wait

pytestmark = pytest.mark.needs("chromium", "chromedriver")

URL = "http://127.0.0.2:7947/"
PICTURES = os.environ.get("FOCA_PICTURES") and ROOT / os.environ["FOCA_PICTURES"]
NAMES = "#rows .name a"
# Rendered as markup, this name adds an image. Names cannot contain spaces or `=`.
HOSTILE = "<img>&amp;!"
# U+2028 is a line break in JavaScript, and U+202E reverses the text that follows it.
HOSTILE_VALUE = "<img src=x onerror=alert(1)>\u2028\u202e!"
SANITIZED_VALUE = "<img src=x onerror=alert(1)>\ufffd\ufffd!"
# One key needs escaping in a URL, and the other is a property of every JavaScript object.
HOSTILE_TAGS = [f"cpu%={HOSTILE_VALUE}", "constructor=x"]
MEMBERS = {
    "db1": ("127.0.0.2", ["zone=a", "role=db"]),
    "db2": ("127.0.0.3", ["zone=b", "role=db"]),
    "web9": ("127.0.0.4", ["zone=a", "role=web"]),
    "web10": ("127.0.0.10", ["zone=b", "role=web"]),
    HOSTILE: ("127.0.0.6", ["zone=b", *HOSTILE_TAGS]),
}
BY_NAME = [HOSTILE, "db1", "db2", "web9", "web10"]


class Cluster:
    """Five agents. The dashboard is that of db1."""

    def __init__(self, processes: Processes) -> None:
        self.processes = processes
        self.agents: dict[str, Process] = {}
        for name in MEMBERS:
            self.start(name)

    def start(self, name: str) -> None:
        ip, tags = MEMBERS[name]
        options = [f"--name={name}", "--announce=127.0.0.2:7946", "--announce=127.0.0.3:7946"]
        options += [f"--tag={tag}" for tag in tags]
        if name == "db1":
            Path("db1.tags").write_text("")
            options += ["--http=127.0.0.2:7947", "--tags=db1.tags"]
        self.agents[name] = start_agent(self.processes, ip, *options)

    def control(self, name: str, *arguments: str) -> None:
        control(MEMBERS[name][0], *arguments)


@pytest.fixture
def cluster(network, processes):
    cluster = Cluster(processes)
    expect("/readyz", lambda: urllib.request.urlopen(f"{URL}readyz").status, 200)
    return cluster


@pytest.fixture
def browser(cluster, processes):
    """Shows the healthy cluster. The page must log no error during the test."""
    browser = Browser(processes)
    browser.emulate(1280, 900)
    browser.open(URL)
    browser.expect("h1", "All 5 members answer")
    browser.expect(NAMES, *BY_NAME)
    yield browser
    # Requests fail while the agent is stopped or stalled.
    assert not [line for line in browser.console() if not re.match(r"http\S+/v1/", line)]


@pytest.fixture
def departures(browser, cluster):
    """With the focus on web10, one member drains, one leaves, and web10 crashes."""
    browser.click("#sort-tags")
    browser.click("#sort-state")
    browser.expect("#state-alive", "5 alive")
    browser.press(TAB * 7)
    browser.expect(":focus", "web10")

    cluster.control("web9", "tags", "drain=kernel")
    cluster.agents[HOSTILE].terminate()
    browser.expect("h1", f"4 members answer; web9 is draining; {HOSTILE} has left")
    cluster.agents["web10"].kill()
    browser.expect("h1", "web10 is down")
    # The page fetches the events before the members, so they can be one refresh behind.
    expect_line(browser, "#log li", "web10 went down")


@pytest.fixture
def simulation(cluster):
    with Simulation(URL) as simulation:
        yield simulation
        simulation.shutdown()


def check_layout(browser: Browser, name: str) -> None:
    """Checks that the page fits a phone and a desktop, and saves screenshots if requested."""
    overflow = "[document.documentElement, detail].some(box => box.scrollWidth > box.clientWidth)"
    for scheme in ("dark", "light") if PICTURES else ("light",):
        for width, height in ((360, 1500), (1280, 900)):
            browser.emulate(width, height, scheme)
            assert not browser.evaluate(overflow), f"{name} is wider than {width} pixels"
            if PICTURES:
                browser.screenshot(PICTURES / f"{name}-{scheme}-{width}.png")


def expect_line(browser: Browser, selector: str, pattern: str) -> None:
    """Waits until the text of some element matches a regular expression."""
    wait(pattern, lambda: any(re.search(pattern, text) for text in browser.texts(selector)))


def fragment(browser: Browser) -> dict[str, str]:
    return dict(urllib.parse.parse_qsl(browser.evaluate("location.hash.slice(1)")))


def search(browser: Browser, query: str) -> None:
    browser.click("#search")
    browser.evaluate("document.getElementById('search').select()")
    browser.press(query)


def test_table(browser: Browser) -> None:
    browser.expect("#rows tr:last-child :is(.address, .status)", "127.0.0.10:7946", "alive")
    browser.expect("#rows tr:last-child .tag", "role=web", "zone=b")
    expect_line(browser, "#rows .age", r"^\d+ (s|min)$")
    browser.expect("#groups .state", "2 alive", "3 alive")
    check_layout(browser, "5-healthy")


def test_search(browser: Browser) -> None:
    for query, names in {
        "WEB": ["web9", "web10"],
        "0.0.3:": ["db2"],
        "role=db zone!=a": ["db2"],
        "role~web,d* zone!~a": ["db2", "web10"],
        "role!~*b": [HOSTILE],
        "role=": [HOSTILE],
        "(": [HOSTILE],
        "nothing": [],
    }.items():
        search(browser, query)
        browser.expect(NAMES, *names)
        assert fragment(browser) == {"q": query}
    browser.expect("#shown", "No member matches")
    browser.click("#clear")
    browser.expect(NAMES, *BY_NAME)


def test_url(browser: Browser) -> None:
    search(browser, "role!=")
    for selector in ("#groups button:last-child", "#state-alive", "#sort-address", "#sort-address"):
        browser.click(selector)
    expected = {"q": "role!=", "by": "zone", "group": "b", "state": "alive", "sort": "-address"}
    assert fragment(browser) == expected
    browser.send("refresh")
    browser.expect(NAMES, "web10", "db2")
    assert browser.evaluate("document.getElementById('search').value") == "role!="
    browser.send("back")
    browser.expect(NAMES, "db2", "web10")
    browser.open(f"{URL}#role")
    browser.expect("#groups b", "no role", "db", "web")
    browser.open(f"{URL}#sort=constructor&state=%&page=-1e9&range=x&by=%ff&group=x")
    browser.expect("#groups b")
    browser.expect(NAMES, *BY_NAME)


def test_hostile_text(browser: Browser, cluster: Cluster) -> None:
    cluster.control(HOSTILE, "event", "deploy", "<img>")
    browser.open(f"{URL}#by=constructor")
    browser.expect("#groups b", "no constructor", "x")
    browser.click("#by option[value='cpu%']")
    browser.click("#groups button:last-child")
    browser.send("refresh")
    browser.expect("#groups [aria-pressed=true] b", SANITIZED_VALUE)
    browser.expect(NAMES, HOSTILE)
    browser.click(NAMES)
    browser.expect("#detail-title", HOSTILE)
    assert SANITIZED_VALUE in browser.texts("#detail dd"), browser.texts("#detail dd")
    expect_line(browser, "#detail li", f"{HOSTILE} sent deploy <img>$")
    browser.open(f"{URL}#member=<img src=x>")
    browser.expect("#detail-title", "<img src=x>")
    assert browser.evaluate("document.images.length") == 0
    browser.click("#close")


@pytest.mark.usefixtures("departures")
def test_departures(browser: Browser) -> None:
    """Members that drain, leave and crash move to the top, and the focus stays on its link."""
    assert browser.evaluate("document.title") == "web10 is down"
    browser.expect(NAMES, "web10", "web9", HOSTILE, "db1", "db2")
    browser.expect("#rows .status", "down", "draining", "left", "alive", "alive")
    browser.expect("#groups :is(.state, small)", "1 of 2 draining", "", "1 of 3 down", "1 left")
    browser.expect(":focus", "web10")
    assert browser.texts("#timeline .lane a")[0] == "web10"
    assert len(browser.texts("#timeline .axis time")) >= 2
    check_layout(browser, "5-failing")


@pytest.mark.usefixtures("departures")
def test_detail(browser: Browser) -> None:
    browser.press(ENTER)
    browser.expect("#detail-title", "web10")
    assert fragment(browser)["member"] == "127.0.0.10:7946"
    assert browser.texts("#detail dd")[0].startswith("down for ")
    assert browser.texts("#detail dd")[-2:] == ["web", "b"]
    history = browser.texts("#detail li div")
    assert history[0].startswith("web10 went down") and history[-1] == "web10 joined", history
    assert "web10 is suspected" not in history, history
    check_layout(browser, "5-detail")
    browser.press(ESCAPE)
    browser.expect("#detail")
    browser.expect(":focus", "web10")
    assert "member" not in fragment(browser)


@pytest.mark.usefixtures("departures")
def test_state_filters(browser: Browser) -> None:
    browser.click("#state-down")
    browser.expect(NAMES, "web10")
    browser.click("#state-draining")
    browser.expect(NAMES, "web10", "web9")
    assert fragment(browser)["state"] == "down,draining"
    browser.click("#state-down")
    browser.expect(NAMES, "web9")
    browser.click("#clear")


@pytest.mark.usefixtures("departures")
def test_stopped_agent(browser: Browser, cluster: Cluster) -> None:
    def expect_outage(reason: str) -> None:
        browser.expect("h1", "This node is not responding")
        expect_line(browser, "#outage", f"^{reason}.* This page shows the state of ")
        assert not {"alive", "down"} & set(browser.texts("#rows .state"))
        assert "was alive" in browser.texts("#rows .state")
        assert browser.evaluate("getComputedStyle(main).filter") == "grayscale(1)"

    def expect_recovery() -> None:
        browser.expect("#outage")
        expect_line(browser, "#rows .status", "^alive$")

    cluster.agents["db1"].send_signal(signal.SIGSTOP)
    expect_outage("No response within 5 s")
    check_layout(browser, "5-stopped")
    browser.click(NAMES)
    expect_line(browser, "#detail-outage", "^This node is not responding")
    browser.click("#close")
    cluster.agents["db1"].send_signal(signal.SIGCONT)
    expect_recovery()
    cluster.agents["db1"].kill()
    expect_outage("The connection failed")
    cluster.start("db1")
    expect_recovery()


def test_own_faults(browser: Browser, cluster: Cluster) -> None:
    """The headline has the kinds of the node's faults, and says when it is cut off."""
    Path("db1.tags").write_text("private")
    cluster.agents["db1"].send_signal(signal.SIGHUP)
    expect_line(browser, "h1.suspect", r"^This node has the fault reload\. .*5 members answer")
    with urllib.request.urlopen(f"{URL}v1/info") as response:
        assert "db1.tags" not in response.read().decode()
    check_layout(browser, "5-fault")

    for name in MEMBERS.keys() - {"db1"}:
        cluster.agents[name].send_signal(signal.SIGSTOP)
    browser.expect("h1.down", "This node has the fault reload. This node reaches no peer")
    Path("db1.tags").write_text("")
    cluster.control("db1", "reload")
    browser.expect("h1.down", "This node reaches no peer")


def test_history(browser: Browser, simulation: Simulation) -> None:
    """A burst, a crash and a refuted suspicion are one entry each."""
    simulation.reset(100)
    browser.open("http://127.0.0.1:8080/cluster")
    browser.expect("h1", "All 100 members answer")
    check_layout(browser, "100-healthy")
    simulation.change(range(7, 8), "suspect", "suspect", 2403.5)
    simulation.change(range(7, 8), "refuted", "alive", 2400)
    simulation.crash(range(8, 9), 1800)
    simulation.change(range(8, 9), "restarted", "alive", 1200)
    simulation.change(range(10, 11), "left", "left", 900)
    simulation.crash(range(3, 21, 3), 500)
    browser.send("refresh")
    browser.expect(
        "#log :is(summary, li > div:not(:has(summary)))",
        "6 members went down",
        "node10 left",
        "node8 restarted",
        "node8 went down after 5 s of suspicion",
        "node7 recovered after 3 s of suspicion",
        "100 members joined",
    )
    browser.expect("#groups .state", "6 of 34 down", "1 of 33 left", "33 alive")
    check_layout(browser, "100-failing")
    browser.click("#range option[value='10m']")
    browser.click("#log summary")
    browser.expect("#log a", *(f"node{number}" for number in range(3, 21, 3)))
    browser.open("http://127.0.0.1:8080/cluster#sort=age")
    expect("the order by age", lambda: browser.texts(NAMES)[6:8], ["node10", "node8"])


def test_large_cluster(browser: Browser, simulation: Simulation) -> None:
    """The size of the document does not depend on that of the cluster."""
    simulation.reset(10_000)
    browser.open("http://127.0.0.1:8080/cluster/")
    browser.expect("#shown", "1–25 of 10,000")
    check_layout(browser, "10000-healthy")
    browser.click("#next")
    simulation.crash(range(4000, 4600), 400)
    simulation.change(range(50, 90), "suspect", "suspect", 2)
    browser.expect("h1", "600 of 10,000 members are down")
    browser.expect("#shown", "26–50 of 10,000")
    browser.expect(":focus", "Next")
    expect_line(browser, "#log li", "600 members went down")
    expect_line(browser, "#log li", "earlier events were lost")
    assert browser.texts(NAMES)[0] == "node4025"
    browser.click("#by option[value='rack']")
    assert browser.texts("#groups .state") == ["40 of 40 down"] * 12
    assert browser.evaluate("document.querySelectorAll('*').length") < 2000
    check_layout(browser, "10000-failing")
    key = simulation.members[-1]["addr"]
    search(browser, key[20:30])
    browser.expect(NAMES, f"{key[:10]}…{key[-6:]}")
    browser.click(NAMES)
    expect_line(browser, "#detail dd", f"^{key}$")
    check_layout(browser, "10000-detail")


def test_error_on_first_load(browser: Browser, simulation: Simulation) -> None:
    simulation.is_stalled = True
    browser.open("http://127.0.0.1:8080/cluster/")
    browser.expect("#outage", "The response was HTTP 503 (stalled). Retrying…")
    browser.expect("main")
