"""Web workers that form a cluster and elect one process to run a job.

    uvicorn workers:app --workers 4

Request http://127.0.0.1:8000/members, kill a worker, and request it again.
"""

import os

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


app = FastAPI(lifespan=foca_cluster.lifespan(join, work))


@app.get("/members")
def members(request: Request) -> dict[str, int | tuple[Member, ...]]:
    """Return the members, and the ID of the responding process."""
    node: Node = request.state.node
    return {"process": os.getpid(), "members": node.members}
