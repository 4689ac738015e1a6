"""archives.py: what the tests of continuous backup and undo share.

Belongs here: waiting for an archive, restoring from it, and a load with faults whose hashes are known. Never here:
expectations of single features (test_archive*.py, test_undo*.py).
"""

from __future__ import annotations

import random
import re
import shutil
import threading
import time
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import grpc

from client import Client, op_delete, op_put
from cluster import Cluster, wait_until
from migration import martlet, restore_flags
from objects import object_value
from server import Server

CONTINUOUS = ("--martlet-backup-continuous", "--martlet-backup-rpo=1s")


@contextmanager
def archiving(folder: Path, *flags: str) -> Iterator[Server]:
    """A server whose archive has its first base; at the end it is stopped with SIGTERM."""
    with Server([f"--martlet-backup-dir={folder}", *CONTINUOUS, *flags]) as server:
        wait_until(lambda: "archived a base" in server.log(), "the first base")
        yield server
        server.stop()


def windows(place: Path | str) -> list[tuple[int, int]]:
    """The first and last revision of each window that `martlet backup list` prints."""
    listing = martlet("backup", "list", place, status=None).stdout
    return [(int(first), int(last)) for first, last in re.findall(r"revision (\d+) \(.*\) to revision (\d+)", listing)]


def wait_archived(place: Path | str, revision: int) -> None:
    wait_until(lambda: any(last >= revision for _, last in windows(place)), f"revision {revision} in the archive")


def next_second() -> str:
    """Waits for the next second, and returns it in RFC 3339: all earlier writes are before it."""
    second = int(time.time()) + 1
    time.sleep(second + 0.02 - time.time())
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(second))


def contents(client: Client, prefix: bytes = b"/") -> dict[bytes, bytes]:
    return {item.key: item.value for item in client.prefix(prefix).kvs}


@contextmanager
def restored(place: Path | str, *flags: str, serving: tuple[str, ...] = ()) -> Iterator[Client]:
    """A client of a single node that was restored from an archive."""
    with Server(serving, start=False) as server:
        martlet("snapshot", "restore", f"--from={place}", *flags, *restore_flags(server))
        with Client(server.start().endpoint) as client:
            yield client


class HashedLoad:
    """Concurrent writes with leases and compactions; `hashes` has the cluster's HashKV at many revisions."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.hashes: dict[int, tuple[int, int]] = {}  # by revision: the hash, and the compacted revision
        self.stopping = threading.Event()
        self.threads = [threading.Thread(target=self.run, args=(number,), daemon=True) for number in range(7)]

    def run(self, number: int) -> None:
        dice = random.Random(number)
        with self.cluster.connect(self.cluster.members[number % 3], 2.0) as client:
            while not self.stopping.wait(0.005 if number else 0.05):
                with suppress(grpc.RpcError):
                    (self.write if number else self.observe)(client, dice)

    def write(self, client: Client, dice: random.Random) -> None:
        number, kind = dice.randrange(200), dice.random()
        key = b"/k/%03d" % number
        if kind < 0.5:
            client.put(key, object_value(number, dice.randrange(1000), 3000))
        elif kind < 0.7:
            client.txn([], [op_put(key, dice.randbytes(100)), op_delete(b"/k/%03d" % (number + 1))])
        elif kind < 0.75:
            client.delete(key, b"/k/%03d" % (number + 20))
        else:
            client.put(key, b"leased", lease=client.grant(3600).ID)

    def observe(self, client: Client, dice: random.Random) -> None:
        revision = client.revision() - dice.randrange(20)
        if revision > 1:
            response = client.hash_kv(revision)
            if response.compact_revision < revision:
                self.hashes[revision] = (response.hash, response.compact_revision)
        if dice.random() < 0.05 and revision > 50:
            client.compact(revision - 50)

    def with_faults(self, rounds: int, outage: Callable[[bool], None]) -> None:
        """Runs through leader kills, of which every other one happens during an outage of the bucket."""
        for thread in self.threads:
            thread.start()
        for number in range(rounds):
            known = len(self.hashes)
            outage(number % 2 == 1)
            wait_until(lambda known=known: len(self.hashes) > known + 20, "more writes")  # type: ignore[misc]
            leader = self.cluster.members[self.cluster.leader()]
            leader.kill()
            leader.start(wait=False)
            self.cluster.wait_agreed(self.cluster.members)
        outage(False)
        self.stopping.set()
        for thread in self.threads:
            thread.join()

    def check_points(self, place: str, count: int) -> None:
        """Restores random revisions, and compares their HashKV with the cluster's."""
        wait_archived(place, max(self.hashes))
        [(first, _)] = windows(place)
        for revision in random.sample([known for known in sorted(self.hashes) if known >= first], count):
            expected, compacted = self.hashes[revision]
            with restored(place, f"--to={revision}", "--bump-revision=0") as client:
                assert client.revision() == revision
                # The cluster may have compacted between that revision and its hash.
                if client.hash_kv().compact_revision < compacted:
                    client.compact(compacted)
                found = client.hash_kv(revision)
                assert (found.hash, found.compact_revision) == (expected, compacted), f"revision {revision}"
                leases = {lease.ID for lease in client.leases().leases} | {0}
                assert {item.lease for item in client.prefix(b"/").kvs} <= leases
        martlet("backup", "verify", place)


def metric(server, name):
    with urllib.request.urlopen(f"{server.url}/metrics") as response:
        return float(re.search(rf"^martlet_archive_{name} (\S+)", response.read().decode(), re.M)[1])


def put_archived(client, folder, key, value=b"v"):
    revision = client.put(key, value).header.revision
    wait_archived(folder, revision)
    return revision


@contextmanager
def with_copy(folder, flags_of_copy):
    """A server with an archive, and a stopped one with a copy of its data directory."""
    with archiving(folder) as server, Server(flags_of_copy, start=False) as copy:
        server.stop()
        shutil.copytree(server.data_dir, copy.data_dir, symlinks=True, dirs_exist_ok=True)
        yield server.start(), copy
