"""A server that shows the dashboard a made-up cluster of any size."""

import hashlib
import json
import threading
import time
import urllib.parse
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any


class Simulation(ThreadingHTTPServer):
    """Serves the agent's page under `/cluster`, for a made-up cluster whose addresses are keys."""

    def __init__(self, agent_url: str) -> None:
        super().__init__(("127.0.0.1", 8080), SimulationHandler)
        with urllib.request.urlopen(agent_url) as response:
            self.page = response.read().decode()
            self.policy = response.headers["Content-Security-Policy"]
        self.lock = threading.Lock()
        self.is_stalled = False
        self.reset(0)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def reset(self, size: int) -> None:
        """Starts over with members that joined 50 minutes ago."""
        with self.lock:
            self.started = time.time() - 3000
            # Adds or replaces fields of `/v1/info`.
            self.info: dict[str, Any] = {}
            self.events: list[dict[str, Any]] = []
            self.members: list[dict[str, Any]] = []
            for number in range(size):
                # The last member has no name.
                name = f"node{number}" if number < size - 1 else ""
                tags = {"zone": "abc"[number % 3], "rack": f"r{number // 40}", "role": "web"}
                addr = hashlib.sha256(name.encode()).hexdigest()
                self.members.append({"addr": addr, "name": name, "tags": tags, "generation": 1})
        self.change(range(size), "up", "alive", 3000)

    def change(self, numbers: range, event: str, state: str, seconds_ago: float) -> None:
        with self.lock:
            since = time.time() - seconds_ago
            for number in numbers:
                member = self.members[number]
                member.update(state=state, since=since)
                subject = {"addr": member["addr"], "name": member["name"]}
                self.events.append({"time": since, "event": event, "member": subject})

    def crash(self, numbers: range, seconds_ago: float) -> None:
        self.change(numbers, "silent", "alive", seconds_ago + 6)
        self.change(numbers, "suspect", "suspect", seconds_ago + 5.5)
        self.change(numbers, "down", "down", seconds_ago)

    def respond(self, path: str, last_event: int) -> tuple[int, str]:
        if path in ("/cluster", "/cluster/"):
            return 200, self.page
        if self.is_stalled:
            return 503, '{"error":{"code":"stalled"}}'
        if path == "/cluster/v1/info":
            info = {"addr": self.members[0]["addr"], "name": "node0", "ready": True}
            info |= {"version": "1.2.3", "started": self.started, "now": time.time()}
            return 200, json.dumps(info | self.info)
        if path == "/cluster/v1/members":
            return 200, json.dumps({"members": self.members})
        if path == "/cluster/v1/events":
            events = enumerate(self.events[last_event:], last_event + 1)
            return 200, "".join(f"id: {n}\ndata: {json.dumps(event)}\n\n" for n, event in events)
        return 404, ""


class SimulationHandler(BaseHTTPRequestHandler):
    server: Simulation

    def do_GET(self) -> None:
        path = urllib.parse.urlsplit(self.path).path
        with self.server.lock:
            status, text = self.server.respond(path, int(self.headers.get("Last-Event-ID", 0)))
        self.send_response(status)
        self.send_header("Content-Type", "text/plain" if "/v1/" in path else "text/html")
        self.send_header("Content-Security-Policy", self.server.policy)
        self.end_headers()
        self.wfile.write(text.encode())

    def log_message(self, format: str, *args: object) -> None:
        pass
