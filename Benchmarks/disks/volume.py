"""volume.py: a file system that is filled without delays, and then mounted cold on a modelled disk.
Belongs here: its image, and its read counters. Never here: the numbers of the disks (models.py), servers or load.

    volume = Volume(work / "m1")
    with volume.fast():
        ...  # fill volume.path
    with volume.cold("cloud"):
        ...  # start a server on volume.path
        print(volume.reads().seconds)
"""

import struct
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

# The lint checks this file as a script, without Benchmarks as its import root.
from disks import models  # type: ignore[import-not-found, unused-ignore]

OPTIONS = "loop,noinit_itable"


class Reads(NamedTuple):
    requests: int
    megabytes: float
    # The time for which these reads occupied the modelled disk.
    seconds: float


class Volume:
    """An ext4 image that is mounted at `path`, and kept beside it. Stop its users before a mount ends."""

    def __init__(self, path: Path, gigabytes: int = 16) -> None:
        self.path = path
        self.image, self.copy, self.counters = (Path(f"{path}.{suffix}") for suffix in ("image", "copy", "reads"))
        self.model = ""
        self.at_mount = (0, 0)
        path.mkdir()
        with self.image.open("wb") as image:
            image.truncate(gigabytes << 30)
        subprocess.run(["mkfs.ext4", "-q", "-E", "lazy_itable_init=1,lazy_journal_init=1", "-N", "10000", self.image],
                       check=True)

    @contextmanager
    def fast(self) -> Iterator[None]:
        """Mounts the image without delays, and keeps the changes."""
        models.mount(str(self.image), self.path, None, OPTIONS)
        try:
            yield
        finally:
            subprocess.run(["umount", self.path], check=True)

    @contextmanager
    def cold(self, model: str) -> Iterator[None]:
        """Mounts a copy with an empty page cache, and delays reads too. Every run thus starts from the same files."""
        subprocess.run(["cp", "--sparse=always", self.image, self.copy], check=True)
        try:
            models.mount(str(self.copy), self.path, models.MODELS[model], OPTIONS,
                         (models.READ_US[model], self.counters))
        finally:
            self.copy.unlink()
        try:
            self.model, self.at_mount = model, self.counts()
            yield
        finally:
            subprocess.run(["umount", self.path], check=True)
            self.counters.unlink()

    def counts(self) -> tuple[int, int]:
        requests, size = struct.unpack("qq", self.counters.read_bytes())
        return requests, size

    def reads(self) -> Reads:
        """What the disk has read since `cold` mounted it."""
        requests, size = (now - before for now, before in zip(self.counts(), self.at_mount, strict=True))
        microseconds = requests * models.READ_US[self.model] + size / models.MODELS[self.model].megabytes_per_second
        return Reads(requests, size / 1e6, microseconds / 1e6)
