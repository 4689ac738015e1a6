"""cleanup.py: what the cleanup of overwritten values costs, in bytes of log over a day and in another client's latency.

Belongs here: both experiments. Never here: moving the clocks (cleanup_clock.c), or the card's numbers (models.py).

The objects have about 7 kB, and an update changes 200 bytes of one. Servers have their default settings, and time
passes by moving their clocks. etcd has no cleanup, and is skipped. Needs root.

A day: one member has 1,000 objects. 24 times, each is updated, the history is compacted, and an hour passes. The log
that the updates and the compactions write counts for the updates, and the rest for the cleanup. Updates come 100 to
a transaction, which makes them cheap, and the cleanup's share large.

The card: three members have a modelled SD card each, and 4,000 objects, enough for the cleanup to cause a checkpoint.
Each object is updated, and the history is compacted. A client sends a small put to a follower every 50 ms: for 5 s,
and again after a day has passed, until the cleanup and its checkpoints have ended. Then the objects are updated and
compacted again, and the cleanup that `defrag` starts is timed.
"""

import base64
import http.client
import json
import os
import random
import struct
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any

from disks import models
from kubebench import PEER
from kubeload import parse_metrics, sh
from launch.flags import initial_cluster, member_flags
from launch.ports import HOST, free_port
from launch.processes import Failure, Process, clean_environment, wait_until

ROWS = {
    "day_update_bytes": ("log per object of 7 kB in a day, for its hourly updates", "B"),
    "day_cleanup_bytes": ("log per object of 7 kB in a day, for the cleanup", "B"),
    "cleanup_put_ms": ("SD card, longest small put during the cleanup", "ms"),
    "no_cleanup_put_ms": ("SD card, longest small put before the cleanup", "ms"),
    "defrag_cleanup_s": ("SD card, the cleanup that `defrag` starts", "s"),
}
LOG_BYTES = "etcd_disk_wal_write_bytes_total"
# More than the small puts write in two seconds, to the log and to one device.
QUIET_LOG_BYTES, QUIET_DEVICE_BYTES = 40_000, 1_500_000


def encoded(data: bytes) -> str:
    return base64.b64encode(data).decode()


def make_objects(count: int) -> list[bytes]:
    rng = random.Random(1)
    words = [rng.randbytes(rng.randint(3, 9)).hex().encode() for _ in range(150)]
    return [b'":"'.join(rng.choices(words, k=rng.randint(300, 620))) for _ in range(count)]


def fetch(port: int, path: str, body: str | None = None) -> str:
    with closing(http.client.HTTPConnection(HOST, port, timeout=60)) as connection:
        connection.request("POST" if body else "GET", path, body)
        response = connection.getresponse()
        text = response.read().decode()
    if response.status != 200:
        raise Failure(f"{path}: {text}")
    return text


def call(port: int, path: str, **fields: object) -> Any:
    return json.loads(fetch(port, f"/v3/{path}", json.dumps(fields)))


def wait_until_quiet(counter: Callable[[], float], slack: float, seconds: float) -> float:
    """Waits until the counter takes `seconds` to grow by `slack`; returns the time at which they began."""
    start = since = time.monotonic()
    last = counter()
    while time.monotonic() < since + seconds:
        time.sleep(0.1)
        if (count := counter()) > last + slack:
            last, since = count, time.monotonic()
        if since > start + 3600:
            raise Failure("the members are still writing after an hour")
    return since


