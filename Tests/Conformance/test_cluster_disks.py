"""test_cluster_disks.py: members whose disks are slow, fail or are damaged.

Belongs here: what a cluster does about a bad disk, judged by history.py or by equal hashes.
Never here: a full disk or damage of a node that is alone (test_faults.py), a lost disk
(test_cluster_faults.py). Source of truth: Replication.md, "Corruption and repair".
"""

from __future__ import annotations

import os
import random
import re
import signal
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
import pytest
import requests

from client import Client, rejected
from cluster import STEADY, Cluster, wait_until
from history import Load
from launch.certs import make_cluster_certificates
from locks import do_lock
from server import HOST

pytestmark = [pytest.mark.cluster, pytest.mark.martlet]

SLOW_MILLISECONDS = 3000  # three election timeouts for one fdatasync
PAGE_BYTES = 4096


@pytest.fixture
def slowable(shim: Path) -> Iterator[Cluster]:
    """Three members whose disks can be slowed."""
    with Cluster(3, shim=shim) as three:
        yield three


def test_a_leader_with_a_slow_disk_hands_over(slowable: Cluster) -> None:
    with Load(slowable) as load:
        load.warm_up()
        victim = slowable.members[slowable.leader()]
        victim.slow_disk(SLOW_MILLISECONDS)
        others = [member for member in slowable.members if member is not victim]
        wait_until(lambda: "a disk write on this member has stalled" in victim.log(), "the leader says why it goes")
        slowable.wait_agreed(others)
        assert slowable.members[slowable.leader()] is not victim
        load.recover(others)
        victim.slow_disk(0)
        load.recover()
    print(load.verify())


def test_a_follower_with_a_slow_disk_holds_nobody_up(slowable: Cluster) -> None:
    with Load(slowable) as load:
        load.warm_up()
        victim = slowable.members[slowable.follower()]
        victim.slow_disk(SLOW_MILLISECONDS)
        load.recover([member for member in slowable.members if member is not victim])
        load.warm_up()
        assert slowable.members[slowable.leader()] is not victim
        wait_until(lambda: "slow fdatasync" in victim.log(), "the follower says why it is behind")
        victim.slow_disk(0)
        load.recover()
    print(load.verify())


def test_a_slow_disk_is_not_waited_for_once_per_megabyte(slowable):
    """A wiped member fills a log segment of 64 MiB before it starts, and a spare one afterward.

    For either one, 64 waits would take over half a minute.
    """
    victim = slowable.members[slowable.follower()]
    victim.kill()
    victim.wipe()
    victim.state = "existing"
    victim.environment["NO_FALLOCATE"] = "1"
    victim.slow_disk(500)
    victim.start(wait=False)
    wait_until(lambda: any(victim.data_dir.rglob("*.wal")), "the first segment is ready", seconds=30)
    wait_until(lambda: len(list(victim.data_dir.rglob("*.wal"))) > 1, "the spare segment is ready", seconds=30)
    victim.slow_disk(0)
    victim.wait_ready()


def test_a_failed_write_back_is_fatal_and_a_forbidden_one_is_not(shim):
    """Both are EPERM. The kernel reports a failed write only once, so the next sync would succeed."""
    with Cluster(1, shim=shim, start=False) as cluster:
        member = cluster.members[0]
        member.environment.update(NO_FALLOCATE="1", DENY_WRITE_BACK="file")
        member.start(wait=False)
        assert member.wait_exit(30) > 0
        assert "sync_file_range" in member.log()
        member.environment["DENY_WRITE_BACK"] = "call"
        member.start()
        wait_until(lambda: len(list(member.data_dir.rglob("*.wal"))) > 1, "the spare segment is ready")
        cluster.wait_agreed()


def test_a_long_checkpoint_beside_an_idle_log_works_under_gvisor(shim):
    with Cluster(1, shim=shim, start=False) as cluster:
        member = cluster.members[0]
        member.environment["GVISOR"] = "1"
        member.start()
        client = cluster.client(member)
        for number in range(14):  # Less than starts a checkpoint, so the stop writes it all.
            client.put(b"%d" % number, os.urandom(1 << 20))
        member.slow_disk(260)  # The log counts as idle after the first piece.
        assert member.stop() == 0 and "sync_file_range" not in member.log()


