"""objects.py: values like Kubernetes objects, and a load that checks every one that it reads.

Belongs here: making the values, and the load. Never here: expectations about formats (test_format*.py).
"""

from __future__ import annotations

import itertools
import random
import threading
from types import TracebackType

import grpc

from client import Client
from cluster import Cluster, wait_until
from migration import martlet

PREFIX = b"/registry/pods/"


def object_value(number: int, version: int, size: int = 16_000) -> bytes:
    """Text that LZ4 halves, whose versions differ in two places; it starts with its own version."""
    dice = random.Random(number)
    fields = (b'"f:containerStatuses":{"%s"},' % dice.randbytes(6).hex().encode() for _ in range(size // 36 + 1))
    text = b"".join(fields)[:size]
    stamp = b"%010d" % version
    return stamp + text[10:size // 2] + stamp + text[size // 2 + 10:]


def object_key(number: int) -> bytes:
    return PREFIX + b"%d" % number


def fill(client: Client, keys: int, versions: int) -> int:
    """Writes every version of every object; returns their bytes."""
    for version, number in itertools.product(range(versions), range(keys)):
        client.put(object_key(number), object_value(number, version))
    return keys * versions * len(object_value(0, 0))


def check(client: Client, keys: int, version: int, revision: int = 0) -> None:
    found = {item.key: item.value for item in client.prefix(PREFIX, revision=revision).kvs}
    assert found == {object_key(number): object_value(number, version) for number in range(keys)}


def format_of(endpoint: str, *version: int) -> str:
    """The output of `martlet format`."""
    output: str = martlet("format", *version, f"--endpoints={endpoint}").stdout.strip()
    return output


class ObjectLoad(threading.Thread):
    """Updates a few objects through all members in turn; at its end no acknowledged version may be missing."""

    KEYS = 8

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(daemon=True)
        self.cluster = cluster
        self.stopped = threading.Event()
        self.acknowledged: dict[int, tuple[int, int]] = {}  # number and version, by revision

    def run(self) -> None:
        clients = [self.cluster.connect(member, 2) for member in self.cluster.members]
        for version in itertools.count(1):
            if self.stopped.wait(0.005):
                break
            number = version % self.KEYS
            try:
                reply = clients[version % len(clients)].put(object_key(number), object_value(number, version))
            except grpc.RpcError:
                continue
            self.acknowledged[reply.header.revision] = (number, version)
        for client in clients:
            client.close()

    def advance(self, count: int = 30) -> None:
        wanted = len(self.acknowledged) + count
        wait_until(lambda: len(self.acknowledged) >= wanted, f"{count} more updates", 60)

    def __enter__(self) -> ObjectLoad:
        self.start()
        self.advance()
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None,
                 trace: TracebackType | None) -> None:
        self.stopped.set()
        self.join()
        if kind is not None:
            return
        self.cluster.check_same()
        for member in self.cluster.running:
            client = self.cluster.client(member)
            for revision, (number, version) in self.acknowledged.items():
                found = client.get(object_key(number), revision=revision, serializable=True)
                assert (found.mod_revision, found.value) == (revision, object_value(number, version))
