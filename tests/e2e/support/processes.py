"""Child processes that log to the working directory."""

import os
import re
import signal
import subprocess
from contextlib import suppress
from pathlib import Path

from support.waiting import wait


class Process(subprocess.Popen[bytes]):
    """A process that leads its own group."""

    def __init__(self, command: tuple[str | Path, ...], log: Path) -> None:
        self.log = log
        with log.open("wb") as file:
            super().__init__(
                command, stdin=subprocess.DEVNULL, stdout=file, stderr=file, start_new_session=True
            )

    def output(self) -> str:
        return self.log.read_text(errors="replace")

    def wait_for(self, pattern: str) -> re.Match[str]:
        return wait(f"{self.args[0]} logs /{pattern}/", lambda: re.search(pattern, self.output()))


class Processes:
    """The processes of one test."""

    def __init__(self) -> None:
        self.started: list[Process] = []

    def start(self, *command: str | Path) -> Process:
        self.started.append(Process(command, Path(f"{len(self.started)}.log").resolve()))
        return self.started[-1]

    def kill_all(self) -> None:
        """Kills their children too, such as the browser's and HAProxy's."""
        for process in self.started:
            # macOS raises `PermissionError` for a group that has already exited.
            with suppress(ProcessLookupError, PermissionError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()