@pytest.mark.timed
def test_a_leader_whose_disk_fails_is_followed_at_once(shim: Path) -> None:
    """It tried to hand over first, which it can't, and then waited for its clients.

    All that time its connections told the others that it was there, so they waited for their timeouts, of 5 s here.
    """
    with Cluster(3, shim=shim, flags=STEADY) as three:
        with Load(three) as load:
            load.warm_up()
            victim = three.members[three.leader()]
            since = time.monotonic()
            victim.fail_disk()
            load.recover([member for member in three.members if member is not victim])
            assert load.gap(since) < 3
            assert victim.wait_exit() == 1
            assert "unrecoverable storage error" in victim.log()
            victim.slow_disk(0)
            victim.start(wait=False)
            load.recover()
        print(load.verify())


def test_K4_a_new_voter_serves_nobody_before_it_votes(slowable: Cluster) -> None:
    """After 5 s without a vote it served, and refused nearly everything."""
    new = slowable.new_member()
    slowable.change(lambda c: c.member_add(new.peer_url))
    slowable.members.append(new)
    new.initial_cluster = slowable.initial_cluster()
    new.slow_disk(SLOW_MILLISECONDS)  # several syncs one after the other, before it can have a vote
    new.start(wait=False)
    with slowable.connect(new) as client:
        client.wait_ready(120)
        new.slow_disk(0)
        client.put(b"from the new voter", b"v")


def test_a_lone_member_whose_disk_hangs_is_not_ready(shim: Path) -> None:
    """It reads from memory, so a probe that only reads would not notice that nothing is written."""
    with Cluster(1, shim=shim) as alone, ThreadPoolExecutor(1) as pool:
        member = alone.members[0]
        alone.client(member).put(b"k", b"before")
        ready = f"http://{member.endpoint}/readyz"
        assert requests.get(ready, timeout=20).status_code == 200
        member.slow_disk(15_000)
        put = pool.submit(alone.client(member).put, b"k", b"after")
        wait_until(lambda: requests.get(ready, timeout=20).status_code == 503, "it says so", 20)
        assert "a disk write has stalled" in requests.get(ready, timeout=20).text
        member.slow_disk(0)
        with rejected("UNAVAILABLE", "etcdserver: request timed out"):
            put.result()
        wait_until(lambda: requests.get(ready, timeout=20).status_code == 200, "it is ready", 30)


@pytest.mark.timed
def test_a_lock_is_kept_through_a_slow_write(shim: Path) -> None:
    """Its owner's keep-alive waited for the write of somebody else, longer than the lease had left.

    It was told the whole time to live then, and the lock was given to the next in the same moment.
    """
    seconds = 6

    def take(client: Client, lease: int) -> float:
        do_lock(client, b"lock", lease)
        return time.monotonic()
    # The timeout of requests grows with that of elections: the slow write must not end by it.
    flags = ("--election-timeout=3000",)
    with Cluster(1, shim=shim, flags=flags) as alone, ThreadPoolExecutor(1) as pool:
        member = alone.members[0]
        with alone.connect(member) as owner, alone.connect(member) as other:
            mine, others = owner.grant(seconds).ID, other.grant(60).ID
            take(owner, mine)
            member.slow_disk((seconds + 1) * 1000)
            taken = pool.submit(take, other, others)
            time.sleep(0.5)
            member.slow_disk(0)  # its write is on the way; those that come after it are fast
            with owner.keepalive() as stream:
                asked = time.monotonic()
                assert stream.ping(mine).TTL == seconds
                told = time.monotonic()
            assert taken.result() > asked + seconds - 0.1, "two had the lock"
            assert told < asked + seconds, "answered too late for the lease"


def database_place(member, value: bytes) -> tuple[Path, int]:
    """The file and the offset in it of a value that a stopped member has in its database."""
    path = member.data_dir / "db"
    at = path.read_bytes().find(value)
    assert at >= 0, "after a clean stop the value is in the database file"
    return path, at


