"""The database recipes of docs/RECIPES.md against a real PostgreSQL, which must be in PATH.

``.ci/run postgres`` runs this. Its name keeps it out of the gate, for which it is too slow.
"""

import asyncio
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from typing import Any

import asyncpg
import pytest
from conftest import Program
from test_recipes import code_with, function_of_the_page, join, until

KEYS = [f"feed-{number}" for number in range(12)]

# After SIGUSR1, it stops itself in the next call of `fetch` or `save` for the first key.
REPLICA = f"""
import asyncio, os, signal, sys
import asyncpg, foca_cluster

{code_with("def run_feeds")}

host, count, pause_in, *seeds = sys.argv[1:]
must_pause, paused_task = asyncio.Event(), None

def pause_if_due(function, key):
    global paused_task
    if must_pause.is_set() and (function, key) == (pause_in, {KEYS[0]!r}):
        must_pause.clear()
        paused_task = asyncio.current_task()
        os.kill(os.getpid(), signal.SIGSTOP)

async def fetch(key, position):
    pause_if_due("fetch", key)
    return [position], position + 1

async def save(db, key, items):
    pause_if_due("save", key)
    sql = "INSERT INTO items (key, item, pid) VALUES ($1, $2, $3)"
    await db.execute(sql, key, *items, os.getpid())

class Connection(asyncpg.Connection):
    # Prints what becomes of the first write after the pause.
    async def execute(self, sql, *values, **options):
        global paused_task
        result = "disconnected"
        try:
            return (result := await super().execute(sql, *values, **options))
        finally:
            if asyncio.current_task() is paused_task and sql.startswith(("UPDATE", "INSERT")):
                paused_task = None
                print(result, flush=True)

class Workers:
    # The worst old holder never stops, and so does not race with its cancellation.
    def __init__(self, election):
        self.election, self.tasks = election, []

    def shards(self, name, _, work):
        async def endless(number):
            self.tasks.append(task := asyncio.create_task(work(number)))
            await asyncio.shield(task)

        return self.election.shards(name, int(count), endless if pause_in else work)

async def main():
    asyncio.get_running_loop().add_signal_handler(signal.SIGUSR1, must_pause.set)
    options = dict(host=host, user="test", database="postgres", connection_class=Connection)
    pool = await asyncpg.create_pool(**options)
    node = foca_cluster.join("127.0.0.1:0", seeds=seeds, profile="local", tags={{"role": "worker"}})
    run_feeds(Workers(node.election(quorum="majority", role="worker")), pool, {KEYS}, fetch, save)
    await node.ready()
    print(node.addr, flush=True)
    await asyncio.Event().wait()

asyncio.run(main())
"""


class Server:
    """A PostgreSQL that listens only on a socket in its own directory."""

    def __init__(self, directory: str) -> None:
        """Create its files. PostgreSQL refuses to run as root."""
        self.options = {"host": directory, "user": "test", "database": "postgres"}
        self._directory = directory
        self._user = "nobody" if os.geteuid() == 0 else None
        if self._user:
            shutil.chown(directory, self._user)
        assert self._spawn("initdb", "--no-sync", "--auth=trust", "--username=test").wait() == 0

    def _spawn(self, *command: str) -> subprocess.Popen[bytes]:
        return subprocess.Popen([*command, "-D", "data"], cwd=self._directory, user=self._user)

    def start(self) -> None:
        """Start it, and wait until it accepts queries."""
        self._process = self._spawn("postgres", "-F", "-h", "", "-k", self._directory)
        wait_until(lambda: subprocess.call(["pg_isready", "-qh", self._directory]) == 0)

    def stop(self) -> None:
        """Stop it, without waiting for its clients."""
        self._process.send_signal(signal.SIGINT)
        self._process.wait(timeout=60)

    def query(self, sql: str, *values: object) -> list[Any]:
        """Return the rows of one statement."""

        async def fetch() -> list[Any]:
            db = await asyncpg.connect(**self.options)
            try:
                return await db.fetch(sql, *values)
            finally:
                await db.close()

        return asyncio.run(fetch())


def wait_until(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.2)


@pytest.fixture
def server() -> Iterator[Server]:
    # Another user cannot enter pytest's directories, whose paths can also be too long for a socket.
    with tempfile.TemporaryDirectory() as directory:
        server = Server(directory)
        try:
            server.start()
            yield server
        finally:
            server.stop()


@pytest.mark.parametrize(
    ("pause_in", "new_count", "late_write"),
    [("fetch", 32, "UPDATE 0"), ("fetch", 11, "UPDATE 0"), ("save", 32, "disconnected")],
)
def test_write_of_a_paused_holder_is_rejected_and_items_stay_in_order(
    server: Server, run: Callable[..., Program], pause_in: str, new_count: int, late_write: str
) -> None:
    server.query(code_with("CREATE TABLE feeds", "sql"))
    server.query("INSERT INTO feeds (key) SELECT unnest($1::text[])", KEYS)
    server.query("CREATE TABLE items (id serial, key text, item bigint, pid int)")

    def start(count: int, pause_in: str, *seeds: str) -> Program:
        host = server.options["host"]
        return run(sys.executable, "-c", REPLICA, host, str(count), pause_in, *seeds)

    def next_line(replica: Program) -> str:
        assert replica.stdout is not None
        return replica.stdout.readline().strip()

    def wait_for_each_key(*replicas: Program) -> None:
        """Wait until these have saved another item of each key."""
        ((last,),) = server.query("SELECT coalesce(max(id), 0) FROM items")
        sql = "SELECT DISTINCT key FROM items WHERE id > $1 AND pid = ANY($2)"
        wait_until(lambda: len(server.query(sql, last, [it.pid for it in replicas])) == len(KEYS))

    old = start(32, pause_in)
    seed = next_line(old)
    wait_for_each_key(old)
    new = start(new_count, "", seed)
    assert next_line(new)

    old.send_signal(signal.SIGUSR1)
    assert os.WIFSTOPPED(os.waitpid(old.pid, os.WUNTRACED)[1])
    wait_for_each_key(new)
    old.send_signal(signal.SIGCONT)
    assert next_line(old) == late_write
    wait_for_each_key(old, new)

    in_order = "ARRAY(SELECT item FROM items WHERE key = feeds.key ORDER BY id)"
    rows = server.query(f"SELECT position, {in_order} FROM feeds")
    assert len(rows) == len(KEYS)
    for position, items in rows:
        assert items == list(range(position))


def test_weight_follows_the_database(server: Server) -> None:
    shed = function_of_the_page("shed_without_database")

    async def main() -> None:
        def has_weight(weight: str) -> Callable[[], bool]:
            return lambda: any(it.tags.get("weight") == weight for it in node.members)

        pool = await asyncpg.create_pool(**server.options, min_size=1, max_size=1)
        async with join("worker") as node:
            task = asyncio.create_task(shed(node, pool))
            await until(has_weight("1"))
            await asyncio.to_thread(server.stop)
            await until(has_weight("0"))
            await asyncio.to_thread(server.start)
            await until(has_weight("1"))
            task.cancel()
        await pool.close()

    asyncio.run(main())
