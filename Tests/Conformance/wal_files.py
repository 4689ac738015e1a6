"""wal_files.py: reads the frames and the bound of a stopped member's WAL, independently of the server.

Belongs here: positions in those files. Never here: records, or tests. Source of truth: WAL.md, "File format".
"""

from __future__ import annotations

import os
import struct
from pathlib import Path

BOUND = "prepare.tmp"
SECTOR_BYTES = 512
ZONES = 16


def frames(segment: Path) -> list[range]:
    """The consecutive frames from the start of a segment, by their headers alone."""
    found, offset = [], SECTOR_BYTES
    with segment.open("rb") as file:
        while header := os.pread(file.fileno(), 32, offset):
            size, sequence = struct.unpack("<8xI4xQ8x", header)
            if sequence != int(segment.stem, 16):
                break
            found.append(range(offset, offset + (32 + size + SECTOR_BYTES - 1) // SECTOR_BYTES * SECTOR_BYTES))
            offset = found[-1].stop
    return found


def bound(log: Path) -> int | None:
    """The zone that no frame reaches, if the directory has a valid bound."""
    data = (log / BOUND).read_bytes() if (log / BOUND).exists() else b""
    zone = int.from_bytes(data[16:24], "little")
    return zone if data.startswith(b"MARTLEND") and len(data) == 28 + zone % 4069 else None


def check_bound(log: Path) -> None:
    """A start would tolerate frames beyond the bound, but could then overlook their loss."""
    if (limit := bound(log)) is None:
        return
    for segment in log.glob("*.wal"):
        first = int(segment.stem, 16) * ZONES
        if first + ZONES >= limit and (found := frames(segment)):
            zone = first + found[-1].stop * ZONES // segment.stat().st_size
            assert zone < limit, f"{segment} has a frame in zone {zone}, and the bound is {limit}"