def test_a_damaged_page_is_named_and_comes_back_from_another_member() -> None:
    """No operator, no restart: the member fetches the page; what it answers is never wrong."""
    chance = random.Random(11)
    with Cluster(3) as three:
        client = three.client(three.leader())
        written = {b"damage/%03d" % n: chance.randbytes(700) for n in range(300)}
        for key, value in written.items():
            client.put(key, value)
        three.check_same()
        victim = three.members[three.follower()]
        victim.end(signal.SIGTERM)
        path, at = database_place(victim, written[b"damage/150"][100:132])
        content = bytearray(path.read_bytes())
        content[at + 5] ^= 0x40
        path.write_bytes(content)
        victim.start(wait=False)
        three.wait_agreed()
        at_victim = three.client(victim)

        def read() -> bytes | None:
            try:
                return at_victim.get(b"damage/150", serializable=True).value
            except grpc.RpcError:  # refused while the page is bad, or while it is fetched
                return None

        assert wait_until(read, "the page is back") == written[b"damage/150"]
        wait_until(lambda: "repaired the database" in victim.log(), "the log says so")
        assert "restarting the member" not in victim.log(), "its ports were closed for one page"
        page = at // PAGE_BYTES + 1
        assert re.search(rf"page {page} of the database file db", victim.log()), victim.log()
        for key, value in written.items():
            assert at_victim.get(key, serializable=True).value == value
        client.put(b"after", b"v")
        three.check_same()
        assert not client.alarm("GET").alarms, "a page that was mended needs nobody"


def spoil(member, value: bytes, around: int = 0) -> None:
    """Changes the page that has a value of a stopped member, and so many before and after it."""
    path, at = database_place(member, value)
    content = bytearray(path.read_bytes())
    for page in range(at // PAGE_BYTES - around, at // PAGE_BYTES + around + 1):
        content[page * PAGE_BYTES + 2000] ^= 0x40
    path.write_bytes(content)


def test_a_damaged_stretch_is_mended_at_once() -> None:
    """All of it together, not page by page as somebody reads them."""
    chance = random.Random(12)
    with Cluster(3) as three:
        client = three.client(three.leader())
        written = {b"damage/%04d" % n: chance.randbytes(700) for n in range(1000)}
        for key, value in written.items():
            client.put(key, value)
        three.check_same()
        victim = three.members[three.follower()]
        victim.end(signal.SIGTERM)
        spoil(victim, written[b"damage/0500"][100:132], around=20)
        victim.start(wait=False)
        three.wait_agreed()
        at_victim = three.client(victim)

        def is_whole() -> bool:
            try:
                found = {key: at_victim.get(key, serializable=True).value for key in written}
            except grpc.RpcError:  # refused while a page is bad, or while it is fetched
                return False
            assert found == written
            return True

        wait_until(is_whole, "all pages are back")
        times = wait_until(lambda: victim.log().count("repaired database pages"), "it says so")
        # A second one if the first was under way before the pages around it could be judged.
        assert times <= 2
        three.check_same()


def test_a_repair_waits_for_a_certificate_that_cannot_be_read(tmp_path: Path) -> None:
    """The member goes on with the one it has; a new start would find none, and end.

    It has to start anew because an entry changes the damaged page before it is mended.
    """
    certificates = make_cluster_certificates(tmp_path / "certificates", [HOST, "localhost"])
    chance = random.Random(13)
    with Cluster(3, certificates=certificates, start=False) as three:
        for member in three.members:
            member.server_pair = certificates.server.copy_to(tmp_path / member.name)
            member.start(wait=False)
        three.wait_agreed(three.members)
        client = three.client(three.leader())
        written = {b"damage/%04d" % n: chance.randbytes(700) for n in range(1000)}
        for key, value in written.items():
            client.put(key, value)
        three.check_same()
        victim = three.members[three.follower()]
        victim.end(signal.SIGTERM)
        spoil(victim, written[b"damage/0999"][100:132])
        victim.start(wait=False)
        three.wait_agreed(three.members)
        at_victim = three.client(victim)
        certificate = victim.server_pair.cert.read_bytes()
        victim.server_pair.cert.write_text("no certificate\n")
        client.put(b"damage/1000", b"behind the last one")
        wait_until(lambda: "cannot restart until" in victim.log(), "the log says so")
        assert at_victim.get(b"damage/0100", serializable=True).value == written[b"damage/0100"]
        victim.server_pair.cert.write_bytes(certificate)
        wait_until(lambda: "restarting the member" in victim.log(), "it starts anew")
        three.wait_agreed(three.members)
        three.check_same()
