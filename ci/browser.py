"""Chromium and agents in a private network namespace, for the scripts that use the dashboard."""

import base64
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parent.parent
AGENT = os.path.abspath(os.environ.get("FOCA_AGENT_PROGRAM") or ROOT / "target/debug/foca-agent")
DRIVER = "http://127.0.0.1:9515"
TIMEOUT = 90
# WebDriver's code points for keys.
TAB, ENTER, ESCAPE = "\ue004", "\ue007", "\ue00c"


def expect(what: str, probe: Callable[[], object], expected: object = True) -> None:
    """Polls `probe` until it returns `expected`."""
    deadline = time.monotonic() + TIMEOUT
    while True:
        try:
            found = probe()
        except OSError as error:
            found = error
        if found == expected:
            return
        if time.monotonic() > deadline:
            raise AssertionError(f"{what}: expected {expected!r}, found {found!r}")
        time.sleep(0.1)


def call(url: str, body: object = None, method: str | None = None) -> Any:
    """Sends a GET, or a POST if there is a body, and returns the JSON response."""
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(url, data, method=method)
    with urllib.request.urlopen(request, timeout=TIMEOUT) as response:
        return json.load(response)


class Processes:
    """Child processes that log to the working directory."""

    def __init__(self) -> None:
        self.children: list[subprocess.Popen[bytes]] = []

    def start(self, *command: str) -> subprocess.Popen[bytes]:
        with open(f"{len(self.children)}.log", "wb") as log:
            child = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self.children.append(child)
        return child

    def agent(self, ip: str, name: str, tags: list[str], *options: str) -> subprocess.Popen[bytes]:
        """Starts an agent whose control socket is `IP.sock`."""
        arguments = [f"{ip}:7946", f"--name={name}", f"--control={ip}.sock", *options]
        return self.start(AGENT, "run", *arguments, *(f"--tag={tag}" for tag in tags))


class Browser:
    """A WebDriver session."""

    def __init__(self, processes: Processes) -> None:
        processes.start("chromedriver", "--port=9515")
        arguments = [
            "--headless",
            "--disable-gpu",
            "--disable-quic",
            "--no-first-run",
            "--disable-background-networking",
            "--disable-component-update",
            "--disable-sync",
            f"--user-data-dir={os.getcwd()}/browser",
        ]
        if os.geteuid() == 0:
            arguments.append("--no-sandbox")
        capabilities = {
            "browserName": "chrome",
            "goog:chromeOptions": {"args": arguments},
            "goog:loggingPrefs": {"browser": "ALL"},
        }
        expect("chromedriver is ready", lambda: call(f"{DRIVER}/status")["value"]["ready"])
        session = call(f"{DRIVER}/session", {"capabilities": {"alwaysMatch": capabilities}})
        self.session = f"{DRIVER}/session/{session['value']['sessionId']}"

    def send(self, path: str, **body: object) -> Any:
        return call(f"{self.session}/{path}", body)["value"]

    def open(self, url: str) -> None:
        self.send("url", url=url)

    def evaluate(self, expression: str) -> Any:
        return self.send("execute/sync", script=f"return {expression}", args=[])

    def texts(self, selector: str) -> list[str]:
        """Returns the text of the visible elements that match a CSS selector."""
        elements = f"[...document.querySelectorAll({json.dumps(selector)})]"
        visible = f"{elements}.filter(element => element.checkVisibility())"
        return list(self.evaluate(f"{visible}.map(element => element.textContent)"))

    def expect(self, selector: str, *texts: str) -> None:
        """Waits until the visible elements that match a CSS selector have exactly these texts."""
        expect(selector, lambda: self.texts(selector), list(texts))

    def click(self, selector: str) -> None:
        (element,) = self.send("element", using="css selector", value=selector).values()
        self.send(f"element/{element}/click")

    def press(self, keys: str) -> None:
        """Types into the focused element."""
        actions = [{"type": kind, "value": key} for key in keys for kind in ("keyDown", "keyUp")]
        self.send("actions", actions=[{"type": "key", "id": "keyboard", "actions": actions}])

    def console(self) -> list[str]:
        """Returns the page's console messages since the previous call."""
        messages = [line["message"] for line in self.send("se/log", type="browser")]
        return [message for message in messages if not message.startswith("chrome:")]

    def emulate(self, width: int, height: int, scheme: str = "light") -> None:
        media = {"features": [{"name": "prefers-color-scheme", "value": scheme}]}
        screen = {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": False}
        self.send("goog/cdp/execute", cmd="Emulation.setEmulatedMedia", params=media)
        self.send("goog/cdp/execute", cmd="Emulation.setDeviceMetricsOverride", params=screen)

    def screenshot(self, path: Path) -> None:
        path.write_bytes(base64.b64decode(call(f"{self.session}/screenshot")["value"]))

    def close(self) -> None:
        call(self.session, method="DELETE")


@contextmanager
def sandbox(*programs: str) -> Iterator[Processes]:
    """Restarts the script in new namespaces, and runs the block in a temporary directory.

    Exits if Chromium, the agent or one of `programs` is missing.
    """
    needed = ["unshare", "ip", "chromium", "chromedriver", AGENT, *programs]
    if missing := [program for program in needed if not shutil.which(program)]:
        sys.exit(f"not installed: {', '.join(missing)}")
    if sys.argv[-1] != "inside":
        # A PID namespace also kills the processes that the browser leaks.
        namespaces = ["--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
        os.execvp("unshare", ["unshare", *namespaces, sys.executable, *sys.argv, "inside"])
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    # The namespace has no route to a proxy.
    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        del os.environ[name]
    # After a failure the browser may still be writing to the directory.
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as directory:
        os.chdir(directory)
        processes = Processes()
        try:
            yield processes
        except BaseException:
            for log in sorted(Path().glob("*.log")):
                print(f"==== {log}", *log.read_text(errors="replace").splitlines()[-12:], sep="\n")
            raise
        finally:
            for child in processes.children:
                child.kill()
                child.wait()
