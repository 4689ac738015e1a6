"""standby.py: the power of a standby fails while it copies or follows an etcd, or during its promotion.

Belongs here: what Standby.md promises across a power failure. Never here: faults of the source, which has no
recording disk and keeps its newest state in every crash state.
"""

from __future__ import annotations

import signal
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

import grpc

from client import Client
from cluster import Cluster, Member, wait_until
from migration import martlet, tool
from power.checks import check_write_and_hashes, verify_member
from power.ledger import Revisions
from power.rig import SECONDS, Crash, Rig, eventually
from status import status

FORCED_BUMP = 10**9


def create_sites(rig: Rig, size: int) -> Member:
    """Returns a running etcd with data; the rig's members are its standby, and do not run yet."""
    site = Cluster(1, start=False)
    rig.cleanup.callback(site.close)
    [source] = site.members
    source.executable = tool("etcd-3.5")
    rig.start(source)
    rig.write_small(60, through=source)
    rig.write_large(2, through=source)
    rig.create_cluster(size, f"--martlet-standby-of={source.url}")
    return source


def wait_revision(rig: Rig, member: Member, revision: int) -> None:
    """Needs no source, unlike a linearizable read."""
    wait_until(lambda: rig.request(member, Client.status).header.revision >= revision,
               f"{member.name} reaches revision {revision}", SECONDS)


@contextmanager
def paused(source: Member) -> Iterator[None]:
    source.pause()
    try:
        yield
    finally:
        source.resume()


def assert_read_only(rig: Rig, member: Member) -> None:
    try:
        rig.cluster.client(member).put(b"/after")
    except grpc.RpcError:
        return
    raise AssertionError(f"{member.name} accepts a write although it was not promoted")


@dataclass
class FollowingCheck:
    """Without its source, the standby has a past state of it that is no older than any it served. Then it resumes."""

    source: Member
    served: Revisions

    def __call__(self, rig: Rig, crash: Crash) -> None:
        members = rig.cluster.members
        with paused(self.source):
            for member in members:
                member.start(wait=False)
            # Until it has served a revision, its copy may be unfinished.
            for member in members if (revision := self.served.newest(crash.moment)) else ():
                wait_revision(rig, member, revision)
                rig.ledger.verify(member.name, rig.listing(member, serializable=True), revision, is_exact=True)
        for member in members:
            rig.ledger.verify(member.name, rig.listing(member), rig.ledger.revisions.newest(rig.now), is_exact=True)
        assert_read_only(rig, rig.random.choice(members))


def following(rig: Rig, size: int) -> None:
    source = create_sites(rig, size)
    served = Revisions(lambda: rig.now)
    check = FollowingCheck(source, served)

    def note_revision() -> None:
        served.note(rig.request(rig.cluster.members[0], Client.revision))

    with rig.phase("copy", check):
        rig.start()
        note_revision()
    for member in rig.cluster.members:
        rig.request(member, served.watch)
    with rig.phase("following", check):
        rig.write_small(60, through=source)
        rig.write_large(2, through=source)
        note_revision()
    with rig.phase("restart and catch-up", check):
        for member in rig.cluster.members:
            rig.stop(member)
        rig.write_small(60, through=source)
        rig.start()
        note_revision()
    rig.explore()


@dataclass
class PromotionCheck:
    """An acknowledged promotion holds, and an interrupted one can be repeated. Neither loses a write."""

    is_forced: bool
    acknowledged: int | None = None  # the moment

    def promote(self, member: Member) -> None:
        flags = ["--force", "--yes"] if self.is_forced else ["--quiet-period=1s"]
        results = []

        def succeeds() -> bool:
            # It refuses until the standby has a leader and has compared itself with the source.
            member.check_alive()
            results[:] = [martlet("promote", *flags, f"--endpoints={member.url}", status=None)]
            return results[0].returncode == 0
        eventually(succeeds, "the promotion", lambda: results)

    def __call__(self, rig: Rig, crash: Crash) -> None:
        members = rig.cluster.members
        for member in members:
            member.start(wait=False)
        if crash.moment < self.acknowledged:
            self.promote(rig.leader())
        for member in members:
            verify_member(rig, member, crash.moment)
        bumps = rig.request(members[0], Client.revision) // FORCED_BUMP
        assert bumps == self.is_forced, f"the revision was raised {bumps} times"
        check_write_and_hashes(rig, members)


def promotion(rig: Rig, source: Member, is_forced: bool) -> None:
    rig.start()
    member = rig.leader()
    wait_until(lambda: (status(f"--endpoints={member.url}")["standby"] or {}).get("compared"), "a comparison", SECONDS)
    rig.write_small(10, through=source)
    rig.request(member, Client.revision)
    if is_forced:
        source.end(signal.SIGKILL)
    check = PromotionCheck(is_forced)
    with rig.phase("promotion", check, weight=3):
        check.promote(member)
        check.acknowledged = rig.now
    with rig.phase("first writes", check):
        rig.write_small(3)
    rig.explore()


def planned_promotion(rig: Rig) -> None:
    promotion(rig, create_sites(rig, 3), is_forced=False)


def forced_promotion(rig: Rig) -> None:
    promotion(rig, create_sites(rig, 1), is_forced=True)
