"""Web workers that form a cluster and elect one process to run a job.

    uvicorn workers:app --workers 4

Request http://127.0.0.1:8000/members, kill a worker, and request it again.
"""

import asyncio
import os

import foca_cluster
from fastapi import FastAPI, Request
from foca_cluster import Member, Node


def join() -> Node:
    """Join the other workers on this host."""
    tags = {"role": "worker"}
    return foca_cluster.join("127.0.0.1:0", folder="workers.members", cluster="workers", tags=tags)


def job(token: int) -> None:
    """Do the leader's work. A real job passes the token to its store, which rejects older ones."""
    print(f"process {os.getpid()} runs the job with token {token}", flush=True)


async def work(node: Node) -> None:
    """Run the job every second, if this worker leads."""
    election = node.election(role="worker")
    while True:
        token = (await election.elected()).token
        # A job that blocks the event loop would hold up all requests. If it raises, `lifespan`
        # lets another worker lead, and restarts this task.
        await asyncio.to_thread(job, token)
        await asyncio.sleep(1)


app = FastAPI(lifespan=foca_cluster.lifespan(join, work))


@app.get("/members")
def members(request: Request) -> dict[str, int | tuple[Member, ...]]:
    """Return the members, and the ID of the responding process."""
    node: Node = request.state.node
    return {"process": os.getpid(), "members": node.members}
