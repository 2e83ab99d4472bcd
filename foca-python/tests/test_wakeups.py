"""The file descriptors through which waiting tasks, threads and greenlets are woken."""

import asyncio
import gc
import os
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from threading import Barrier, Thread

import foca_cluster
import pytest
from conftest import Program
from foca_cluster import UnansweredError, blocking

ANY = "127.0.0.1:0"

# The responder subscribes first, and so keeps queries waiting until `respond` runs.
LIMITED = """
import resource
resource.setrlimit(resource.RLIMIT_NOFILE, (1024, 1024))

async def respond(queries):
    async for query in queries:
        query.respond(query.payload)

async def main():
    async with (
        foca_cluster.join("127.0.0.1:0") as responder,
        foca_cluster.join("127.0.0.1:0", seeds=[responder.addr]) as node,
    ):
        await asyncio.gather(*(member.wait_for_members(2, 20) for member in (node, responder)))
        await load(node, responder.addr, responder.queries())

asyncio.run(main())
"""

BURST = """
async def load(node, peer, queries):
    # The loop opens its descriptors at the first wait, and joining may have needed none.
    await anext(node.watch())
    before = len(os.listdir("/dev/fd"))
    payloads = [b"%d" % number for number in range(10_000)]
    calls = [asyncio.create_task(node.query(peer, "echo", payload, 120)) for payload in payloads]
    await asyncio.sleep(0)
    print(sum(not call.done() for call in calls), len(os.listdir("/dev/fd")) - before)
    responder = asyncio.create_task(respond(queries))
    print(await asyncio.gather(*calls) == payloads)
"""

# More queries than may be pending, so each must end although its exception is kept.
CANCELLED = """
async def load(node, peer, queries):
    errors = []

    async def query():
        try:
            await node.query(peer, "echo", timeout=120)
        except asyncio.CancelledError as error:
            errors.append(error)

    for _ in range(20):
        calls = [asyncio.create_task(query()) for _ in range(1_000)]
        await asyncio.sleep(0)
        for call in calls:
            call.cancel()
        await asyncio.gather(*calls)
    responder = asyncio.create_task(respond(queries))
    print(len(errors), await node.query(peer, "echo", "last", 60))
"""

# Both processes wait at once, so with a shared descriptor each would take the other's wakeups.
FORK = """
import threading

def respond(queries):
    for query in queries:
        query.respond()

def load():
    with join() as node:
        threading.Thread(target=respond, args=(node.queries(),)).start()
        for _ in range(1_000):
            node.query(node.addr, "echo")

load()
child = os.fork()
load()
if child == 0:
    os._exit(0)
print(os.waitpid(child, 0)[1])
"""

# The daemon's files get the numbers of all descriptors that it has closed.
DAEMON = """
import gc, threading

with join() as node:
    node.ready()
while threading.active_count() > 1:
    time.sleep(0.01)
if not is_node_kept:
    del node
    gc.collect()
if child := os.fork():
    sys.exit(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
os.closerange(3, 1024)
files = [os.open(os.devnull, os.O_RDONLY) for _ in range(30)]
with join() as node:
    node.ready()
    gc.collect()
    print(all(os.path.samestat(os.fstat(file), os.stat(os.devnull)) for file in files))
"""

# Threads are not patched, so the greenlets share everything that is thread-local.
GREENLETS = """
from gevent import monkey
monkey.patch_select()
import gevent

def respond(queries):
    for query in queries:
        query.respond(query.payload)

def load(payload):
    return all(node.query(node.addr, "echo", payload) == payload for _ in range(50))

with join() as node:
    gevent.spawn(respond, node.queries())
    callers = [gevent.spawn(load, b"%d" % number) for number in range(20)]
    print(all(caller.get() for caller in callers))
"""


def open_files() -> int:
    gc.collect()
    return len(os.listdir("/dev/fd"))


def test_ten_thousand_queries_share_a_descriptor(python: Callable[..., Program]) -> None:
    out, errors = python(BURST + LIMITED).communicate(timeout=150)
    assert out == "10000 0\nTrue\n", errors[-2_000:]


def test_cancelled_queries_hold_nothing(python: Callable[..., Program]) -> None:
    out, errors = python(CANCELLED + LIMITED).communicate(timeout=150)
    assert out == "20000 b'last'\n", errors[-2_000:]


def test_forked_process_has_its_own_descriptors(python: Callable[..., Program]) -> None:
    assert python(FORK).communicate(timeout=60) == ("0\n", "")


@pytest.mark.parametrize("is_node_kept", [False, True])
def test_daemon_keeps_its_files(python: Callable[..., Program], *, is_node_kept: bool) -> None:
    assert python(f"{is_node_kept = }" + DAEMON).communicate(timeout=60) == ("True\n", "")


def test_greenlets_do_not_take_each_others_wakeups(python: Callable[..., Program]) -> None:
    assert python(GREENLETS).communicate(timeout=60) == ("True\n", "")


def test_closed_loop_holds_no_descriptor_despite_a_kept_error() -> None:
    node = foca_cluster.join(ANY, profile="local")
    before = open_files()
    errors = []
    for _ in range(20):
        with pytest.raises(UnansweredError) as error:
            asyncio.run(node.query(node.addr, "load"))
        errors.append(error)
    assert open_files() <= before
    asyncio.run(node.leave())


def test_iterator_moves_to_another_loop() -> None:
    async def receive() -> str:
        asyncio.get_running_loop().call_later(0.01, node.send_event, "deploy")
        return (await asyncio.wait_for(anext(events), 10)).name

    node = foca_cluster.join(ANY, profile="local")
    events = node.events()
    with pytest.raises(asyncio.TimeoutError):
        asyncio.run(asyncio.wait_for(anext(events), 0.01))
    assert asyncio.run(receive()) == "deploy"
    asyncio.run(node.leave())


def test_idle_threads_hold_no_descriptors() -> None:
    threads = 30
    barrier = Barrier(threads)

    def query(_: int) -> bytes:
        barrier.wait(20)
        return node.query(node.addr, "load", timeout=30)

    def respond_once_all_wait() -> None:
        for query in [next(queries) for _ in range(threads)]:
            query.respond()

    with blocking.join(ANY, profile="local") as node, ThreadPoolExecutor(threads) as pool:
        queries = node.queries()
        before = open_files()
        responder = Thread(target=respond_once_all_wait)
        responder.start()
        assert list(pool.map(query, range(threads))) == [b""] * threads
        responder.join()
        assert open_files() <= before + 8


SIGNAL_IN_THREAD = """
import threading
signal.signal(signal.SIGTERM, lambda *_: sys.exit(7))
with join() as node:
    threading.Timer(0.5, lambda: signal.pthread_kill(threading.get_ident(), signal.SIGTERM)).start()
    for event in node.events():
        pass
"""


def test_wait_notices_a_signal_that_another_thread_took(python: Callable[..., Program]) -> None:
    assert python(SIGNAL_IN_THREAD).wait(timeout=30) == 7
