"""An autoscaled service whose replicas share 32 shards, and elect one to run a periodic job.

    uvicorn service:app                                            # Alone, on a laptop.
    SEED=web.internal SECRET_FILE=secret.txt uvicorn service:app   # One of many replicas.

SEED is a DNS name that lists all replicas. Run one process in each, without ``--workers``, and
give it 20 s to stop.
"""

import asyncio
import logging
import os
import signal
import sys
from pathlib import Path

import foca_cluster
from fastapi import FastAPI, HTTPException, Request
from fastapi.responses import PlainTextResponse
from foca_cluster import Election, Node

SEED = os.environ.get("SEED")
SECRET_FILE = Path(name) if (name := os.environ.get("SECRET_FILE")) else None
GOSSIP_ADDR = os.environ.get("GOSSIP_ADDR", "0.0.0.0" if SEED else "127.0.0.1:0")
DRAIN_SECONDS = float(os.environ.get("DRAIN_SECONDS", "5"))  # Until the load balancer stops.
SHARDS = 32
PERIOD = 2

if bool(SEED) != bool(SECRET_FILE):  # A replica without its seed would do all the work again.
    sys.exit("set both SEED and SECRET_FILE, or neither to run alone")

logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
log = logging.getLogger("service")
running: dict[int, asyncio.Task[None]] = {}
draining = asyncio.Event()


async def process(shard: int) -> None:
    """Do one step of a shard's work. It is cancelled if the shard moves to another replica."""
    print(f"shard {shard}", flush=True)


async def report(tick: int) -> None:
    """Do the leader's work. A real job stores the tick under a unique key, to rule out a repeat."""
    print(f"report {tick}", flush=True)


def join() -> Node:
    """Join the other replicas."""
    seeds = [SEED] if SEED else []
    tags = {"role": "web"}
    return foca_cluster.join(GOSSIP_ADDR, seeds=seeds, cluster="web", secret=SECRET_FILE, tags=tags)


def election(node: Node) -> Election:
    """Return the election among the replicas that are not draining."""
    return node.election(quorum="majority", role="web", drain="")


async def run_jobs(node: Node) -> None:
    """Run the periodic job on the leader."""
    election(node).every(PERIOD, report, timeout=5)


async def run_shard(shard: int) -> None:
    """Work on a shard until it is cancelled."""
    while True:
        try:
            await process(shard)
        except Exception:
            log.exception("shard %d failed, and is retried", shard)
        await asyncio.sleep(PERIOD)


def assign(mine: set[int]) -> None:
    """Stop the tasks of the shards that have moved away, and start those of the new ones."""
    for shard in running.keys() - mine:
        running.pop(shard).cancel()
    for shard in mine - running.keys():
        running[shard] = asyncio.create_task(run_shard(shard))


async def run_shards(node: Node) -> None:
    """Run this replica's shards. It has none while it drains, or is cut off from the majority."""
    try:
        async for ring in election(node).rings():
            assign({n for n in range(SHARDS) if any(m.is_me for m in ring.owners(str(n), 1))})
    finally:
        assign(set())


async def follow_secret(node: Node) -> None:
    """Apply each change of the secret's file. If it is invalid, the node keeps its keys."""
    known = None
    while SECRET_FILE:
        if (content := SECRET_FILE.read_bytes()) != known:
            node.set_secret(SECRET_FILE)
            known = content
        await asyncio.sleep(1)


async def drain_on_sigterm(node: Node) -> None:
    """Hand over the work, and keep serving for a while. Uvicorn would close its port at once."""
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, draining.set)
    await draining.wait()
    node.set_tag("drain", "stop")
    await asyncio.sleep(DRAIN_SECONDS)
    signal.raise_signal(signal.SIGINT)  # Uvicorn finishes its requests, and then the node leaves.


tasks = run_jobs, run_shards, follow_secret, drain_on_sigterm
app = FastAPI(lifespan=foca_cluster.lifespan(join, *tasks))


@app.get("/shards")
async def shards() -> list[int]:
    """Return the shards that this replica works on."""
    return sorted(running)


@app.get("/readyz")
async def readyz(request: Request) -> str:
    """Tell the load balancer whether to send requests. With ``?strict``, that needs a peer."""
    node: Node = request.state.node
    if reason := "draining" if draining.is_set() else node.not_ready:
        raise HTTPException(503, reason)
    if "strict" in request.query_params and node.unreachable_seeds:
        raise HTTPException(503, "no seed has responded")
    return "ready"


@app.get("/metrics")
async def metrics(request: Request) -> PlainTextResponse:
    """Return the node's metrics, for Prometheus."""
    node: Node = request.state.node
    return PlainTextResponse(node.prometheus(), media_type="text/plain; version=0.0.4")
