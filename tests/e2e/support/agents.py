"""Agents on the default ports, which need the `network` fixture."""

import subprocess

from support.environment import AGENT
from support.processes import Process, Processes

# A tag with unusual characters, which must pass through labels and handlers.
HOSTILE_TAG = "cpu%"
HOSTILE_VALUE = "<img src=x onerror=alert(1)>\u2028!"


def start_agent(processes: Processes, ip: str, *options: str) -> Process:
    return processes.start(AGENT, "run", f"{ip}:7946", f"--control={ip}.sock", *options)


def start_host(processes: Processes, host: int, name: str, *options: str) -> Process:
    """Starts a member of the cluster `operate` that serves HTTP on `127.0.0.HOST`."""
    ip = f"127.0.0.{host}"
    tags = [f"name={name}", f"zone=z{host % 2}", f"{HOSTILE_TAG}={host}{HOSTILE_VALUE}"]
    common = ["--cluster=operate", f"--http={ip}:7947", *(f"--tag={tag}" for tag in tags)]
    return start_agent(processes, ip, *common, *options)


def control(ip: str, *arguments: str) -> None:
    """Runs a client command on the agent at this address."""
    subprocess.run([AGENT, *arguments, f"--agent={ip}.sock"], check=True)
