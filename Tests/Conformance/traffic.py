"""traffic.py: clients that write, read and renew a lock's lease, and of whose requests none may fail.

Belongs here: their threads and the final check. Never here: clients that expect faults (test_forwarding_history.py).
Like etcd's own client, they repeat a request that was refused because users changed while it was under way.
"""

from __future__ import annotations

import itertools
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import Any

from client import Client
from cluster import wait_until
from guarded_cluster import settled

LOCK_SECONDS = 30


class Traffic:
    def __init__(self, clients: list[Client], pause: float = 0.05) -> None:
        self.clients, self.pause, self.done = clients, pause, threading.Event()
        self.threads: list[threading.Thread] = []
        self.failures: list[Exception] = []
        self.calls: list[tuple[float, float]] = []
        self.written: dict[bytes, int] = {}
        self.numbers = itertools.count()
        self.lease = settled(lambda: clients[0].grant(LOCK_SECONDS)).ID
        settled(lambda: clients[0].put(b"/lock", lease=self.lease))

    def __enter__(self) -> Traffic:
        self.stream = self.clients[-1].keepalive()
        self.repeat(self._renew)
        for client in self.clients:
            self.repeat(lambda client=client: self._write(client))
        return self

    def __exit__(self, *_: object) -> None:
        self.done.set()
        for thread in self.threads:
            thread.join()
        self.stream.close()

    def _renew(self) -> None:
        assert self.stream.ping(self.lease).TTL == LOCK_SECONDS

    def _write(self, client: Client) -> None:
        key = b"/traffic/%d" % next(self.numbers)
        self.written[key] = settled(lambda: client.put(key)).header.revision
        assert settled(lambda: client.get(key)).mod_revision == self.written[key]

    def repeat(self, call: Callable[[], object]) -> None:
        def run() -> None:
            while not self.done.wait(self.pause):
                start = time.monotonic()
                try:
                    call()
                except Exception as error:
                    return self.failures.append(error)
                self.calls.append((start, time.monotonic()))
        self.threads.append(threading.Thread(target=run))
        self.threads[-1].start()

    def progress(self) -> None:
        count = len(self.written)
        wait_until(lambda: self.failures or len(self.written) > count + 20, "more writes")
        assert not self.failures, self.failures

    def slowest(self, since: float) -> float:
        return max(end - start for start, end in self.calls if end >= since)

    def verify(self, client: Client) -> None:
        """Every write must be there exactly once, with its revision, and so must the lock."""
        assert not self.failures, self.failures
        found = client.prefix(b"/traffic/").kvs
        assert {kv.key: kv.create_revision for kv in found if kv.version == 1} == self.written
        assert client.get(b"/lock").lease == self.lease


@contextmanager
def reconnecting_writers(hosts: list[Any], connect: Callable[[Any], Client]) -> Iterator[None]:
    """Writes to each host, each time on a new connection with the current files. No write may fail."""
    done = threading.Event()

    def write(host: Any) -> int:
        count = 0
        while not done.wait(0.05):
            with connect(host) as client:
                client.put(host.name.encode(), b"%d" % count)
            count += 1
        return count

    with ThreadPoolExecutor() as pool:
        writers = [pool.submit(write, host) for host in hosts]
        try:
            yield
        finally:
            done.set()
        counts = [writer.result() for writer in writers]
        print(f"{sum(counts)} writes, none failed")
        assert min(counts) > 0
