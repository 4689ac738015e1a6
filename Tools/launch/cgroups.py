"""cgroups.py: memory cgroups below the one that this process is in, in version 1 or 2.

Belongs here: creating, reading and removing them. Never here: the processes in them (processes.py).
Source of truth: the kernel's descriptions of cgroup v2 and of the memory controller of v1.
"""

from __future__ import annotations

import os
import time
from contextlib import ExitStack
from pathlib import Path

# The server reads its limit below this path, so other mount points are of no use.
ROOT = Path("/sys/fs/cgroup")


class Cgroup:
    """One cgroup with a memory limit and no swap."""

    def __init__(self, path: Path, is_v2: bool) -> None:
        self.path, self.is_v2 = path, is_v2

    def set_limit(self, size: int) -> None:
        (self.path / ("memory.max" if self.is_v2 else "memory.limit_in_bytes")).write_text(str(size))
        swap = {"swap.max": 0} if self.is_v2 else {"memsw.limit_in_bytes": size, "swappiness": 0}
        for name, value in swap.items():
            if (file := self.path / f"memory.{name}").exists():  # Absent without swap accounting.
                file.write_text(str(value))

    def launcher(self) -> list[str]:
        """A command that enters the cgroup and executes the command after it."""
        return ["sh", "-c", 'echo $$ >"$0" && exec "$@"', str(self.path / "cgroup.procs")]

    def anonymous_bytes(self) -> int:
        return self._counter("memory.stat", "anon" if self.is_v2 else "rss")

    def oom_kills(self) -> int:
        return self._counter("memory.events" if self.is_v2 else "memory.oom_control", "oom_kill")

    def _counter(self, file: str, name: str) -> int:
        return int(dict(line.split() for line in (self.path / file).read_text().splitlines()).get(name, 0))


def create(limits: list[int], cleanup: ExitStack) -> list[Cgroup]:
    """One cgroup for each limit in bytes, which `cleanup` removes. Raises OSError if that is not possible here."""
    parent, is_v2 = _own_cgroup()
    with ExitStack() as undo:
        if is_v2 and "memory" not in (parent / "cgroup.subtree_control").read_text().split():
            _enable_memory_controller(parent, undo)
        groups = [Cgroup(_make_child(parent, f"n{number}", undo), is_v2) for number in range(len(limits))]
        for group, limit in zip(groups, limits, strict=True):
            group.set_limit(limit)
        cleanup.push(undo.pop_all())
    return groups


def _own_cgroup() -> tuple[Path, bool]:
    """Its directory, and whether it has version 2."""
    lines = [line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines()]
    for _, controllers, path in lines:
        if "memory" in controllers.split(","):
            return ROOT / "memory" / path.lstrip("/"), False
    for _, controllers, path in lines:
        if not controllers:
            return ROOT / path.lstrip("/"), True
    raise OSError("there is no memory controller")


def _enable_memory_controller(parent: Path, undo: ExitStack) -> None:
    """Version 2 allows this only in a cgroup without processes, so this process moves into a child first.

    It fails if other processes share the cgroup. `systemd-run --scope -p Delegate=yes` provides one without any.
    """
    (_make_child(parent, "generator", undo) / "cgroup.procs").write_text(str(os.getpid()))
    undo.callback((parent / "cgroup.procs").write_text, str(os.getpid()))
    (parent / "cgroup.subtree_control").write_text("+memory")
    undo.callback((parent / "cgroup.subtree_control").write_text, "-memory")


def _make_child(parent: Path, name: str, undo: ExitStack) -> Path:
    path = parent / f"martlet-{os.getpid()}-{name}"
    path.mkdir()
    undo.callback(_remove, path)
    return path


def _remove(path: Path) -> None:
    # A member's SQL workers exit shortly after it.
    deadline = time.monotonic() + 10
    while (path / "cgroup.procs").read_text() and time.monotonic() < deadline:
        time.sleep(0.05)
    path.rmdir()
