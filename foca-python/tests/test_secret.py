"""Changing the secret of a running member."""

import asyncio
import os
import re
import secrets
import signal
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import foca_cluster
import pytest
from conftest import Program
from foca_cluster import blocking

ANY = "127.0.0.1:0"
OLD, NEW, WRONG = "1a" * 32, "2b" * 32, "3c" * 32

README = Path(__file__).parents[1] / "README.md"
SECURITY = Path(__file__).parents[2] / "docs/SECURITY.md"


def assert_admits(node: blocking.Node, secret: str | None) -> None:
    with blocking.join(ANY, seeds=[node.addr], secret=secret) as peer:
        peer.wait_for_members(2, timeout=20)


def assert_rejects(node: blocking.Node, secret: str | None) -> None:
    counter = "datagrams_rejected_unknown_key" if secret else "datagrams_rejected_unsealed"
    before = node.stats()[counter]
    with blocking.join(ANY, seeds=[node.addr], secret=secret) as peer:
        while node.stats()[counter] == before:
            assert len(peer.members) == 1
            time.sleep(0.01)


def test_new_secret_replaces_the_old_one() -> None:
    with blocking.join(ANY, secret=OLD) as node:
        assert_rejects(node, NEW)
        node.set_secret(f"\ufeff# production\r\n\r\n  {NEW.upper()}\r\n")
        assert_admits(node, NEW)
        assert_rejects(node, OLD)


def test_asyncio_members_respond_throughout_a_rotation() -> None:
    async def main() -> None:
        async with (
            foca_cluster.join(ANY, secret=OLD) as one,
            foca_cluster.join(ANY, seeds=[one.addr], secret=OLD) as other,
        ):
            other.serve(lambda query: query.payload)
            await one.wait_for_members(2, timeout=20)
            for secret in (f"{OLD}\n{NEW}", f"{NEW}\n{OLD}", NEW):
                for node in (one, other):
                    node.set_secret(secret)
                    assert await one.query(other.addr, "echo", "hi", timeout=20) == b"hi"

            async with foca_cluster.join(ANY, seeds=[one.addr], secret=NEW) as late:
                await late.wait_for_members(3, timeout=20)

    asyncio.run(main())


@pytest.mark.parametrize(
    "secret",
    [
        pytest.param("", id="empty"),
        pytest.param("letmein", id="passphrase"),
        pytest.param(NEW[1:], id="damaged"),
        pytest.param(f"FOCA_SECRET={NEW}", id="extra text"),
        pytest.param(f"{NEW}\nletmein", id="second line"),
        pytest.param(f"{NEW}\n{NEW}", id="twice"),
        pytest.param("\n".join([NEW, *(f"{n:064x}" for n in range(8))]), id="nine keys"),
    ],
)
def test_invalid_secret_raises_the_error_of_join_and_changes_nothing(secret: str) -> None:
    with pytest.raises(ValueError, match=r"^secret: ") as expected:
        blocking.join(ANY, secret=secret)
    with blocking.join(ANY, secret=OLD) as node:
        with pytest.raises(ValueError) as error:
            node.set_secret(secret)
        assert str(error.value) == str(expected.value)
        assert NEW[8:24] not in str(error.value)
        assert_admits(node, OLD)
        assert_rejects(node, NEW)


@pytest.mark.parametrize(
    ("form", "encoding"),
    [("bytes", "utf-8"), ("Path", "utf-8"), ("Path", "utf-16-le"), ("PathLike", "utf-16-be")],
)
def test_secret_can_be_a_file_or_its_bytes(tmp_path: Path, encoding: str, form: str) -> None:
    file = tmp_path / "secret.txt"
    file.write_bytes(f"\ufeff# Z\u00fcrich\r\n{NEW}\r\n".encode(encoding))
    (entry,) = os.scandir(tmp_path)
    secret = {"bytes": file.read_bytes(), "Path": file, "PathLike": entry}[form]
    with blocking.join(ANY, secret=secret) as node:
        assert_admits(node, NEW)
    with blocking.join(ANY, secret=OLD) as node:
        node.set_secret(secret)
        assert_admits(node, NEW)


def refusal(secret: Any, kind: type[Exception]) -> str:
    """Return the error of both `join` and `set_secret`, which must keep the node's key."""
    with pytest.raises(kind) as expected:
        blocking.join(ANY, secret=secret)
    with blocking.join(ANY, secret=OLD) as node:
        with pytest.raises(kind) as error:
            node.set_secret(secret)
        assert_admits(node, OLD)
    assert str(error.value) == str(expected.value)
    assert NEW[8:24] not in repr(error.value)
    assert error.value.__context__ is None
    return str(error.value)


def test_string_is_never_a_path(tmp_path: Path) -> None:
    file = tmp_path / "secret.txt"
    file.write_text(NEW)
    advice = refusal(str(file), ValueError)
    assert "names a file, pass it as a `pathlib.Path`" in advice
    assert refusal(bytes(file), ValueError) == advice
    # The error does not depend on whether the file exists.
    assert refusal("letmein", ValueError) == advice


def test_path_is_not_advised_for_a_file_or_its_text(tmp_path: Path) -> None:
    file = tmp_path / "secret.txt"
    file.write_text("letmein")
    for secret in (file, f"{NEW}\nletmein", NEW[1:]):
        error = refusal(secret, ValueError)
        assert "is not a key" in error
        assert "Path" not in error


