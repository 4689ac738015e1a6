"""test_cluster_snapshots.py: members so far behind that the others' logs cannot bring them up.

Belongs here: that a snapshot is fetched under load, and goes on where it broke off.
Never here: damaged pages, which are fetched too (test_cluster_disks.py), snapshots for operators
(test_restore.py). Martlet gives its log back in segments of 64 MiB, behind a checkpoint, which it
writes once 48 MiB are due: so much has to be written.
"""

from __future__ import annotations

import random
import re
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from cluster import STEADY, Cluster, Member, wait_until
from history import Load
from server import is_etcd

pytestmark = pytest.mark.cluster

VALUES, WRITERS = 150, 4
if is_etcd():  # which counts entries, not bytes
    VALUE_BYTES = 16 << 10
    SHORT_LOG = ("--snapshot-count=50", "--experimental-snapshot-catchup-entries=10")
else:
    VALUE_BYTES = 1 << 20
    SHORT_LOG = ("--martlet-log-retention-bytes=0",)
SLOW = f"--martlet-snapshot-bytes-per-second={10 << 20}"  # 15 seconds for all values, 7.5 for half


def value(number: int) -> bytes:
    """Bytes that nothing can make fewer."""
    return random.Random(number).randbytes(VALUE_BYTES)


def write_values(cluster: Cluster) -> None:
    """All of them, through the leader, by several clients."""
    leader = cluster.members[cluster.leader()]

    def write(first: int) -> None:
        with cluster.connect(leader) as client:
            for number in range(first, VALUES, WRITERS):
                client.put(b"large/%03d" % number, value(number))
    with ThreadPoolExecutor(WRITERS) as pool:
        list(pool.map(write, range(WRITERS)))


def first_segment(member: Member) -> str:
    """The file with the oldest entries that a member of Martlet still has."""
    return min(file.name for file in (member.data_dir / "log").glob("*.wal"))


def fall_behind(cluster: Cluster) -> Member:
    """Ends a follower; when this returns the others no longer have what it needs in their logs."""
    victim = cluster.members[cluster.follower()]
    victim.kill()
    if is_etcd():
        write_values(cluster)
        return victim
    before = {member: first_segment(member) for member in cluster.running}
    write_values(cluster)
    wait_until(lambda: all(first_segment(member) > name for member, name in before.items()),
               "the others give the beginning of their logs back")
    return victim


def test_a_member_far_behind_is_brought_up():
    """By a snapshot, while writes go on. Its watch goes on without gap (W23)."""
    with Cluster(3, flags=(*STEADY, *SHORT_LOG)) as cluster:
        with Load(cluster) as load:
            load.warm_up()
            victim = fall_behind(cluster)
            victim.start(wait=False)
            if not is_etcd():
                wait_until(lambda: "installed a snapshot" in victim.log(), "it fetches a snapshot")
            load.recover()
        cluster.wait_agreed()
        print(load.verify())
        last = cluster.client(victim).get(b"large/%03d" % (VALUES - 1), serializable=True)
        assert last.value == value(VALUES - 1)


@pytest.mark.netns
def test_a_member_behind_what_memory_holds_takes_the_log_as_fast_as_it_comes():
    """40 MiB over 100 Mbit/s are 3.4 s; sent again whenever an answer takes long, they never arrived."""
    with Cluster(3, network=True, flags=STEADY) as cluster:
        leader, victim = cluster.leader(), cluster.members[cluster.follower()]
        victim.kill()
        client = cluster.client(leader)
        for number in range(40):
            last = client.put(b"large/%03d" % number, value(number)).header.revision
        cluster.network.slow(leader, megabits=100)
        victim.start()
        cluster.wait_revision(last, seconds=40)


@pytest.mark.timed
@pytest.mark.martlet
@pytest.mark.netns
def test_a_snapshot_delays_no_heartbeat():
    """It takes all of the leader's way to the others for 13 seconds, and the timeouts are the default ones."""
    with Cluster(3, network=True, flags=(*STEADY, *SHORT_LOG), fast_failover=True) as cluster:
        victim = fall_behind(cluster)
        for member in cluster.members:
            member.flags = list(SHORT_LOG)
        for member in cluster.running:
            member.restart()
        before, leader = cluster.reign(), cluster.leader()
        cluster.network.slow(leader, megabits=100)
        victim.start(wait=False)
        wait_until(lambda: "installed a snapshot" in victim.log(), "it fetches a snapshot", 120)
        assert cluster.reign() == before


def pages_sent(cluster: Cluster) -> list[int]:
    """How many pages each snapshot had when it began to be sent, whoever sent it, oldest first."""
    line = r'"ts":"([^"]+)".*"msg":"sending a snapshot".*"pages":"(\d+)"'
    found = [pair for member in cluster.members for pair in re.findall(line, member.whole_log())]
    return [int(pages) for _, pages in sorted(found)]


@pytest.mark.martlet
@pytest.mark.parametrize("who", ["sender", "receiver"])
def test_a_snapshot_that_breaks_off_goes_on_where_it_was(who):
    """One end is killed halfway and comes back at once; perhaps another member sends the rest."""
    with Cluster(3, flags=(*STEADY, *SHORT_LOG, SLOW)) as cluster:
        with Load(cluster) as load:
            load.warm_up()
            victim = fall_behind(cluster)
            others = [member for member in cluster.members if member is not victim]
            began = time.monotonic()
            victim.start(wait=False)
            wait_until(lambda: "fetching a snapshot" in victim.log(), "it fetches a snapshot")
            load.recover(others)  # the transfer holds no write up
            received = [victim.data_dir / "member/martlet/incoming" / name for name in ("db", "pages")]
            wait_until(lambda: sum(file.stat().st_size for file in received) > VALUES * VALUE_BYTES // 2,
                       "half is there")
            assert time.monotonic() - began > 5, "it came faster than the flag allows"
            broken = victim if who == "receiver" else next(
                member for member in others if "sending a snapshot" in member.log())
            broken.kill()
            assert "fetched a snapshot" not in victim.log(), "it was complete before it broke off"
            broken.start(wait=False)
            wait_until(lambda: "installed a snapshot" in victim.log(), "the snapshot is complete")
            load.recover()
        print(load.verify())
        first, *later = pages_sent(cluster)
        print(f"pages sent: {first}, then {later}")
        # Half was there; what came last before a kill may not have been durable, and writes go on.
        assert later and max(later) < first * 3 // 4
