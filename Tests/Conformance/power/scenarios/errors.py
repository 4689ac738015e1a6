"""errors.py: the disk of one serving member fails or corrupts a file, and is repaired before the power fails.

Belongs here: the faults, and the repair. Never here: errors during other work (interrupted.py).

The member is restarted without a reboot where the file system allows it. Its page cache then holds data that a failed
fsync never wrote, and only the later power failure shows whether the member relied on it.
"""

from __future__ import annotations

import os
import signal
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import grpc

from client import prefix_end
from cluster import Member, wait_until
from power import host
from power.checks import ClusterCheck, verify_member
from power.disk import BLOCK_BYTES, Fault, Request
from power.extents import extents_of
from power.ledger import PREFIX, SMALL
from power.rig import SECONDS, Rig
from power.tally import Outcome

STATES_PER_CASE = 2
REACTION_SECONDS = 5
FILES = {"WAL": "log/*.wal", "the bound": "log/prepare.tmp", "db": "db", "db.pages": "db.pages", "db.meta": "db.meta"}
# A checkpoint is due after a twentieth of this, so that a few large writes cause one.
MEMORY_LIMIT = f"--martlet-memory-limit={128 << 20}"
MARKED = PREFIX + b"marked"


@dataclass
class Case:
    name: str
    inject: Callable[[Rig, Member], bool]  # returns whether the member met the fault
    needs_restart: bool = True  # otherwise a member that still runs has to recover without one
    is_corruption: bool = False  # the member may refuse to serve
    needs_peers: bool = False
    needs_overwrites: bool = False

    def __str__(self) -> str:
        return self.name


def files(member: Member, kind: str) -> list[Path]:
    return sorted((member.data_dir / "member/martlet").glob(FILES[kind]))