class Cluster:
    """Members whose clocks move together. The stack ends them, and removes their disks."""

    def __init__(self, stack: ExitStack, binary: Path, library: Path, size: int, disk: models.Disk | None) -> None:
        work = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=library.parent)))
        self.shift, self.hours, self.rng = work / "shift", 0, random.Random(2)
        self.shift.write_bytes(bytes(8))
        self.homes = [work / f"m{n}" for n in range(size)]
        self.ports = [free_port(count=2) for _ in self.homes]
        self.written: dict[str, str] = {}
        environment = clean_environment() | {"LD_PRELOAD": str(library), "CLOCK_SHIFT_FILE": str(self.shift)}
        peers = {home.name: f"http://{HOST}:{port + 1}" for home, port in zip(self.homes, self.ports, strict=True)}
        members = []
        for home, port in zip(self.homes, self.ports, strict=True):
            home.mkdir()
            if disk:
                with tempfile.NamedTemporaryFile(dir=work) as image:
                    image.truncate(8 << 30)
                    sh("mkfs.ext4", "-q", "-E", "lazy_journal_init=1", image.name)
                    models.mount(image.name, home, disk, "loop,noinit_itable")
                stack.callback(sh, "umount", home)
            flags = member_flags(home.name, home / "data", f"http://{HOST}:{port}", peers[home.name],
                                 cluster=initial_cluster(peers.items()))
            members.append(Process([binary, *flags], home.with_suffix(".log"), environment=environment).start())
            stack.callback(members[-1].kill)
        wait_until(lambda: all(fetch(port, "/health") for port in self.ports), "the members' start", alive=members,
                   ignoring=(OSError, Failure))

    def port(self, of_leader: bool = True) -> int:
        def leads(port: int) -> bool:
            status = call(port, "maintenance/status")
            return bool(status["header"]["member_id"] == status.get("leader"))
        return wait_until(lambda: next((port for port in self.ports if leads(port) == of_leader), None), "a leader")

    def logged(self) -> float:
        return parse_metrics(fetch(self.ports[0], "/metrics"), LOG_BYTES)[LOG_BYTES]

    def device_bytes(self) -> float:
        """The mean over the members."""
        devices = [home.stat().st_dev for home in self.homes]
        stats = [Path(f"/sys/dev/block/{os.major(each)}:{os.minor(each)}/stat").read_text() for each in devices]
        return sum(int(stat.split()[6]) for stat in stats) * 512 / len(stats)

    def settle(self) -> None:
        wait_until_quiet(self.logged, QUIET_LOG_BYTES, 1)
        wait_until_quiet(self.device_bytes, QUIET_DEVICE_BYTES, 2)

    def write(self, objects: list[bytes]) -> None:
        """Writes a new version of each object, in random order, and compacts the history."""
        self.written = {encoded(b"/pods/%d" % n): encoded(objects[n] + self.rng.randbytes(100).hex().encode())
                        for n in self.rng.sample(range(len(objects)), len(objects))}
        puts = [{"request_put": {"key": key, "value": value}} for key, value in self.written.items()]
        leader = self.port()
        headers = [call(leader, "kv/txn", success=puts[at:at + 100])["header"] for at in range(0, len(puts), 100)]
        call(leader, "kv/compaction", revision=headers[-1]["revision"], physical=True)

    def advance(self, hours: int) -> None:
        self.hours += hours
        with self.shift.open("r+b") as file:
            file.write(struct.pack("q", self.hours * 3600))

    def longest_put_ms(self, wait: Callable[[], object]) -> float:
        follower, longest = self.port(of_leader=False), 0.0
        with ThreadPoolExecutor(1) as pool:
            waiting = pool.submit(wait)
            while not waiting.done():
                longest = max(longest, small_put_ms(follower))
                time.sleep(0.05)
            waiting.result()
        return longest

    def check(self, cleanup_bytes: float) -> None:
        """Fails unless a cleanup has rewritten the objects, and has changed none of them."""
        if cleanup_bytes < 2000 * len(self.written):
            raise Failure(f"{cleanup_bytes:.0f} bytes of log are too few for a cleanup of {len(self.written)} objects")
        found = call(self.ports[-1], "kv/range", key=encoded(b"/pods/"), range_end=encoded(b"/pods0"))["kvs"]
        if {item["key"]: item["value"] for item in found} != self.written:
            raise Failure("the objects differ after the cleanup")


def small_put_ms(port: int) -> float:
    began = time.monotonic()
    call(port, "kv/put", key=encoded(b"/lease"), value=encoded(b"renewed"))
    return (time.monotonic() - began) * 1000


def day(cluster: Cluster, objects: list[bytes]) -> dict[str, float]:
    cluster.write(objects)
    start, cleanup = cluster.logged(), 0.0
    for hour in range(1, 25):
        cluster.write(objects)
        before = cluster.logged()
        cluster.advance(hours=1)
        small_put_ms(cluster.port())
        wait_until_quiet(cluster.logged, 0, 1 if hour == 24 else 0.2)
        cleanup += cluster.logged() - before
    cluster.check(cleanup)
    return {"day_update_bytes": (cluster.logged() - start - cleanup) / len(objects),
            "day_cleanup_bytes": cleanup / len(objects)}


def card(cluster: Cluster, objects: list[bytes]) -> dict[str, float]:
    cluster.write(objects)
    cluster.write(objects)
    cluster.settle()
    otherwise = cluster.longest_put_ms(lambda: time.sleep(5))
    before = cluster.logged()
    cluster.advance(hours=24)
    during = cluster.longest_put_ms(cluster.settle)
    cluster.check(cluster.logged() - before)

    cluster.write(objects)
    cluster.settle()
    before, began = cluster.logged(), time.monotonic()
    call(cluster.port(), "maintenance/defragment")
    ended = wait_until_quiet(cluster.logged, QUIET_LOG_BYTES, 2)
    cluster.check(cluster.logged() - before)
    return {"cleanup_put_ms": during, "no_cleanup_put_ms": otherwise, "defrag_cleanup_s": ended - began}


def measure(servers: dict[str, Path], repeats: int, scale: float, work: Path) -> Iterator[tuple[str, dict[str, float]]]:
    library = work.resolve() / "cleanup_clock.so"
    subprocess.run(["cc", "-O2", "-shared", "-fPIC", "-o", library, Path(__file__).with_name("cleanup_clock.c")],
                   check=True)
    objects = make_objects(max(100, round(4000 * scale)))
    for name in [name for name in servers if name != PEER] * repeats:
        with ExitStack() as stack:
            figures = day(Cluster(stack, servers[name], library, 1, None), objects[:len(objects) // 4])
        with ExitStack() as stack:
            figures |= card(Cluster(stack, servers[name], library, 3, models.MODELS["card"]), objects)
        yield name, figures
