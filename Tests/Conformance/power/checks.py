"""checks.py: what must hold of a cluster, or of a backup, after a power failure.

Belongs here: checks that several scenarios share. Never here: the comparison of keys (ledger.py).
"""

from __future__ import annotations

import tempfile
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from archives import windows
from client import Client
from cluster import Cluster, Member, wait_until
from migration import martlet, restore_flags
from power.rig import SECONDS, Crash, Rig

EXPORT_SHARE = 0.15


@dataclass
class Promise:
    """An acknowledged change that is not a key."""

    moment: int
    text: str
    is_kept: Callable[[Member], bool]


@dataclass
class ClusterCheck:
    """The members start with their usual flags, have all acknowledged writes, accept one more, and agree."""

    majority_first: bool = True  # a random majority has to pass before the others start
    members: list[Member] | None = None  # default: all
    removed: Member | None = None  # is started, but may exit
    promises: list[Promise] = field(default_factory=list)

    def __call__(self, rig: Rig, crash: Crash) -> None:
        members = [member for member in self.members or rig.cluster.members if member is not self.removed]
        rig.random.shuffle(members)
        if self.removed:
            self.removed.start(wait=False)
        count = len(members) // 2 + 1 if self.majority_first else len(members)
        for group in filter(None, (members[:count], members[count:])):
            rig.start(*group)
            for member in group:
                self.verify(rig, crash, member)
        check_write_and_hashes(rig, members)
        if rig.random.random() < EXPORT_SHARE:
            rig.stop(members[0])
            with tempfile.TemporaryDirectory() as folder:
                martlet("export", members[0].data_dir, f"--output={folder}/export.db")

    def verify(self, rig: Rig, crash: Crash, member: Member) -> None:
        verify_member(rig, member, crash.moment)
        for promise in self.promises:
            assert promise.moment > crash.moment or promise.is_kept(member), f"{member.name} forgot: {promise.text}"


def verify_member(rig: Rig, member: Member, moment: int) -> None:
    rig.ledger.verify(member.name, rig.listing(member), rig.ledger.revisions.newest(moment))


def check_write_and_hashes(rig: Rig, members: list[Member]) -> None:
    revision = rig.request(members[0], lambda client: client.put(b"/after")).header.revision
    if len(members) > 1:
        # A compaction from before the failure may still be on its way to some members.
        wait_until(lambda: len({rig.request(member, lambda client: client.hash_kv(revision)).hash
                                for member in members}) == 1, f"equal hashes at revision {revision}", SECONDS)


def verify_backup(rig: Rig, source: Path, at_least: int) -> None:
    """A file or archive restores to exactly the state of some revision, which is not below `at_least`."""
    cluster = Cluster(1, start=False)
    try:
        [member] = cluster.members
        origin = f"--from={source}" if source.is_dir() else source
        martlet("snapshot", "restore", origin, "--bump-revision=0", *restore_flags(member))
        member.start(wait=False)
        rig.request(member, Client.revision)
        rig.ledger.verify(f"the restore of {source.name}", rig.listing(member), at_least, is_exact=True)
    finally:
        cluster.close()


@dataclass
class OutputCheck:
    """A file or archive that a command writes.

    Once the command has succeeded, it has every write from before. Until then it may be missing, but a file that has
    its final name is complete, and an archive that has a restorable range restores to a state that once existed.
    """

    path: Path
    revision: int
    has_succeeded: bool = True  # at the end of the phase
    is_archive: bool = False

    def __call__(self, rig: Rig, crash: Crash) -> None:
        if crash.is_after_phase and self.has_succeeded:
            assert self.path.exists(), f"{self.path} is missing after exit status 0"
            verify_backup(rig, self.path, self.revision)
        elif not self.is_archive:
            if self.path.exists():
                verify_backup(rig, self.path, self.revision)
        elif windows(self.path):
            verify_backup(rig, self.path, 0)
