"""Web workers that form a cluster and elect one process to run a job.

    uvicorn workers:app --workers 4

Request http://127.0.0.1:8000/members, kill a worker, and request it again. Prometheus finds each
worker's metrics through http://127.0.0.1:8000/targets.
"""

import asyncio
import os
from contextlib import closing

import foca_cluster
from fastapi import FastAPI, Request
from foca_cluster import Member, Node


def join() -> Node:
    """Join the other workers on this host."""
    tags = {"role": "worker"}
    return foca_cluster.join("127.0.0.1:0", folder="workers.members", cluster="workers", tags=tags)


def job(tick: int) -> None:
    """Do the leader's work. A real job stores the tick under a unique key, to rule out a repeat."""
    print(f"process {os.getpid()} runs the job for tick {tick}", flush=True)


async def work(node: Node) -> None:
    """Run the job every second, on the worker that leads."""
    node.election(role="worker", quorum=3).every(1, job, timeout=12)  # Over half of the workers.


async def serve_metrics(node: Node) -> None:
    """Serve this worker's metrics on a port of its own, because any worker may respond on 8000."""

    async def respond(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer):
            while (await reader.readline()).strip():
                pass
            writer.write(b"HTTP/1.0 200 OK\r\nContent-Type: text/plain; version=0.0.4\r\n\r\n")
            writer.write(node.prometheus().encode())

    with closing(await asyncio.start_server(respond, "127.0.0.1", 0)) as server:
        node.set_tag("metrics", "{}:{}".format(*server.sockets[0].getsockname()))
        await asyncio.Event().wait()  # Until the shutdown.


app = FastAPI(lifespan=foca_cluster.lifespan(join, work, serve_metrics))


@app.get("/members")
def members(request: Request) -> dict[str, int | tuple[Member, ...]]:
    """Return the members, and the ID of the responding process."""
    node: Node = request.state.node
    return {"process": os.getpid(), "members": node.members}


@app.get("/targets")
def targets(request: Request) -> list[dict[str, list[str]]]:
    """Return the addresses of all workers' metrics, for ``http_sd_configs`` in Prometheus."""
    node: Node = request.state.node
    addrs = [member.tags["metrics"] for member in node.members if "metrics" in member.tags]
    return [{"targets": addrs}]
