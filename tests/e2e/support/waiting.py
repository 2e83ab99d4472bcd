"""Polling with a deadline, and the HTTP requests that most probes send."""

import json
import time
import urllib.request
from collections.abc import Callable
from typing import Any

TIMEOUT = 90


def wait(
    what: str,
    probe: Callable[[], Any],
    timeout: float = TIMEOUT,
    accept: Callable[[Any], object] = bool,
) -> Any:
    """Polls `probe` until its value is accepted, and returns that value."""
    deadline = time.monotonic() + timeout
    while True:
        try:
            if accept(found := probe()):
                return found
        except OSError as error:
            # A server or a file may not be there yet.
            found = error
        if time.monotonic() > deadline:
            raise AssertionError(f"waited {timeout} s until {what}; found {found!r}")
        time.sleep(0.1)


def expect(what: str, probe: Callable[[], Any], expected: object, timeout: float = TIMEOUT) -> None:
    """Polls `probe` until it returns `expected`."""
    wait(f"{what} is {expected!r}", probe, timeout, lambda found: found == expected)


def call(url: str, body: object = None) -> Any:
    """Sends a GET, or a POST if there is a body, and returns the JSON response."""
    data = None if body is None else json.dumps(body).encode()
    with urllib.request.urlopen(url, data, timeout=TIMEOUT) as response:
        return json.load(response)
