"""interrupted.py: disk errors during a migration, a snapshot installation or a backup, and a power failure afterward.

Belongs here: that such work fails openly, and succeeds once the disk is repaired. Never here: errors under ordinary
load (errors.py).

The work first runs without a fault, to count its flushes. Each fault then begins after a random number of them.
"""

from __future__ import annotations

import itertools
import signal
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path

from archives import CONTINUOUS
from cluster import Member
from migration import martlet
from power.checks import ClusterCheck, OutputCheck, verify_backup, verify_member
from power.disk import Fault, Request, Survival
from power.extents import extents_of
from power.host import Host
from power.rig import SECONDS, Crash, Rig
from power.scenarios.errors import (
    MARKED,
    REACTION_SECONDS,
    STATES_PER_CASE,
    repair,
    start_with_fault,
    wait_for_reaction,
)
from power.scenarios.members import leave_behind, run_etcd_first
from power.tally import Outcome

WRITE_FAULTS = [Fault(requests, is_lasting) for is_lasting in (False, True)
                for requests in (Request.WRITE, Request.FLUSH, Request.WRITE | Request.FLUSH)]
READ_FAULTS = [Fault(Request.READ, is_lasting) for is_lasting in (False, True)]


def at_random_flush(rig: Rig, fault: Fault, flushes: int) -> Fault:
    return replace(fault, after_flushes=rig.random.randrange(max(flushes, 1)))


def start_under_faults(rig: Rig, victim: Member, faults: list[Fault], inputs: Callable[[], list[Path]] = list) -> None:
    """The work is what `victim` does between its start and its first response. Read errors hit the files `inputs`."""
    disk, flushes = rig.host_of[victim], 0
    others = [member for member in rig.cluster.members if member is not victim]
    for _ in rig.branches():
        if others:
            rig.start(*others)
        if not flushes:
            rig.start(victim)
            flushes = disk.flush_count()
            assert not others or "installed a snapshot" in victim.log(), "the member caught up without a snapshot"
            continue
        fault = rig.job.next_case(faults)
        with rig.case(str(fault)):
            if fault.requests is Request.READ:
                disk.inject(replace(fault, extents=extents_of(disk, [rig.random.choice(inputs())])))
            else:
                disk.inject(at_random_flush(rig, fault, flushes))
            interrupt_start(rig, victim, str(fault))


def interrupt_start(rig: Rig, victim: Member, name: str) -> None:
    disk = rig.host_of[victim]
    start_with_fault(rig, victim)
    if not disk.hits():
        victim.check_alive()
        return rig.job.report(name, Outcome.MISSED)
    with rig.phase(name, ClusterCheck()):
        repair(rig, victim)
        verify_member(rig, victim, rig.now)
        rig.write_small(3, through=victim)
    rig.explore(STATES_PER_CASE)


def migration(rig: Rig) -> None:
    [member] = run_etcd_first(rig, 1)

    def inputs() -> list[Path]:
        return [member.data_dir / "member/snap/db", *member.data_dir.glob("member/wal/*.wal")]
    start_under_faults(rig, member, WRITE_FAULTS + READ_FAULTS, inputs)


def snapshot(rig: Rig) -> None:
    start_under_faults(rig, leave_behind(rig), WRITE_FAULTS)


# -- backups, on a disk of their own --------------------------------------------------------------

@dataclass
class ScheduledCheck:
    """A scheduled backup that was logged is there, and those that have their final names are complete."""

    folder: Path
    revision: int
    has_succeeded: bool

    def __call__(self, rig: Rig, crash: Crash) -> None:
        backups = sorted(self.folder.glob("martlet-*.db"))
        if self.has_succeeded:
            assert backups, "a backup that was logged is missing"
            verify_backup(rig, backups.pop(), self.revision)
        for older in backups:
            martlet("snapshot", "status", older)


