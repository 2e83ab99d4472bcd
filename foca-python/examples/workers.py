"""Web workers that know each other, and run a job in one process only.

    uvicorn workers:app --workers 4

Ask http://127.0.0.1:8000/members, kill a worker, and ask again.
"""

import asyncio
import os

import foca_cluster
from fastapi import FastAPI, Request
from foca_cluster import Member, Node


def join() -> Node:
    """Join the other workers of this host."""
    meta = {"role": "worker"}
    return foca_cluster.join("127.0.0.1:0", folder="workers.members", cluster="workers", meta=meta)


async def work(node: Node) -> None:
    """Run the job every second, if this worker leads."""
    election = node.election(role="worker")
    while True:
        # A store would reject a token that is lower than the greatest one it saw.
        token = (await election.elected()).token
        print(f"process {os.getpid()} runs the job with token {token}", flush=True)
        await asyncio.sleep(1)


app = FastAPI(lifespan=foca_cluster.lifespan(join, work))


@app.get("/members")
def members(request: Request) -> dict[str, int | tuple[Member, ...]]:
    """Return the members, and which process answers."""
    node: Node = request.state.node
    return {"process": os.getpid(), "members": node.members}
