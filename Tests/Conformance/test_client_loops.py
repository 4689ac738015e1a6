"""test_client_loops.py: --martlet-client-loops, on which half of the other tests rely.

Belongs here: how many loops a server has, and what three of them enable.
Never here: their shared limits (Tests/ServicesTests).
"""

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from client import op_put, prefix_end
from cluster import Cluster, wait_until
from server import Server

pytestmark = pytest.mark.martlet


def loop_threads(loops: int, memory: str) -> int:
    with Server([f"--martlet-memory-limit={memory}"], start=False) as server:
        server.loops = loops
        server.start()
        names = Path(f"/proc/{server.pid}/task").glob("*/comm")
        return sum(name.read_text() == "client loop\n" for name in names)


def test_the_setting_applies_as_far_as_memory_allows() -> None:
    assert (loop_threads(5, "1Gi"), loop_threads(5, "256Mi")) == (5, 2)


@pytest.mark.cluster
def test_values_that_another_thread_compresses_are_stored_intact() -> None:
    values = {b"/%04d" % key: b"".join(b"field %d of %d" % (n * n, key) for n in range(300)) for key in range(1200)}
    with Cluster(3, start=False) as cluster:
        for member in cluster.members:
            member.loops = 3
            member.start(wait=False)
        cluster.wait_agreed(cluster.members)
        wait_until(lambda: "storage format 2" in cluster.members[0].log(), "compression")
        clients = [cluster.client(member) for member in cluster.members]
        puts = [op_put(key, value) for key, value in values.items()]
        with ThreadPoolExecutor(12) as pool:
            list(pool.map(lambda n: clients[n % 3].txn(success=puts[n::60]), range(60)))
        assert {kv.key: kv.value for kv in clients[0].range(b"/", prefix_end(b"/")).kvs} == values
        cluster.check_same()
