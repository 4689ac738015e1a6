"""cold_cache.py: what clients see of a member whose database file is not cached, on the modelled cloud volume.

A single member is filled with 61,000 objects of 7 kB, in another order than that of their keys, and stopped. Each case
starts it from a copy of that disk, with an empty page cache. The WAL is on the same disk, and its reads count too.

  lists    As soon as the member serves, one client lists all objects in pages of 10,000, as an API server does.
           Another gets a random object every 20 ms. Reads and time count from the start of the process.
  limited  The same in a memory cgroup that is smaller than the database. Most objects then need a read of their own,
           so only the first tenth of them is listed, in pages of 500. Reads and time count from the first page.
           etcd gets its limit only once it serves, because it needs minutes to start under it.
  sender   The database file of the running member is evicted, and a learner on the host's disk copies it. A client
           sends a small put every 20 ms. etcd is left out, because a file that is mapped cannot be evicted.
"""

import base64
import json
import os
import random
import shutil
import statistics
import subprocess
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

from conditions import gateway
from disks.volume import Reads, Volume
from kubebench import PEER, TOOLS
from launch import cgroups
from launch.flags import member_flags
from launch.ports import HOST, free_port
from launch.processes import Failure, Process, clean_environment, wait_until

OBJECTS, OBJECT_BYTES = 61_000, 7000
LIMIT_BYTES = 192 << 20
PAGE_KEYS = 500

CASES = {"lists": "cold start and a list of all objects", "limited": "list of a tenth, with 192 MiB of memory",
         "sender": "copy for a new member, from a cold cache"}
ROWS: dict[str, tuple[str, str]] = {
    f"{case}_{key}": (f"{title}: {name.format('put' if case == 'sender' else 'get')}", unit)
    for case, title in CASES.items()
    for key, name, unit in [
        ("reads", "read requests", ""), ("disk", "disk time of the reads", "s"), ("elapsed", "elapsed time", "s"),
        ("median", "another client's median {}", "ms"), ("longest", "another client's longest {}", "ms")]}

Figures = dict[str, float]


def key_of(number: int) -> str:
    """As in shapes.go."""
    mixed = number * 2654435761 % 2**32
    return f"/registry/pods/team-{mixed % 200:03}/worker-{mixed:08x}-{number}"


class Member:
    def __init__(self, binary: Path, data: Path, log: Path) -> None:
        self.binary, self.data, self.log = binary, data, log
        self.port = free_port(count=2)
        self.url, self.peer_url = (f"http://{HOST}:{self.port + offset}" for offset in (0, 1))
        self.entry = f"{log.stem}={self.peer_url}"

    @contextmanager
    def running(self, launcher: Sequence[str] = (), joins: "Member | None" = None) -> Iterator[Process]:
        """Yields once the member serves an object, or the lack of it."""
        flags = member_flags(self.log.stem, self.data, self.url, self.peer_url, state="existing" if joins else "new",
                             cluster=f"{self.entry},{joins.entry}" if joins else self.entry)
        process = Process([*launcher, self.binary, *flags, f"--quota-backend-bytes={8 << 30}"], self.log,
                          environment=clean_environment()).start()
        try:
            wait_until(lambda: self.call("kv/range", key="eA==", serializable=bool(joins)), "the member serves", 900,
                       interval=0.02, alive=[process], ignoring=(OSError, Failure))
            yield process
        finally:
            process.kill()

    def call(self, path: str, **body: object) -> dict[str, Any]:
        return gateway.call(self.port, path, body)

    def get(self, number: int, serializable: bool = False) -> bool:
        found = self.call("kv/range", key=base64.b64encode(key_of(number).encode()).decode(), serializable=serializable)
        return [len(base64.b64decode(kv["value"])) for kv in found.get("kvs", [])] == [OBJECT_BYTES]


@contextmanager
def bystander(request: Callable[[], object]) -> Iterator[list[float]]:
    """Repeats a request, which must have a true result, and collects its latencies in ms."""
    latencies: list[float] = []
    done = threading.Event()

    def repeat() -> None:
        while not latencies or not done.wait(0.02):
            begin = time.monotonic()
            if not request():
                raise Failure("the other client got a wrong result")
            latencies.append((time.monotonic() - begin) * 1000)
    with ThreadPoolExecutor(1) as pool:
        future = pool.submit(repeat)
        try:
            yield latencies
        finally:
            done.set()
        future.result()


