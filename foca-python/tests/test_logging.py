"""The package's logger beside the application's logging setup."""

import sys
from collections.abc import Callable

import pytest
from conftest import Program

# The prelude of `conftest` is left out, because it creates the logger.
PROGRAM = """
import io, logging.config, sys
from foca_cluster import UnansweredError, blocking

def dict_config(**more):
    handlers = {"out": {"class": "logging.StreamHandler", "stream": sys.stdout}}
    root = {"handlers": ["out"]}
    logging.config.dictConfig({"version": 1, "handlers": handlers, "root": root, **more})

def file_config():
    logging.config.fileConfig(io.StringIO('''
        [loggers]
        keys = root
        [handlers]
        keys = out
        [formatters]
        keys =
        [logger_root]
        handlers = out
        [handler_out]
        class = StreamHandler
        args = (sys.stdout,)
    '''))

def fail_a_query():
    with blocking.join("127.0.0.1:0") as node:
        node.serve(lambda query: 1 / 0)
        try:
            node.query(node.addr, "load", timeout=60)
        except UnansweredError:
            pass
"""

# It ends once the threads of the job and of the native log have each logged a line.
JOB_AND_WARNING = """
import queue
lines = queue.SimpleQueue()
handler = logging.Handler()
handler.emit = lambda record: lines.put(record.getMessage())
logging.getLogger().addHandler(handler)

with blocking.join("127.0.0.1:0", profile="local", name="web1") as node:
    node.set_tag("name", "web2")
    node.set_tag("role", "worker")
    node.election(quorum=1, role="worker").every(1, lambda tick: 1 / 0, timeout=1)
    text = ""
    while "failed for tick" not in text or "web1" not in text:
        text += lines.get(timeout=20)
"""


def test_failed_job_and_warning_are_logged_after_dict_config(run: Callable[..., Program]) -> None:
    program = run(sys.executable, "-c", PROGRAM + "dict_config()" + JOB_AND_WARNING)
    assert program.wait(timeout=60) == 0


@pytest.mark.parametrize(
    ("setup", "count"),
    [
        ("dict_config()", 1),
        ("file_config()", 1),
        # The application's own settings rule.
        ("dict_config(loggers={'foca_cluster': {'level': 'CRITICAL'}})", 0),
        ("dict_config(loggers={'foca_cluster': {'handlers': ['out']}})", 2),
        ("dict_config(); logging.getLogger('foca_cluster').disabled = True", 0),
        # The README's limit, and its remedy.
        ("fail_a_query(); dict_config()", 0),
        ("fail_a_query(); dict_config(disable_existing_loggers=False)", 1),
    ],
)
def test_setup_decides_what_is_logged(run: Callable[..., Program], setup: str, count: int) -> None:
    program = run(sys.executable, "-c", f"{PROGRAM}{setup}; fail_a_query()")
    out, _ = program.communicate(timeout=60)
    assert (program.returncode, out.count("query 'load' from")) == (0, count)


# It replaces the node's UDP socket with a file, on which receiving always fails.
FAILED_SOCKET = """
import contextlib, socket, threading

logging.basicConfig(stream=sys.stdout, format="%(levelname)s %(message)s")
node = join()
node.serve(lambda query: b"")
if HAS_JOB:
    node.set_tag("role", "worker")
    node.election(quorum=1, role="worker").every(1, lambda tick: None, timeout=1)

port = int(node.addr.rpartition(":")[2])
file = os.open(os.devnull, os.O_RDONLY)
for number in map(int, os.listdir("/dev/fd")):
    with contextlib.suppress(OSError), socket.socket(fileno=os.dup(number)) as copy:
        if copy.type == socket.SOCK_DGRAM and copy.getsockname()[1] == port:
            os.dup2(file, number)
with contextlib.suppress(foca_cluster.EndedError):
    node.set_tag("wakes", "the driver")

# The threads of the log, the job and the handler all end with the node.
for thread in threading.enumerate():
    if thread is not threading.current_thread():
        thread.join(30)
try:
    node.members
except foca_cluster.EndedError as error:
    print(error, file=sys.stderr)
"""


@pytest.mark.parametrize("has_job", [False, True])
def test_failed_socket_is_logged_once(python: Callable[..., Program], *, has_job: bool) -> None:
    program = python(f"HAS_JOB = {has_job}\n{FAILED_SOCKET}")
    log, raised = program.communicate(timeout=120)
    [line] = [line for line in log.splitlines() if "socket failed" in line]
    assert line.startswith("ERROR the node has stopped: the socket failed: ")
    assert raised.startswith("the socket failed: ")
