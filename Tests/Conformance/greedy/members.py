"""members.py: three members with memory limits, and the supervisor that notices their deaths.

Belongs here: limits, peak memory, restarts. Never here: who leads (leadership.py), cgroup files (cgroups.py).
"""

from __future__ import annotations

import shutil
import subprocess
import tempfile
from contextlib import ExitStack, suppress
from pathlib import Path

from cluster import Cluster
from greedy.report import Report
from launch import cgroups
from server import REPOSITORY, Server

MIB = 1 << 20
# Each leadership transfer extends leases by the election timeout, so with a longer one they would never expire.
BUSY_HOST_FLAGS = ("--election-timeout=2000",)


def disk_directory(chosen: Path | None) -> Path:
    """A directory for the data. Files in tmpfs would count against the members' memory limits."""
    for path in [chosen] if chosen else [Path(tempfile.gettempdir()), Path("/var/tmp"), REPOSITORY / ".build"]:
        kind = subprocess.run(["stat", "--file-system", "--format=%T", path], capture_output=True, text=True)
        if kind.returncode == 0 and kind.stdout.strip() not in ("tmpfs", "ramfs"):
            return path
    raise SystemExit("the data must be on a disk, not in tmpfs: name an existing directory with --directory")


class MemoryGuard:
    """Measures one member. Without a cgroup it also kills the member above its limit, as the kernel would."""

    def __init__(self, member: Server, limit: int, cgroup: cgroups.Cgroup | None) -> None:
        self.member, self.limit, self.cgroup = member, limit, cgroup
        self.name = f"{member.name} ({limit // MIB} MiB)"
        self.peak = 0
        self.kills = 0
        if cgroup:
            member.launcher = cgroup.launcher()
        else:
            member.flags.append(f"--martlet-memory-limit={limit}")

    def sample(self) -> bool:
        """Updates the peak, and returns whether a process was killed for its memory since the last sample."""
        used = self.cgroup.anonymous_bytes() if self.cgroup else self._rss_anon()
        self.peak = max(self.peak, used)
        before = self.kills
        if self.cgroup:
            self.kills = self.cgroup.oom_kills()
        elif used > self.limit:
            self.member.kill()
            self.kills += 1
        return self.kills > before

    def _rss_anon(self) -> int:
        with suppress(OSError):
            for line in Path(f"/proc/{self.member.pid}/status").read_text().splitlines():
                if line.startswith("RssAnon:"):
                    return int(line.split()[1]) << 10
        return 0


class LimitedCluster(Cluster):
    """Members with the default flags and API v2. Use `launch` and `supervise` only on the main thread."""

    def __init__(self, executable: Path, limits_mib: list[int], use_cgroups: bool, is_steady: bool,
                 cleanup: ExitStack) -> None:
        limits = [limit * MIB for limit in limits_mib]
        groups: list[cgroups.Cgroup | None] = [None] * len(limits)
        try:
            if not use_cgroups:
                raise OSError("--no-cgroups")
            groups = list(cgroups.create(limits, cleanup))
            print(f"memory limits: cgroup v{2 if groups[0].is_v2 else 1}")
        except OSError as error:
            print(f"memory limits: NO CGROUPS ({error}); using --martlet-memory-limit and a watchdog on RssAnon")
        flags = ("--enable-v2", *(BUSY_HOST_FLAGS if is_steady else ()))
        super().__init__(len(limits), flags=flags, start=False, fast_failover=True)
        cleanup.callback(self.close)
        self.guards = [MemoryGuard(*parts) for parts in zip(self.members, limits, groups, strict=True)]
        for member in self.members:
            member.executable = executable

    def launch(self) -> None:
        for member in self.members:
            member.start(wait=False)
        self.wait_agreed(self.members)

    def supervise(self, report: Report, restart: bool) -> bool:
        """Samples memory and reports deaths. Returns whether the run can continue."""
        for guard in self.guards:
            process = guard.member.process
            has_exited = process.poll() is not None
            is_killed = guard.sample()
            if is_killed:
                # The kernel counts a kill before its victim has exited.
                with suppress(subprocess.TimeoutExpired):
                    process.wait(1)
                has_exited = process.poll() is not None
            if has_exited and is_killed:
                report.finding("killed", f"{guard.name} ran out of memory")
            elif has_exited:
                report.finding("exited", f"{guard.name} with status {process.returncode}: {guard.member.log_tail(3)}")
            elif is_killed:
                # Kubernetes with cgroup v2 kills the whole container then.
                report.finding("worker killed", f"a child process of {guard.name} ran out of memory")
            if has_exited:
                if not restart:
                    return False
                guard.member.start(wait=False)
        return True

    def copy_logs(self, directory: Path) -> None:
        for member in self.members:
            if member.log_path.exists():
                shutil.copy(member.log_path, directory / f"{member.name}.log")

    def _tell(self) -> None:
        """Logs would bury the report; --keep saves them."""