class Backups:
    """Each kind of backup starts the member, calls `inject`, makes one attempt, and returns the check for it."""

    KINDS = ("snapshot_save", "continuous", "scheduled")

    def __init__(self, rig: Rig, member: Member, disk: Host) -> None:
        self.rig, self.member, self.disk, self.folder = rig, member, disk, disk.root / "backups"

    def start(self, *flags: str) -> None:
        self.member.flags = [*self.rig.cluster.flags, *flags]
        self.rig.start()

    def change(self) -> int:
        self.rig.write_small(3)
        return self.rig.write(MARKED, 1, 300)

    def command(self, *arguments: object) -> bool:
        return martlet(*arguments, f"--endpoints={self.member.url}", status=None).returncode == 0

    def snapshot_save(self, inject: Callable[[], None]) -> OutputCheck:
        self.start()
        revision, path = self.change(), self.disk.root / f"saved-{self.rig.now}.db"
        inject()
        return OutputCheck(path, revision, self.command("snapshot", "save", path))

    def continuous(self, inject: Callable[[], None]) -> OutputCheck:
        self.start(f"--martlet-backup-dir={self.folder}", *CONTINUOUS)
        martlet("backup", "check", f"--endpoints={self.member.url}", f"--wait={SECONDS}s")
        inject()
        revision = self.change()
        wait = REACTION_SECONDS if self.disk.has_fault else SECONDS
        return OutputCheck(self.folder, revision, self.command("backup", "now", f"--wait={wait}s"), is_archive=True)

    def scheduled(self, inject: Callable[[], None]) -> ScheduledCheck:
        self.start()
        revision = self.change()
        self.rig.stop(self.member)
        self.folder.mkdir(exist_ok=True)
        inject()
        self.start(f"--martlet-backup-dir={self.folder}", "--martlet-backup-interval=1s")

        def is_made() -> bool:
            return "made a backup" in self.member.log()
        wait_for_reaction(self.disk, is_made)
        return ScheduledCheck(self.folder, revision, is_made())


@dataclass
class BackupCase:
    kind: str
    fault: Fault

    def __str__(self) -> str:
        return f"{self.kind.replace('_', ' ')}, {self.fault}"


def backup(rig: Rig) -> None:
    [member] = rig.create_cluster(1)
    disk = rig.create_host("backups")
    rig.start()
    rig.write_small(30)
    rig.write_large(3)
    rig.stop(member)
    cases = list(itertools.starmap(BackupCase, itertools.product(Backups.KINDS, WRITE_FAULTS)))
    flushes: dict[str, int] = {}
    branches = rig.branches()
    for kind, _ in zip(Backups.KINDS, branches, strict=False):
        before: list[int] = []
        getattr(Backups(rig, member, disk), kind)(lambda before=before: before.append(disk.flush_count()))
        flushes[kind] = disk.flush_count() - before[0]
    for _ in branches:
        case = rig.job.next_case(cases)
        with rig.case(str(case)):
            interrupt_backup(rig, member, disk, case, flushes[case.kind])


def interrupt_backup(rig: Rig, member: Member, disk: Host, case: BackupCase, flushes: int) -> None:
    attempt = getattr(Backups(rig, member, disk), case.kind)
    check = attempt(lambda: disk.inject(at_random_flush(rig, case.fault, flushes)))
    if not disk.hits():
        return rig.job.report(str(case), Outcome.MISSED)
    rig.add_phase(f"{case}: before the repair", rig.now, check)
    rig.write_small(3)  # The backup's disk does not stop the member.
    disk.repair()
    member.end(signal.SIGKILL, SECONDS)
    if not disk.is_writable():
        disk.power_off()
        disk.boot(rig.now, Survival.NONE)
    check = attempt(lambda: None)
    assert check.has_succeeded, member.failure("the backup fails although its disk works again")
    rig.add_phase(f"{case}: after the repair", rig.now, check)
    rig.explore(STATES_PER_CASE)