def evict(paths: list[Path]) -> None:
    """Drops their clean pages from the page cache, as the kernel may at any time."""
    for path in paths:
        with open(path, "rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def write_until(rig: Rig, is_done: Callable[[], object], megabytes_max: int = 16) -> None:
    """Grows the database; the writes may fail."""
    for number in range(megabytes_max):
        if is_done() or not (running := rig.cluster.running):
            return
        rig.ledger.write(rig.cluster.client(rig.random.choice(running)), PREFIX + b"grown/%d" % number, 10, 100_000)


def write_past_fault(rig: Rig, victim: Member) -> None:
    """If the member has swallowed an error, it acknowledges these writes."""
    for number in range(5):
        if not victim.running or not rig.ledger.write(rig.cluster.client(victim), SMALL + b"past-%d" % number, 1, 300):
            return


def try_listing(rig: Rig, victim: Member) -> bool:
    """Whether the member lists all keys. An error is allowed, but a wrong value is not."""
    at_least = rig.ledger.revisions.newest(rig.now)
    try:
        listing = rig.cluster.client(victim).range(PREFIX, prefix_end(PREFIX))
    except grpc.RpcError:
        return False
    rig.ledger.verify(victim.name, listing, at_least)
    return True


def wait_for_reaction(disk: host.Host, has_ended: Callable[[], bool]) -> None:
    """Until the work has ended, or has been retrying for a while after an error."""
    wait_until(lambda: has_ended() or disk.hits(), "the work ends or meets the fault", SECONDS)
    deadline = time.monotonic() + REACTION_SECONDS
    wait_until(lambda: time.monotonic() > deadline or has_ended(), "the reaction to the fault", SECONDS)


def start_with_fault(rig: Rig, victim: Member) -> None:
    victim.start(wait=False)
    wait_for_reaction(rig.host_of[victim], lambda: not victim.running or try_listing(rig, victim))
    write_past_fault(rig, victim)


# -- faults ---------------------------------------------------------------------------------------

def fail_writes(requests: Request, is_lasting: bool, kind: str | None, rig: Rig, victim: Member) -> bool:
    disk, fault = rig.host_of[victim], Fault(requests, is_lasting)
    if kind:
        fault.extents = extents_of(disk, files(victim, kind))
    disk.inject(fault)
    write_until(rig, disk.hits)
    write_past_fault(rig, victim)
    return disk.hits() > 0


def evict_during_restart(rig: Rig, victim: Member) -> bool:
    """The pages of a failed write are clean, so they can vanish after the member has read them once."""
    if not fail_writes(Request.WRITE, False, "WAL", rig, victim):
        return False
    victim.environment = rig.job.preloading("evicting_reads")
    try:
        repair(rig, victim)
    finally:
        victim.environment = {}
    verify_member(rig, victim, rig.now)
    return True


def fail_reads(kind: str, is_lasting: bool, rig: Rig, victim: Member) -> None:
    disk = rig.host_of[victim]
    disk.inject(Fault(Request.READ, is_lasting, extents=extents_of(disk, files(victim, kind))))
    evict(files(victim, kind))


def fail_reads_at_start(kind: str, is_lasting: bool, rig: Rig, victim: Member) -> bool:
    rig.reboot(victim)
    fail_reads(kind, is_lasting, rig, victim)
    start_with_fault(rig, victim)
    return rig.host_of[victim].hits() > 0


def fail_reads_while_running(rig: Rig, victim: Member) -> bool:
    fail_reads("db", True, rig, victim)
    try_listing(rig, victim)
    write_past_fault(rig, victim)
    return rig.host_of[victim].hits() > 0


def fill_disk(rig: Rig, victim: Member) -> bool:
    with open(rig.host_of[victim].root / "filler", "wb") as filler:
        size, step = 0, 256 << 20
        while step >= BLOCK_BYTES:
            try:
                os.posix_fallocate(filler.fileno(), size, step)
                size += step
            except OSError:
                step //= 4

    def is_noticed() -> bool:
        return not victim.running or "no space" in victim.log().lower()
    write_until(rig, is_noticed, megabytes_max=150)
    write_past_fault(rig, victim)
    return is_noticed()


def shut_file_system_down(rig: Rig, victim: Member) -> bool:
    with suppress(AssertionError):  # btrfs cannot do this on older kernels.
        host.run("xfs_io", "-x", "-c", "shutdown", rig.host_of[victim].root)
    write_past_fault(rig, victim)
    return not rig.host_of[victim].is_writable()


def stall_disk(rig: Rig, victim: Member) -> bool:
    rig.host_of[victim].stall()
    write_past_fault(rig, victim)
    return rig.host_of[victim].hits() > 0


def corrupt(kind: str, locate: Callable[[Rig, bytes], int], is_zeroed: bool, rig: Rig, victim: Member) -> bool:
    rig.write_small(100)
    rig.request(victim, lambda client: client.revision())
    rig.reboot(victim)
    with open(files(victim, kind)[0], "r+b") as file:
        data = file.read(16 << 20)
        offset = locate(rig, data)
        file.seek(offset - offset % BLOCK_BYTES if is_zeroed else offset)
        file.write(bytes(BLOCK_BYTES) if is_zeroed else bytes([data[offset] ^ 1]))
        file.flush()
        os.fsync(file)
    victim.start(wait=False)
    return True


def before_end(distance: int, _: Rig, log: bytes) -> int:
    """The offset of a byte of a frame, rather than of padding, about this far from the end of the log."""
    return len(log[:len(log.rstrip(b"\0")) - distance].rstrip(b"\0")) - 1


def within_marker(marker: bytes, _: Rig, database: bytes) -> int:
    return database.index(marker[15_000:15_032])


def all_cases(marker: bytes) -> list[Case]:
    cases = [Case("read errors in db while running", fail_reads_while_running),
             Case("eviction of a failed write during the restart", evict_during_restart, needs_overwrites=True),
             Case("full disk", fill_disk, needs_restart=False),
             Case("stalled disk", stall_disk, needs_restart=False),
             Case("file system shutdown", shut_file_system_down)]
    for is_lasting in (False, True):
        name = partial(Fault, is_lasting=is_lasting)
        cases += [Case(f"{name(Request.WRITE)} in {kind}", partial(fail_writes, Request.WRITE, is_lasting, kind),
                       needs_overwrites=True) for kind in FILES]
        cases += [Case(str(name(requests)), partial(fail_writes, requests, is_lasting, None))
                  for requests in (Request.FIRST_WRITE, Request.FLUSH, Request.WRITE | Request.FLUSH)]
        cases += [Case(f"{name(Request.READ)} in {kind} at the start", partial(fail_reads_at_start, kind, is_lasting))
                  for kind in ("WAL", "db")]
    for name, is_zeroed in (("flipped bit", False), ("zeroed block", True)):
        cases += [
            Case(f"{name} in a value in db", partial(corrupt, "db", partial(within_marker, marker), is_zeroed),
                 is_corruption=True),
            Case(f"{name} within the WAL", partial(corrupt, "WAL", partial(before_end, 20_000), is_zeroed),
                 is_corruption=True),
            # This looks like a torn write, so a single node loses it (WAL.md, "Limitations").
            Case(f"{name} at the end of the WAL", partial(corrupt, "WAL", partial(before_end, 20), is_zeroed),
                 is_corruption=True, needs_peers=True)]
    return cases


# -- the repair -----------------------------------------------------------------------------------

def repair(rig: Rig, victim: Member, needs_restart: bool = True) -> None:
    """Afterward the disk works, and the member has been started."""
    disk = rig.host_of[victim]
    disk.repair()
    if needs_restart or not victim.running:
        victim.end(signal.SIGKILL, SECONDS)  # fails if the member has crashed
    with suppress(OSError):
        (disk.root / "filler").unlink()
    if not disk.is_writable():
        rig.reboot(victim)
    if not victim.running:
        victim.start(wait=False)


def refuses(rig: Rig, victim: Member) -> bool:
    """Whether a member with a corrupt file exits with an error or, without peers to repair it, fails the read."""
    def has_decided() -> bool:
        return not victim.running or try_listing(rig, victim) or has_alarm()

    def has_alarm() -> bool:
        with suppress(grpc.RpcError):
            return len(rig.cluster.members) == 1 and bool(rig.cluster.client(victim).alarm("GET").alarms)
        return False

    wait_until(has_decided, f"{victim.name} serves or refuses", SECONDS)
    if victim.running:
        return has_alarm()
    assert victim.wait_exit() == 1, victim.failure("the member did not report the corruption")
    return True


def run_case(rig: Rig, case: Case, role: str) -> None:
    rig.start()
    victim = rig.follower() if role == "follower" else rig.leader()
    if not case.inject(rig, victim):
        return rig.job.report(case.name, Outcome.MISSED)
    for other in rig.cluster.members:
        if other is not victim:
            rig.write_small(1, through=other)
            verify_member(rig, other, rig.now)
    if case.is_corruption and refuses(rig, victim):
        return rig.job.report(case.name, Outcome.REFUSED)
    with rig.phase(case.name, ClusterCheck()):
        repair(rig, victim, case.needs_restart)
        verify_member(rig, victim, rig.now)
        rig.write_small(5, through=victim)
        rig.write_large(1, through=victim)
        if rig.random.random() < 0.5:
            rig.stop(victim)  # with a checkpoint, after which the log no longer covers for the database
    rig.explore(STATES_PER_CASE)


def run(rig: Rig, role: str) -> None:
    members = rig.create_cluster(1 if role == "single" else 3, MEMORY_LIMIT)
    rig.start()
    rig.write(MARKED, 1, 40_000)
    marker = rig.request(members[0], lambda client: client.prefix(MARKED)).kvs[0].value
    rig.write_small(30)
    rig.write_large(2)
    for member in members:
        rig.stop(member)
    cases = [case for case in all_cases(marker) if role != "single" or not case.needs_peers]
    if not rig.job.file_system.overwrites_in_place:
        cases = [case for case in cases if not case.needs_overwrites]
    for _ in rig.branches():
        case = rig.job.next_case(cases)
        with rig.case(case.name):
            run_case(rig, case, role)
