"""host.py: the storage of one machine: a file system on a loop device on a recording disk, through all its boots.

Belongs here: mkfs, mounts, and which disk the machine had at a moment. Never here: processes (rig.py).
"""

from __future__ import annotations

import os
import subprocess
from dataclasses import dataclass
from pathlib import Path

from power.disk import Fault, Survival
from power.disk_server import Disks, DiskServer


@dataclass(frozen=True)
class FileSystem:
    name: str
    package: str
    mkfs_flags: str
    mount_options: str
    tolerates_torn_blocks: bool = True
    overwrites_in_place: bool = True


FILE_SYSTEMS = {system.name: system for system in (
    FileSystem("ext4", "e2fsprogs", "-F -b 4096 -e remount-ro -E lazy_itable_init=0,lazy_journal_init=0", "loop"),
    FileSystem("xfs", "xfsprogs", "-f", "loop,nouuid"),
    # btrfs does not mount with a torn superblock.
    FileSystem("btrfs", "btrfs-progs", "-f", "loop,nodiscard", tolerates_torn_blocks=False, overwrites_in_place=False),
)}


def run(*words: object) -> str:
    done = subprocess.run(list(map(str, words)), stdin=subprocess.DEVNULL, capture_output=True, text=True)
    assert done.returncode == 0, f"{' '.join(done.args)}: exit status {done.returncode}\n{done.stderr}"
    return done.stdout


@dataclass
class Boot:
    disk: int  # also the moment of the boot
    power_failure: int | None = None


class Host:
    """Starts with an empty file system mounted at `root`."""

    def __init__(self, disks: Disks, file_system: FileSystem, root: Path) -> None:
        self.disks, self.file_system, self.root = disks, file_system, root
        self.has_fault = False
        root.mkdir(exist_ok=True)
        self.boots = [Boot(disks.call(DiskServer.create))]
        run(f"mkfs.{file_system.name}", "-q", *file_system.mkfs_flags.split(), self.image)
        self.boots[0].power_failure = disks.now
        self.boot(disks.now, Survival.ALL)

    @property
    def disk(self) -> int:
        return self.boots[-1].disk

    @property
    def image(self) -> Path:
        return self.disks.path(self.disk)

    def boot(self, moment: int, survival: Survival, seed: int = 0) -> None:
        """Mounts what a power failure at that moment would have left."""
        source = next(boot for boot in reversed(self.boots) if boot.disk <= moment)
        disk = self.disks.call(DiskServer.rebuild, source.disk, min(moment, source.power_failure), survival, seed)
        self.boots.append(Boot(disk))
        run("mount", "-t", self.file_system.name, "-o", self.file_system.mount_options, self.image, self.root)

    def power_off(self) -> None:
        """The host's processes must have ended. What the unmount writes is after the failure, and is never used."""
        if self.boots[-1].power_failure is None:
            self.boots[-1].power_failure = self.disks.now
            self.repair()
            subprocess.run(["umount", self.root], capture_output=True)  # Its mount may have failed.
            assert not self.root.is_mount(), f"{self.root} is still in use"

    def forget(self, moment: int) -> None:
        """Frees the disks of all boots after that moment."""
        while self.boots and self.disk > moment:
            self.disks.call(DiskServer.delete, self.boots.pop().disk)

    def inject(self, fault: Fault) -> None:
        self.has_fault = True
        self.disks.call(DiskServer.inject, self.disk, fault)

    def stall(self) -> None:
        self.disks.call(DiskServer.stall, self.disk)

    def repair(self) -> None:
        self.has_fault = False
        self.disks.call(DiskServer.repair, self.disk)

    def hits(self) -> int:
        return self.disks.call(DiskServer.hits, self.disk)

    def flush_count(self) -> int:
        return self.disks.call(DiskServer.flush_count, self.disk)

    def is_writable(self) -> bool:
        """False once the file system has shut down or become read-only after an error."""
        try:
            with open(self.root / "probe", "wb", buffering=0) as probe:
                probe.write(b"probe")
                os.fsync(probe)
        except OSError:
            return False
        return True
