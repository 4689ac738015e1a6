"""processes.py: starts processes that write to a log and end with their parent, and waits for conditions.

Belongs here: starting, waiting and ending. Never here: command lines (flags.py).
"""

from __future__ import annotations

import os
import re
import shutil
import signal
import subprocess
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import TypeVar

T = TypeVar("T")


class Failure(AssertionError):
    """A process has exited, a command has failed, or a condition was not met in time."""


def clean_environment() -> dict[str, str]:
    """This process's variables, without those that would configure a member or etcdctl."""
    return {name: value for name, value in os.environ.items() if not name.startswith("ETCD")}


class Process:
    """A command that appends its output to `log`, and can be started again after it has ended.

    has_session: it gets a session of its own, so Ctrl-C reaches only its parent. The scheduler may group by session.
    is_tied: the kernel kills it when the thread that started it ends.
    """

    child: subprocess.Popen[bytes]

    def __init__(self, command: Sequence[object], log: Path, *, environment: Mapping[str, str] | None = None,
                 cwd: Path | None = None, has_session: bool = True, is_tied: bool = True) -> None:
        self.command, self.log = [str(word) for word in command], log
        self.environment, self.cwd = environment, cwd
        self.has_session, self.is_tied = has_session, is_tied
        self._should_run = False

    @property
    def name(self) -> str:
        return self.log.stem

    @property
    def status(self) -> int | None:
        return self.child.poll()

    def start(self, pipes_output: bool = False) -> Process:
        """With `pipes_output`, the caller reads `child.stdout`, and only standard error goes to the log."""
        # setpriv executes the command, so the process ID is the command's.
        tie = ["setpriv", "--pdeathsig", "KILL", "--"] if self.is_tied and shutil.which("setpriv") else []
        with open(self.log, "ab") as log:
            self.child = subprocess.Popen(
                tie + self.command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE if pipes_output else log,
                stderr=log, env=self.environment, cwd=self.cwd, start_new_session=self.has_session)
        self._should_run = True
        return self

    def says(self, text: str) -> bool:
        return text in self.log.read_text(errors="replace")

    def cpu(self) -> float:
        """The CPU time of all its threads, in seconds."""
        return time.clock_gettime((~self.child.pid << 3) | 2)  # the clock ID that clock_getcpuclockid returns

    def fields(self, file: str) -> dict[str, int]:
        """The numbers in one of its files in /proc, such as `io` or `status`."""
        text = Path(f"/proc/{self.child.pid}/{file}").read_text()
        return {name: int(value) for name, value in re.findall(r"(?m)^(\w+):[ \t]+(\d+)", text)}

    def check(self) -> None:
        """Fails if it has ended without `stop` or `kill`."""
        if self._should_run and self.status is not None:
            lines = self.log.read_text(errors="replace").splitlines()
            # Further lines may follow the reason while a member stops.
            reason = [line for line in lines if '"level":"fatal"' in line][-1:] or lines[-8:]
            raise Failure("\n".join([f"{self.name} exited with status {self.status}; from {self.log}:", *reason]))

    def pause(self, is_paused: bool) -> None:
        self.child.send_signal(signal.SIGSTOP if is_paused else signal.SIGCONT)

    def stop(self, seconds: float = 10) -> None:
        """Sends SIGTERM, and SIGKILL after `seconds`, as a service manager does."""
        self.child.terminate()
        with suppress(subprocess.TimeoutExpired):
            self.child.wait(seconds)
        self.kill()

    def kill(self) -> None:
        """Does nothing if it does not run."""
        if self._should_run:
            self._should_run = False
            self.child.kill()
            self.child.wait()


def wait_until(condition: Callable[[], T | None], what: str, seconds: float = 60, *, interval: float = 0.05,
               alive: Collection[Process] = (), ignoring: tuple[type[Exception], ...] = ()) -> T:
    """The first true result of `condition`. Fails after `seconds`, or as soon as a process of `alive` exits."""
    deadline = time.monotonic() + seconds
    while True:
        with suppress(*ignoring):
            if result := condition():
                return result
        for process in alive:
            process.check()
        if time.monotonic() > deadline:
            raise Failure(f"not within {seconds:g} s: {what}")
        time.sleep(interval)


class Processes:
    """Processes that share an environment and a directory for logs, and end together."""

    def __init__(self, logs: Path, path: list[Path]) -> None:
        self._logs = logs
        self._all: list[Process] = []
        self.environment = clean_environment() | {"PATH": os.pathsep.join([*map(str, path), os.environ["PATH"]])}

    def start(self, name: str, command: list[str]) -> Process:
        process = Process(command, self._logs / f"{name}.log", environment=self.environment, cwd=self._logs)
        self._all.append(process.start())
        return process

    def wait(self, what: str, seconds: float, condition: Callable[[], T | None]) -> T:
        return wait_until(condition, what, seconds, interval=0.1, alive=self._all)

    def end(self) -> None:
        for process in self._all:
            process.kill()
