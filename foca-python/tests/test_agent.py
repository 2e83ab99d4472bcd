"""Python members in one cluster with agents."""

import secrets
import signal
import subprocess
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from conftest import Program, history, started
from foca_cluster import blocking


def test_agents_and_python_form_one_cluster(
    agent: str, run: Callable[..., Program], tmp_path: Path
) -> None:
    file = tmp_path / "members.txt"
    with blocking.join("127.0.0.1:0", cluster="shop", profile="local") as node:
        options = ["--cluster", "shop", "--profile", "local", "-a", node.addr, "-f", str(file)]
        program = run(agent, "run", "127.0.0.1:0", "--control=none", *options)
        members = node.wait_for_members(2, timeout=10)
        (other,) = (member for member in members if not member.is_me)
        changes = started(node)
        while node.addr not in file.read_text():
            time.sleep(0.01)
        assert file.read_text().split() == [member.addr for member in members]

        program.kill()
        assert history(changes, other.addr, "down")[-1] == "down"


def test_fast_profile_tolerates_a_pause_by_default(agent: str, run: Callable[..., Program]) -> None:
    with blocking.join("127.0.0.1:0", profile="fast") as node:
        program = run(
            agent, "run", "127.0.0.1:0", "--control=none", "--profile", "fast", "-a", node.addr
        )
        node.wait_for_members(2, timeout=10)
        program.send_signal(signal.SIGSTOP)
        stopped_at = time.monotonic()
        while len(node.members) == 2:
            time.sleep(0.01)
        # A lower bound, which a busy machine cannot break.
        assert time.monotonic() - stopped_at > 3


def test_other_clusters_are_rejected(agent: str, run: Callable[..., Program]) -> None:
    with blocking.join("127.0.0.1:0", cluster="shop", profile="local") as node:
        run(agent, "run", "127.0.0.1:0", "--control=none", "--cluster", "bank", "-a", node.addr)
        while node.stats()["datagrams_rejected_foreign_cluster"] == 0:
            time.sleep(0.01)
        assert len(node.members) == 1


def test_only_members_with_the_secret_join(
    agent: str, run: Callable[..., Program], tmp_path: Path
) -> None:
    secret = secrets.token_hex(32)
    file = tmp_path / "secret"
    file.write_text(secret)
    with blocking.join("127.0.0.1:0", secret=secret, profile="local") as node:
        outsider = blocking.join("127.0.0.1:0", seeds=[node.addr], profile="local")
        options = ["--profile", "local", "-a", node.addr, "--secret-file", str(file)]
        run(agent, "run", "127.0.0.1:0", "--control=none", *options)
        assert len(node.wait_for_members(2, timeout=10)) == 2
        while node.stats()["datagrams_rejected_unsealed"] == 0:
            time.sleep(0.01)
        assert len(outsider.members) == 1
        outsider.leave()


def test_agent_checks_the_keys_of_a_python_member(
    agent: str, run: Callable[..., Program], tmp_path: Path
) -> None:
    old, new = secrets.token_hex(32), secrets.token_hex(32)
    file = tmp_path / "secret"
    file.write_text(new)
    # The path of a socket must be short.
    with tempfile.TemporaryDirectory() as directory:
        socket = f"{directory}/agent.sock"
        for secret, code in [(f"{new}\n{old}", 1), (new, 0)]:
            with blocking.join("127.0.0.1:0", secret=secret, name="app") as node:
                node.serve(lambda query: "a response to anything")
                options = ["--control", socket, "-a", node.addr, "--secret-file", str(file)]
                program = run(agent, "run", "127.0.0.1:0", *options)
                subprocess.run([agent, "wait", "app", "--agent", socket], check=True)
                keys = [agent, "keys", "--expect", str(file), "--agent", socket]
                done = subprocess.run(keys, capture_output=True, text=True, check=False)
                assert (done.returncode, "2 of 2 members" in done.stdout) == (code, True), done
                program.kill()
                program.wait()
