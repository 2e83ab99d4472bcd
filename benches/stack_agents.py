"""The foca and serf agents of stack.py, behind one interface."""

from __future__ import annotations

import datetime
import http.client
import json
import pathlib
import re
import socket
import subprocess
import threading
from typing import IO

from crashes import FIRST_PORT, Agent, wait_until

# The tags of every member. src/stack/mod.rs has the same.
ZONES = ["eu-west-1a", "eu-west-1b", "eu-west-1c"]
TAGS = ["role=cache", "version=1.4.2"]

# A serf agent's RPC port is its gossip port plus this offset.
SERF_RPC_PORT_OFFSET = 1000
SERF_EVENT = re.compile(r"serf: EventMember(Join|Failed|Update): node-(\d+)")
SERF_STATES = {"Join": "up", "Failed": "down", "Update": "updated"}


def name(number: int) -> str:
    return f"node-{number:05}"


def tags(number: int) -> list[str]:
    return [*TAGS, f"zone={ZONES[number % len(ZONES)]}"]


class FocaAgent(Agent):
    """A foca agent with a name, three tags and a control socket."""

    def __init__(
        self, executable: str, directory: pathlib.Path, number: int, flags: list[str]
    ) -> None:
        self.control = directory / f"{number}.sock"
        own = [f"--control={self.control}", f"--name={name(number)}"]
        own += [f"--tag={tag}" for tag in tags(number)]
        super().__init__(executable, directory, number, own + flags)

    def command(self, subcommand: str, *args: str) -> list[str]:
        """Return the command line of a client of this agent."""
        return [self.executable, subcommand, f"--agent={self.control}", *args]

    def get(self, route: str) -> str:
        connection = http.client.HTTPConnection("localhost")
        with socket.socket(socket.AF_UNIX) as connection.sock:
            connection.sock.connect(str(self.control))
            connection.request("GET", route)
            return connection.getresponse().read().decode()

    def metrics(self) -> dict[str, float]:
        """Return the agent's metrics, or none while it is starting."""
        try:
            lines = self.get("/metrics").splitlines()
        except (ConnectionRefusedError, FileNotFoundError):
            return {}
        samples = (line.rsplit(" ", 1) for line in lines if line and not line.startswith("#"))
        return {key: float(value) for key, value in samples}

    def set_tag(self, tag: str) -> None:
        subprocess.run(self.command("tags", tag), check=True, capture_output=True)

    def saw_restart(self, peer: Agent, since: float) -> float | None:
        """Return the time at which the agent first saw the peer's new process."""
        return first_event(self, peer, since, {"restarted"})

    def saw_tags(self, peer: Agent, since: float) -> float | None:
        """Return the time at which the agent first saw the peer's tags change."""
        # Tag changes are in the history, but not in the log.
        lines = self.get("/v1/events?follow=false&since=60").splitlines()
        events = (json.loads(line[5:]) for line in lines if line.startswith("data:"))
        times = (
            event["time"]
            for event in events
            if event.get("event") == "tags" and event["member"]["addr"].endswith(f":{peer.port}")
        )
        return next((time for time in times if time >= since), None)


class SerfAgent(Agent):
    """A serf agent whose membership events are logged in the format of a foca agent."""

    def __init__(
        self, executable: str, directory: pathlib.Path, number: int, flags: list[str]
    ) -> None:
        super().__init__(executable, directory, number, flags)
        self.number = number
        self.rpc = f"-rpc-addr=127.0.0.1:{self.port + SERF_RPC_PORT_OFFSET}"
        self.starts = 0

    def start(self) -> None:
        # Serf reports a quick restart only if a tag has changed.
        self.starts += 1
        command = [self.executable, "agent", f"-bind={self.bind_host}:{self.port}", self.rpc]
        command += [f"-advertise={self.host}:{self.port}"]
        command += [f"-node={name(self.number)}", f"-tag=start={self.starts}"]
        command += [f"-tag={tag}" for tag in tags(self.number)]
        peers = [seed for seed in self.seeds if not seed.endswith(f":{self.port}")]
        command += ["-retry-interval=1s", *(f"-retry-join={seed}" for seed in peers), *self.flags]
        self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE)
        threading.Thread(target=self.translate, args=[self.process.stdout], daemon=True).start()
        # The join of a peer that starts next would otherwise fail, and be retried a second later.
        if self.starts == 1:
            wait_until(lambda: self.log_offset() > 0)

    def translate(self, output: IO[bytes]) -> None:
        """Log events with the time of their arrival, because serf's times are whole seconds."""
        with output:
            for line in output:
                if event := SERF_EVENT.search(line.decode()):
                    now = datetime.datetime.now(datetime.timezone.utc).isoformat()
                    addr = f"127.0.0.1:{FIRST_PORT + int(event[2])}"
                    self.log.write(f"{now} INFO member {SERF_STATES[event[1]]} {addr}\n".encode())

    def set_tag(self, tag: str) -> None:
        command = [self.executable, "tags", self.rpc, f"-set={tag}"]
        subprocess.run(command, check=True, capture_output=True)

    def saw_restart(self, peer: Agent, since: float) -> float | None:
        return first_event(self, peer, since, {"up", "updated"})

    def saw_tags(self, peer: Agent, since: float) -> float | None:
        return first_event(self, peer, since, {"updated"})


def first_event(agent: Agent, peer: Agent, since: float, states: set[str]) -> float | None:
    """Return the first time from `since` on at which the agent logged the peer in such a state."""
    times = (
        event.time
        for event in agent.events(0)
        if event.port == peer.port and event.state in states and event.time >= since
    )
    return next(times, None)
