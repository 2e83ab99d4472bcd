"""Discovery through a shared directory."""

import fcntl
import os
import shutil
import signal
import stat
import time
from collections.abc import Callable
from pathlib import Path

import pytest
from conftest import Program, history, started
from foca_cluster import blocking

ANY = "127.0.0.1:0"

MEMBER = """
node = blocking.join("127.0.0.1:0", folder=sys.argv[1], profile="local")
child = os.fork()
if child:
    print(node.addr, child, flush=True)
time.sleep(30)
"""


def join(folder: Path) -> blocking.Node:
    return blocking.join(ANY, folder=folder, profile="local")


def test_members_find_each_other_through_a_folder(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    folder = tmp_path / "members"
    with join(folder) as one:
        assert stat.S_IMODE(folder.stat().st_mode) == 0o700
        # The first node is ready immediately and logs no warning.
        assert one.not_ready is None
        (folder / "notes").write_text("not an address")
        with join(folder) as two, join(folder) as three:
            assert len(one.wait_for_members(3, timeout=20)) == 3
            assert len(three.wait_for_members(3, timeout=20)) == 3
            names = {one.addr, two.addr, three.addr, "notes"}
            assert set(os.listdir(folder)) == names
    assert os.listdir(folder) == ["notes"]
    assert [record for record in caplog.records if "no answer" in record.message] == []


def test_stale_file_of_a_killed_member_is_removed(
    tmp_path: Path, python: Callable[..., Program]
) -> None:
    with join(tmp_path) as one:
        changes = started(one)
        program = python(MEMBER, str(tmp_path))
        assert program.stdout is not None
        addr, child = program.stdout.readline().split()
        history(changes, addr, "up")
        # Its forked child keeps running.
        program.kill()
        history(changes, addr, "down")
        assert addr in os.listdir(tmp_path)
        with join(tmp_path) as two:
            assert set(os.listdir(tmp_path)) == {one.addr, two.addr}
            assert len(two.wait_for_members(2, timeout=20)) == 2
        os.kill(int(child), signal.SIGKILL)


def test_world_writable_folder_is_rejected(tmp_path: Path) -> None:
    tmp_path.chmod(0o777)
    with pytest.raises(PermissionError, match="other users can write to"):
        join(tmp_path)
    tmp_path.chmod(0o755)
    join(tmp_path).leave()
    with pytest.raises(FileNotFoundError, match="missing"):
        join(tmp_path / "missing" / "members")


def wait_until(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + 20
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.02)


def remove(folder: Path) -> None:
    """Remove the directory in one step, so that no node restores a file halfway."""
    shutil.rmtree(folder.rename(folder.with_name("removed")))


def test_deleted_file_and_folder_are_restored(tmp_path: Path) -> None:
    folder = tmp_path / "members"
    with join(folder) as one:
        file = folder / one.addr
        file.unlink()
        wait_until(file.exists)
        remove(folder)
        wait_until(file.exists)
        assert stat.S_IMODE(folder.stat().st_mode) == 0o700
        with join(folder) as two:
            assert len(two.wait_for_members(2, timeout=20)) == 2
    assert os.listdir(folder) == []


def test_members_that_started_alone_find_each_other(tmp_path: Path) -> None:
    folder = tmp_path / "members"
    with join(folder) as one:
        remove(folder)
        with join(folder) as two:
            assert len(two.wait_for_members(2, timeout=20)) == 2
            assert len(one.wait_for_members(2, timeout=20)) == 2


def test_ownership_is_checked_again(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    with join(tmp_path) as one, blocking.join(ANY, profile="local") as other:
        tmp_path.chmod(0o777)
        wait_until(lambda: "other users can write to" in caplog.text)
        (tmp_path / one.addr).unlink()
        with (tmp_path / other.addr).open("w") as planted:
            fcntl.flock(planted, fcntl.LOCK_EX)
            time.sleep(1.5)
            assert os.listdir(tmp_path) == [other.addr]
            assert len(one.members) == 1
            assert caplog.text.count("other users can write to") == 1
            tmp_path.chmod(0o700)
            assert len(one.wait_for_members(2, timeout=20)) == 2
            assert (tmp_path / one.addr).exists()


LATE_FORK = """
node = blocking.join("127.0.0.1:0", folder=sys.argv[1], profile="local")
file = os.path.join(sys.argv[1], node.addr)
os.remove(file)
time.sleep(2)
if not os.fork():
    print(file, flush=True)
time.sleep(30)
"""


def test_forked_child_does_not_hold_a_restored_file(
    tmp_path: Path, python: Callable[..., Program]
) -> None:
    program = python(LATE_FORK, str(tmp_path))
    assert program.stdout is not None
    with Path(program.stdout.readline().strip()).open() as file:
        program.kill()
        program.wait()
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