def test_unreadable_file_is_named_unless_it_resembles_a_key(tmp_path: Path) -> None:
    assert "absent.txt" in refusal(tmp_path / "absent.txt", FileNotFoundError)
    assert "may be a key" in refusal(tmp_path / NEW, FileNotFoundError)
    (tmp_path / "long.txt").write_text(NEW + "\n" * 65_536)
    assert "more than 64 KiB" in refusal(tmp_path / "long.txt", OSError)


def test_bytes_are_utf_8_and_not_a_raw_key() -> None:
    assert "as its Path" in refusal(NEW.encode("utf-16"), ValueError)
    assert "key.hex()" in refusal(bytes(range(200, 232)), ValueError)
    assert "is not a key" in refusal(bytes.fromhex(NEW), ValueError)


def test_other_types_are_refused() -> None:
    assert refusal([NEW], TypeError).endswith("or its Path, not list")


def test_none_does_not_turn_encryption_off() -> None:
    with blocking.join(ANY, secret=OLD) as node:
        with pytest.raises(TypeError):
            node.set_secret(None)
        assert_rejects(node, None)


@pytest.mark.parametrize("plaintext", [None, "send"])
def test_member_without_a_secret_starts_to_encrypt(plaintext: str | None) -> None:
    with blocking.join(ANY, plaintext=plaintext) as node:
        assert_admits(node, None)
        node.set_secret(NEW)
        assert_admits(node, NEW)
        assert_rejects(node, None)


def test_member_with_a_secret_keeps_its_plaintext_setting() -> None:
    with blocking.join(ANY, secret=OLD, plaintext="send") as node:
        node.set_secret(NEW)
        assert_admits(node, None)


def test_stopped_member_only_checks_the_secret() -> None:
    node = blocking.join(ANY, secret=OLD)
    node.leave()
    node.set_secret(NEW)
    with pytest.raises(ValueError, match="line 1 is not a key"):
        node.set_secret("letmein")


IN_CHILD = f"""
node = join()
if os.fork() == 0:
    try:
        node.set_secret("{NEW}")
    except foca_cluster.EndedError as error:
        print(error, flush=True)
    os._exit(0)
os.wait()
"""


def test_forked_child_cannot_change_the_secret(python: Callable[..., Program]) -> None:
    out, errors = python(IN_CHILD).communicate(timeout=30)
    assert "call join again after a fork" in out, errors


APPLICATION = """
from pathlib import Path

async def main():
    os.chdir(sys.argv[1])
    secret = Path("secret.txt").read_text()
    async with foca_cluster.join("127.0.0.1:0", seeds=sys.argv[2:], secret=secret) as node:
        exec({code!r}, {{**globals(), "node": node}})
        print("started", flush=True)
        await asyncio.Event().wait()

asyncio.run(main())
"""


@pytest.fixture
def socket() -> Iterator[str]:
    """Return a path for a control socket, which must be short."""
    with tempfile.TemporaryDirectory() as directory:
        yield f"{directory}/agent.sock"


def test_agent_and_applications_rotate_as_documented(
    agent: str,
    run: Callable[..., Program],
    python: Callable[..., Program],
    socket: str,
    tmp_path: Path,
) -> None:
    files = {"old.txt": secrets.token_hex(32), "new.txt": secrets.token_hex(32)}
    steps = re.findall(r"\| `roll (.*?)` \|", SECURITY.read_text())
    assert len(steps) == 3
    blocks = (block.split("```")[0] for block in README.read_text().split("```python\n")[1:])
    (code,) = (block for block in blocks if "set_secret" in block)
    file = tmp_path / "secret.txt"
    file.write_text(files["old.txt"])

    def command(*words: str) -> subprocess.CompletedProcess[str]:
        arguments = [agent, *words, "--agent", socket]
        return subprocess.run(arguments, capture_output=True, text=True, check=False)

    def check() -> subprocess.CompletedProcess[str]:
        return command("keys", "--expect", str(file))

    with blocking.join(ANY, secret=file.read_text(), name="script") as node:
        run(agent, "run", ANY, "--control", socket, "-a", node.addr, "--secret-file", str(file))
        application = python(APPLICATION.format(code=code), str(tmp_path), node.addr)
        assert application.stdout is not None
        assert application.stdout.readline() == "started\n"
        assert command("wait", "3", "--timeout", "30s").returncode == 0
        before = {member.addr for member in node.wait_for_members(3, timeout=20)}

        for step in steps:
            previous = file.read_text()
            secret = "\n".join(files[name] for name in step.split())
            file.write_text(secret)
            application.send_signal(signal.SIGHUP)
            assert command("reload").returncode == 0

            # The member still responds with either secret, so only its keys can fail the check.
            for wrong in (previous, f"{secret}\n{WRONG}"):
                node.set_secret(wrong)
                done = check()
                assert (done.returncode, "3 of 3 members" in done.stdout) == (1, True), done

            node.set_secret(secret)
            # The application handles its signal in its own time.
            deadline = time.monotonic() + 20
            while (done := check()).returncode != 0:
                assert time.monotonic() < deadline, done

        assert {member.addr for member in node.members} == before
        assert_rejects(node, files["old.txt"])
