"""failovers.py: requests that must not be executed twice, on every member, while leaders fail.

Belongs here: that load, the faults, and the check of the recorded history. Never here: which faults a test uses.

Each transaction reads one shared key and overwrites it with a unique value, without a condition. A second execution
therefore shows as a repeated value in the key's history, and a wrong response as a wrong predecessor or revision.
"""

from __future__ import annotations

import http.client
import itertools
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass

import grpc

from client import Client, op_put, op_range
from cluster import Cluster, Member, wait_until
from schema import lock
from v2 import V2

KEY = b"register"
FAULTS = ("kill", "freeze", "partition", "host failure")
WRITERS_PER_MEMBER = 3


@dataclass(frozen=True)
class Swap:
    """An acknowledged transaction."""

    began: float
    ended: float
    value: bytes
    previous: bytes
    revision: int


@dataclass(frozen=True)
class Failure:
    member: Member
    began: float
    ended: float
    error: str


class Unavailable(Exception):
    """A request over API v2 failed without an outcome."""


def check_history(swaps: list[Swap], history: list[tuple[int, bytes]]) -> None:
    """Raises unless the transactions are linearizable in the order of the key's (revision, value) history."""
    values = [value for _, value in history]
    assert len(set(values)) == len(values), "a transaction was executed twice"
    expected = {value: (revision, previous)
                for (revision, value), previous in zip(history, [b"", *values], strict=False)}
    for swap in swaps:
        assert expected.get(swap.value) == (swap.revision, swap.previous), f"wrong response or lost write: {swap}"
    latest_start = 0.0
    for swap in sorted(swaps, key=lambda swap: swap.revision):
        assert swap.ended >= latest_start, f"ordered after a transaction that began later: {swap}"
        latest_start = max(latest_start, swap.began)


class Failovers:
    """Runs the load while the block lasts. The cluster needs `network=True` and --enable-v2."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.swaps: list[Swap] = []
        self.failures: list[Failure] = []
        self.wrong: list[str] = []
        self.count = 0
        # When members were dead or unreachable for clients; their own clients may fail then.
        self.outages: list[tuple[Member, float, float]] = []
        self._served: dict[Member, float] = {}
        self._numbers = itertools.count(1)
        self._stop = threading.Event()
        self._threads = [
            threading.Thread(target=self._repeat, args=(member, step))
            for member in cluster.members
            for step in [self._swap] * WRITERS_PER_MEMBER + [self._lease_and_lock, self._v2]]

    def __enter__(self) -> Failovers:
        for thread in self._threads:
            thread.start()
        self._await_service(self.cluster.members)
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        for thread in self._threads:
            thread.join()

    def _repeat(self, member: Member, step: Callable[[Member, Client, int], None]) -> None:
        with self.cluster.connect(member) as client:
            while not self._stop.is_set():
                began = time.monotonic()
                try:
                    step(member, client, next(self._numbers))
                except (grpc.RpcError, Unavailable, OSError, http.client.HTTPException) as error:
                    if isinstance(error, grpc.RpcError) and error.code().name not in (
                            "UNAVAILABLE", "DEADLINE_EXCEEDED") and "etcdserver: request timed out" not in str(error):
                        self.wrong.append(f"{member.name}: {error}")
                    self.failures.append(Failure(member, began, time.monotonic(), str(error)))
                    time.sleep(0.1)
                    # gRPC fails calls by itself until its channel has reconnected to a restarted member.
                    with suppress(grpc.FutureTimeoutError):
                        client.wait_ready(30)
                except AssertionError as error:
                    self.wrong.append(f"{member.name}: {error!r}")

    def _swap(self, member: Member, client: Client, number: int) -> None:
        began, value = time.monotonic(), b"%d" % number
        reply = client.txn(success=[op_range(KEY), op_put(KEY, value)])
        previous = b"".join(pair.value for pair in reply.responses[0].response_range.kvs)
        self.swaps.append(Swap(began, time.monotonic(), value, previous, reply.header.revision))
        self._served[member] = began

    def _lease_and_lock(self, _: Member, client: Client, number: int) -> None:
        """Each of these would fail, or respond differently, if it ran a second time."""
        name = b"job/%d" % number
        client.grant(600, number)
        assert not client.put(name, b"v", lease=number, prev_kv=True).HasField("prev_kv"), "put twice"
        held = client.unary("/v3lockpb.Lock/Lock", lock.LockRequest(name=name, lease=number), lock.LockResponse, 20)
        with client.keepalive() as stream:
            assert stream.ping(number).TTL == 600, "the lease was not renewed"
        client.unary("/v3lockpb.Lock/Unlock", lock.UnlockRequest(key=held.key), lock.UnlockResponse, 20)
        assert client.delete(name).deleted == 1, "deleted twice"
        client.revoke(number)

    def _v2(self, member: Member, _: Client, number: int) -> None:
        api = V2(member.endpoint)
        try:
            for status, request in ((201, lambda: api.put(f"/{number}", prevExist="false")),
                                    (200, lambda: api.delete(f"/{number}"))):
                reply = request()
                if reply.status >= 500:
                    raise Unavailable(reply)
                assert reply.status == status, reply
        finally:
            api.close()
        time.sleep(0.005)

    def _await_service(self, members: list[Member]) -> None:
        since = time.monotonic()
        wait_until(lambda: all(self._served.get(member, 0) > since for member in members), "writes succeed")

    def fail_leaders(self, *faults: str) -> None:
        """Strikes the leader with each fault as soon as there is one; then all recover."""
        network, began = self.cluster.network, time.monotonic()
        assert network
        healthy, struck = list(self.cluster.members), []
        for fault in faults:
            leader = self.cluster.members[self.cluster.wait_agreed(healthy)]
            if fault == "kill":
                leader.kill()
            elif fault == "freeze":
                leader.pause()
            elif fault == "partition":
                network.isolate(leader.number)
            else:
                network.unplug(leader.number)
            healthy.remove(leader)
            struck.append((leader, fault))
            self.count += 1
        self._await_service(healthy)
        for member, fault in struck:
            if fault == "freeze":
                member.resume()
            elif fault == "host failure":
                member.kill()
        network.heal()
        dead = [member for member, _ in struck if not member.running]
        for member in dead:
            member.start(wait=False)
        self._await_service(self.cluster.members)
        self.outages += [(member, began, time.monotonic()) for member in dead]

    def failed_on_survivors(self) -> list[Failure]:
        return [failure for failure in self.failures if not any(
            failure.member is member and failure.began < end and failure.ended > start
            for member, start, end in self.outages)]

    def verify(self) -> str:
        """After the block: nothing was executed twice, and every response is right."""
        assert not self.wrong, self.wrong
        client = self.cluster.client(self.cluster.leader())
        with client.watch() as stream:
            stream.create(KEY, start_revision=1)
            events = stream.events(client.get(KEY).version)
        check_history(self.swaps, [(event.kv.mod_revision, event.kv.value) for event in events])
        self.cluster.check_same(quiet=False)
        return (f"{self.count} failovers, {len(self.swaps)} transactions, "
                f"{len(self.failed_on_survivors())} failed requests on surviving members")
