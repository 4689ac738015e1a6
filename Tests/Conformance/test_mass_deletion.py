"""test_mass_deletion.py: a deletion that is larger than a log entry is one revision, and its space is reclaimed.

Belongs here: real processes with some hundred thousand keys. Never here: a leader that fails midway (the scenario
`values`), the time that it takes (Benchmarks).
"""

from __future__ import annotations

import os
import random

import pytest

from client import Client, op_put, prefix_end, rejected
from cluster import STEADY, Cluster, wait_until
from objects import format_of
from server import Server, ServerFailed

pytestmark = pytest.mark.martlet

EVENTS = b"/registry/events/"
MANY_OPERATIONS = "--max-txn-ops=1000"


def fill(client: Client, count: int, lease: int = 0) -> None:
    """Keys so long and so varied that 60,000 tombstones exceed one entry of 16 MiB."""
    dice = random.Random(1)
    for _ in range(count // 1000):
        client.txn([], [op_put(EVENTS + dice.randbytes(300), b"v", lease=lease) for _ in range(1000)])


@pytest.mark.cluster
@pytest.mark.timed  # the deletion has to fit into the request timeout
@pytest.mark.parametrize("by_lease", [False, True])
def test_all_keys_go_in_one_revision(by_lease):
    with Cluster(3, flags=(MANY_OPERATIONS, *STEADY)) as cluster:
        wait_until(lambda: format_of(cluster.members[0].endpoint) == "format 2", "format 2")
        with cluster.connect(cluster.members[cluster.leader()], 120) as client:
            lease = client.grant(3600).ID
            fill(client, 60_000, lease)
            revision, index = client.revision(), client.status().raftIndex
            if by_lease:
                client.revoke(lease)
            else:
                assert client.delete(EVENTS, prefix_end(EVENTS)).deleted == 60_000
            assert client.revision() == revision + 1
            assert client.status().raftIndex > index + 2, "the batch was split"
        cluster.members[cluster.follower()].restart(9)
        cluster.check_same()
        for member in cluster.members:
            assert cluster.client(member).prefix(EVENTS, count_only=True, serializable=True).count == 0


def test_a_deletion_that_memory_does_not_allow_is_refused():
    with Server([MANY_OPERATIONS, f"--martlet-memory-limit={64 << 20}"]) as server, Client(server.endpoint) as client:
        for batch in range(45):
            client.txn([], [op_put(EVENTS + b"%02d/%d" % (batch, number)) for number in range(1000)])
        with rejected("INVALID_ARGUMENT", "etcdserver: request is too large"):
            client.delete(EVENTS, prefix_end(EVENTS))
        assert client.delete(EVENTS, EVENTS + b"40").deleted == 40_000


def test_a_memory_limit_in_megabytes_is_refused():
    with pytest.raises(ServerFailed, match="--martlet-memory-limit=256 is too low"), Server(start=False) as server:
        server.flags.append("--martlet-memory-limit=256")
        server.start()


def test_the_file_shrinks_while_writes_go_on():
    with Server(["--compaction-sleep-interval=1ms"]) as server, Client(server.endpoint, seconds=60) as client:
        kept = {}
        for number in range(100):
            value = os.urandom(1 << 20)
            client.put(b"%d/%d" % (number % 10 > 0, number), value)
            if number % 10 == 0:
                kept[b"0/%d" % number] = value
        client.delete(b"1/", b"10")
        client.compact(client.put(b"k", b"v").header.revision, physical=True)

        def has_shrunk() -> bool:
            client.put(b"k", os.urandom(5000))
            status = client.status()
            return status.dbSize < status.dbSizeInUse * 1.5

        wait_until(has_shrunk, "free pages are reclaimed", 120)
        server.restart(9)
        client.wait_ready()
        assert {item.key: item.value for item in client.prefix(b"0/").kvs} == kept
