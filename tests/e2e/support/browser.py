"""Headless Chromium, driven through WebDriver."""

import base64
import json
import os
from pathlib import Path
from typing import Any

from support.processes import Processes
from support.waiting import call, expect, wait

DRIVER = "http://127.0.0.1:9515"
# WebDriver's code points for keys.
TAB, ENTER, ESCAPE = "\ue004", "\ue007", "\ue00c"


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
        wait("chromedriver is ready", lambda: call(f"{DRIVER}/status")["value"]["ready"])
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
