"""processes.py: the processes of a demonstration: each with a log, and none of them outlives it.

Belongs here: starting, watching, ending. Never here: which processes there are (plane.py).
Standard library only.
"""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import TypeVar

Seen = TypeVar("Seen")

STOP_SECONDS = 10.0
LOOK_SECONDS = 0.1


class NotSeen(Exception):
    """A step that did not happen, and why."""


class Process:
    """One process and what it writes."""

    def __init__(self, name: str, command: list[str], log: Path, environment: dict[str, str]) -> None:
        self.name, self.log = name, log
        self.meant_to_end = False
        # A session of its own: Ctrl-C comes to the script alone. Should that be killed, the kernel ends the process.
        tie = ["setpriv", "--pdeathsig", "KILL", "--"] if shutil.which("setpriv") else []
        with open(log, "ab") as output:
            self._process = subprocess.Popen(tie + command, stdin=subprocess.DEVNULL, stdout=output, stderr=output,
                                             env=environment, cwd=log.parent, start_new_session=True)

    @property
    def status(self) -> int | None:
        return self._process.poll()

    def says(self, text: str) -> bool:
        return text in self.log.read_text(errors="replace")

    def kill(self) -> None:
        self.meant_to_end = True
        self._process.kill()
        self._process.wait()

    def pause(self, paused: bool) -> None:
        """Whether it does nothing, as on a machine that hangs."""
        self._process.send_signal(signal.SIGSTOP if paused else signal.SIGCONT)

    def stop(self) -> None:
        """As a service manager does it."""
        self.meant_to_end = True
        self._process.terminate()
        try:
            self._process.wait(STOP_SECONDS)
        except subprocess.TimeoutExpired:
            self.kill()


class Processes:
    """All that run for the demonstration."""

    def __init__(self, logs: Path, path: list[Path]) -> None:
        self._logs = logs
        self._all: list[Process] = []
        inherited = {name: value for name, value in os.environ.items()
                     if not name.startswith("ETCD") and name != "KUBECONFIG"}
        self.environment = {**inherited, "PATH": os.pathsep.join([*map(str, path), os.environ["PATH"]])}

    def start(self, name: str, command: list[str]) -> Process:
        process = Process(name, command, self._logs / f"{name}.log", self.environment)
        self._all.append(process)
        return process

    def wait(self, what: str, seconds: float, look: Callable[[], Seen]) -> Seen:
        """What `look` returns once that is true; all processes have to live until then."""
        end = time.monotonic() + seconds
        while not (seen := look()):
            for process in self._all:
                if process.status is not None and not process.meant_to_end:
                    last = process.log.read_text(errors="replace").splitlines()[-8:]
                    raise NotSeen(f"{process.name} exited with status {process.status}:\n" + "\n".join(last))
            if time.monotonic() > end:
                raise NotSeen(f"timed out after {seconds:g} s waiting until {what}")
            time.sleep(LOOK_SECONDS)
        return seen

    def end(self) -> None:
        """Ends them at once: nothing of theirs is kept."""
        for process in self._all:
            process.kill()