class Store:
    """One server's filled disk, and the cases."""

    def __init__(self, binary: Path, objects: int, work: Path) -> None:
        work.mkdir()
        self.objects, self.work, self.volume = objects, work, Volume(work / "disk")
        self.member = Member(binary, self.volume.path / "data", work / "first.log")
        self.random = random.Random(1)
        with self.volume.fast(), self.member.running() as process:
            self.shapes(process, "load")
            process.stop(120)

    def shapes(self, process: Process, phase: str) -> None:
        line = json.loads(subprocess.check_output(
            [TOOLS / "shapes", f"-endpoints={self.member.url}", f"-pids={process.child.pid}", f"-keys={self.objects}",
             f"-size={OBJECT_BYTES}", phase]))
        if "error" in line or line["n"] != self.objects:
            raise Failure(f"shapes: {line}")

    def get_any(self) -> bool:
        return self.member.get(self.random.randrange(self.objects))

    def figures(self, case: str, begin: float, before: Reads, latencies: list[float]) -> Figures:
        reads = self.volume.reads()
        return {f"{case}_reads": reads.requests - before.requests, f"{case}_disk": reads.seconds - before.seconds,
                f"{case}_elapsed": time.monotonic() - begin, f"{case}_median": statistics.median(latencies),
                f"{case}_longest": max(latencies)}

    def lists(self, sends: bool) -> Figures:
        with self.volume.cold("cloud"):
            begin, before = time.monotonic(), self.volume.reads()
            with self.member.running() as process:
                with bystander(self.get_any) as latencies:
                    self.shapes(process, "list")
                return self.figures("lists", begin, before, latencies) | (self.sender() if sends else {})

    def limited(self, starts_limited: bool) -> Figures:
        keys = sorted(map(key_of, range(self.objects)))
        with ExitStack() as cleanup:
            [group] = cgroups.create([LIMIT_BYTES if starts_limited else 1 << 40], cleanup)
            with self.volume.cold("cloud"), self.member.running(group.launcher()):
                group.set_limit(LIMIT_BYTES)
                begin, before = time.monotonic(), self.volume.reads()
                with bystander(self.get_any) as latencies:
                    for first in range(0, self.objects // 10, PAGE_KEYS):
                        self.page(keys[first:first + PAGE_KEYS])
                return self.figures("limited", begin, before, latencies)

    def page(self, keys: list[str]) -> None:
        lines = subprocess.check_output(
            [TOOLS / "etcdctl", f"--endpoints={self.member.url}", "--command-timeout=10m", "get", keys[0],
             "/registry/pods0", f"--limit={PAGE_KEYS}"], text=True, env=clean_environment()).splitlines()
        if lines[::2] != keys:
            raise Failure(f"the page from {keys[0]} has other keys")

    def sender(self) -> Figures:
        learner = Member(self.member.binary, self.work / "learner", self.work / "learner.log")
        self.member.call("cluster/member/add", peerURLs=[learner.peer_url], isLearner=True)
        [path] = (meta.with_name("db") for meta in self.member.data.rglob("db.meta"))
        with path.open("rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        begin, before = time.monotonic(), self.volume.reads()
        with (bystander(lambda: self.member.call("kv/put", key="bGVhc2U=", value="eA==")) as latencies,
              learner.running(joins=self.member) as process):
            wait_until(lambda: learner.get(self.objects - 1, serializable=True), "the copy is complete", 900,
                       alive=[process], ignoring=(OSError, Failure))
        figures = self.figures("sender", begin, before, latencies)
        shutil.rmtree(learner.data)
        return figures


def measure(servers: dict[str, Path], repeats: int, scale: float, work: Path) -> Iterator[tuple[str, Figures]]:
    stores = {name: Store(binary, max(10, round(OBJECTS * scale)), work / str(number))
              for number, (name, binary) in enumerate(servers.items())}
    for _ in range(repeats):
        for name, store in stores.items():
            yield name, store.lists(sends=name != PEER) | store.limited(starts_limited=name != PEER)
