"""resource_limits.py: a disk that can be filled, and a server with few file descriptors.

Belongs here: what several test files share. Never here: tests (test_faults.py).
"""

from __future__ import annotations

import os
import random
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import grpc
import pytest

from client import Client
from server import Server

DISK_MIB = 512


@pytest.fixture
def small_disk(tmp_path: Path) -> Iterator[Path]:
    """A file system of its own, small enough to fill."""
    place = tmp_path / "disk"
    place.mkdir()
    done = subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={DISK_MIB}m", "martlet", place],
                          capture_output=True, text=True)
    if done.returncode != 0:
        pytest.skip(f"cannot mount here: {done.stderr.strip()}")
    yield place
    subprocess.run(["umount", "-l", place], check=True)


def fill(disk: Path, leave: int) -> Path:
    """A file that takes all but `leave` bytes of the disk."""
    ballast = disk / "ballast"
    with open(ballast, "wb") as file:
        # A server may prepare files in the background: what is free is asked until it holds.
        for _ in range(200):
            free = os.statvfs(disk).f_bavail * os.statvfs(disk).f_frsize
            taken = os.fstat(file.fileno()).st_blocks * 512
            wanted = max(1, taken + free - leave)
            file.truncate(wanted)  # less than before, if it took what the server needs
            try:
                os.posix_fallocate(file.fileno(), 0, wanted)
            except OSError:
                continue
            time.sleep(0.05)
            if os.statvfs(disk).f_bavail * os.statvfs(disk).f_frsize >= leave // 2:
                break
    return ballast


def write_until_refused(client: Client) -> dict[bytes, tuple[bytes, int]]:
    """Large puts until one fails; what was acknowledged: key -> (value, revision)."""
    chance, acknowledged = random.Random(7), {}
    for number in range(DISK_MIB * 4):
        key, value = b"full/%04d" % number, chance.randbytes(500_000)
        try:
            reply = client.put(key, value)
        except grpc.RpcError:
            return acknowledged
        acknowledged[key] = value, reply.header.revision
    raise AssertionError("the disk never filled up")


class FewDescriptors(Server):
    """A server that may have 200 files and connections open."""

    launcher = ["sh", "-c", 'ulimit -n 200 && exec "$@"', "sh"]
