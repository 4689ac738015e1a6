"""log_start.py: what a member with a long-used WAL reads from an SD card at a cold start, and how long that takes.

Belongs here: aging the WAL, and the starts. Never here: the card (disks/), or a large database.

A single member overwrites one key with 388 MiB of random values, and compacts as it goes, so that its database stays
small and Martlet has recycled its segments. It is restarted, writes another 16 MiB at scale 1, and is killed. A copy of
that disk is started and stopped once more. Each disk is then mounted on the modelled card with an empty page cache.
A start lasts from the launch until a linearizable read returns the last write; the program itself is cached. The
reads are those of the whole device. Needs root.

etcd releases its WAL only behind a snapshot, and takes one after a number of entries. With values this large it would
never take one, so it gets a --snapshot-count that amounts to about 32 MiB.
"""

import base64
import http.client
import random
import struct
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from conditions import gateway
from disks.volume import Volume
from launch.flags import member_flags
from launch.ports import HOST, free_port
from launch.processes import Failure, Process, clean_environment, wait_until

ROWS = {
    "start_stop_s": ("SD card, cold start after a clean stop", "s"),
    "start_stop_mb": ("SD card, read by a cold start after a clean stop", "MB"),
    "start_crash_s": ("SD card, cold start after a crash", "s"),
    "start_crash_mb": ("SD card, read by a cold start after a crash", "MB"),
    "start_log_mb": ("SD card, log in use at that crash", "MB"),
}
AGING_MEBIBYTES, TAIL_MEBIBYTES = 388, 16
VALUE_BYTES = 256 << 10
SECTOR_BYTES = 512
KEY = base64.b64encode(b"key").decode()


def bytes_in_use(segment: Path) -> int:
    """Where the frames of one of Martlet's segments end; 0 for a spare. WAL.md has the format."""
    data = segment.read_bytes()
    end = SECTOR_BYTES
    while end < len(data):
        size, sequence = struct.unpack_from("<8xI4xQ", data, end)
        if sequence != int(segment.stem, 16):
            break
        end += (32 + size + SECTOR_BYTES - 1) // SECTOR_BYTES * SECTOR_BYTES
    return end if end > SECTOR_BYTES else 0


class Member:
    """One server, with its disk after each way of ending."""

    def __init__(self, binary: Path, folder: Path, is_etcd: bool) -> None:
        folder.mkdir()
        self.binary, self.folder = binary, folder
        self.flags = ["--snapshot-count=144"] if is_etcd else []
        self.port, self.peer_port = free_port(), free_port()
        self.volumes = {ending: Volume(folder / ending) for ending in ("stop", "crash")}
        self.random = random.Random(1)
        self.value: str | None = None
        self.log_bytes = 0

    def call(self, path: str, **body: object) -> dict[str, Any]:
        return gateway.call(self.port, path, body)

    @contextmanager
    def serving(self, volume: Volume) -> Iterator[Process]:
        """Starts the server, checks that it has the last write, and kills it afterward."""
        peer = f"http://{HOST}:{self.peer_port}"
        flags = member_flags("m", volume.path / "data", f"http://{HOST}:{self.port}", peer, cluster=f"m={peer}")
        process = Process([self.binary, *flags, *self.flags], self.folder / "member.log",
                          environment=clean_environment()).start()
        try:
            found = wait_until(lambda: self.call("kv/range", key=KEY), "the member serves", 300, interval=0.02,
                               alive=[process], ignoring=(OSError, http.client.HTTPException, Failure))
            if found.get("kvs", [{}])[0].get("value") != self.value:
                raise Failure(f"{self.binary} has lost its last write")
            yield process
        finally:
            process.kill()

    def write(self, mebibytes: float) -> None:
        for number in range(round(mebibytes * (1 << 20) / VALUE_BYTES)):
            self.value = base64.b64encode(self.random.randbytes(VALUE_BYTES)).decode()
            revision = self.call("kv/put", key=KEY, value=self.value)["header"]["revision"]
            if number % 8 == 7:
                self.call("kv/compaction", revision=revision, physical=True)

    def prepare(self, scale: float) -> None:
        crashed, stopped = self.volumes["crash"], self.volumes["stop"]
        with crashed.fast():
            with self.serving(crashed) as process:
                self.write(AGING_MEBIBYTES)
                process.stop(60)
            with self.serving(crashed):
                self.write(TAIL_MEBIBYTES * scale)
            self.log_bytes = sum(map(bytes_in_use, crashed.path.glob("data/member/martlet/log/*.wal")))
        subprocess.run(["cp", "--sparse=always", crashed.image, stopped.image], check=True)
        with stopped.fast(), self.serving(stopped) as process:
            process.stop(60)

    def start_cold(self) -> dict[str, float]:
        figures = {"start_log_mb": self.log_bytes / 1e6} if self.log_bytes else {}
        for ending, volume in self.volumes.items():
            with volume.cold("card"):
                began = time.monotonic()
                with self.serving(volume):
                    figures[f"start_{ending}_s"] = time.monotonic() - began
                    figures[f"start_{ending}_mb"] = volume.reads().megabytes
        return figures


def measure(servers: dict[str, Path], repeats: int, scale: float, work: Path) -> Iterator[tuple[str, dict[str, float]]]:
    members = {name: Member(binary, work / str(number), name == "etcd")
               for number, (name, binary) in enumerate(servers.items())}
    for member in members.values():
        member.prepare(scale)
    for _ in range(repeats):
        for name, member in members.items():
            yield name, member.start_cold()
