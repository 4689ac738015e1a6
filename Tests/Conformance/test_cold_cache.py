"""test_cold_cache.py: a member whose database file is not in the kernel's page cache.

Belongs here: what it reads from a real disk. Never here: times (cold_cache.py), who waits (ColdReadTests.swift).
Source: Architecture.md, "Cold reads".
"""

import os
import random
import re
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from client import Client, op_put
from cluster import wait_until
from server import Server

pytestmark = pytest.mark.martlet

generator = random.Random(1)
OBJECTS = {b"k%016x" % generator.getrandbits(64): 2 * generator.randbytes(generator.randrange(5000)).hex().encode()
           for _ in range(1500)}


def read_bytes(pid: int) -> int:
    return int(re.findall(r"read_bytes: (\d+)", Path(f"/proc/{pid}/io").read_text())[0])


def evict(server: Server) -> Path:
    [path] = (meta.with_name("db") for meta in server.data_dir.rglob("db.meta"))
    with path.open("rb") as file:
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    return path


def start(server: Server) -> None:
    server.start()
    wait_until(lambda: "preloaded the database file" in server.log(), "the preload ends")


def listed(client: Client) -> dict[bytes, bytes]:
    found, key = {}, b"k"
    while page := client.range(key, b"l", limit=200).kvs:
        found |= {kv.key: kv.value for kv in page}
        key = page[-1].key + b"\0"
    return found


@pytest.fixture
def stopped() -> Iterator[Server]:
    """A member that has the objects. It is in /var/tmp, because TMPDIR may be in memory."""
    with tempfile.TemporaryDirectory(dir="/var/tmp") as folder, Server(data_dir=Path(folder)) as server:
        with Client(server.endpoint, seconds=60) as client:
            puts = [op_put(key, value) for key, value in OBJECTS.items()]
            for first in range(0, len(puts), 50):
                client.txn(success=puts[first:first + 50])
        server.stop()
        before = read_bytes(os.getpid())
        if len(evict(server).read_bytes()) > read_bytes(os.getpid()) - before:
            pytest.skip("/var/tmp is not on a block device with a page cache")
        yield server


def test_a_list_after_the_preload_needs_no_disk(stopped: Server) -> None:
    size = evict(stopped).stat().st_size
    start(stopped)
    with Client(stopped.endpoint, seconds=60) as client:
        before = read_bytes(stopped.pid)
        assert listed(client) == OBJECTS
        assert read_bytes(stopped.pid) - before < size / 2


def test_reads_of_an_evicted_file_are_right_and_report_no_failure(stopped: Server) -> None:
    reads = [listed, lambda client: client.hash_kv().hash,
             lambda client: [client.range(key).kvs[0].value for key in sorted(OBJECTS)[::9]],
             lambda client: b"".join(part.blob for part in client.snapshot())]
    for read in reads:
        start(stopped)  # This empties the member's own cache.
        with Client(stopped.endpoint, seconds=60) as client:
            evict(stopped)
            before = read_bytes(stopped.pid)
            cold = read(client)
            assert read_bytes(stopped.pid) > before
            assert cold == read(client)
        assert "storage error" not in stopped.log()
        assert stopped.stop() == 0
