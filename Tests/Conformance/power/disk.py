"""disk.py: a disk in memory that records its writes and flushes, and can be rebuilt as of any moment.

Belongs here: what a power failure leaves, and which requests a fault hits. Never here: FUSE (disk_server.py).

A moment is a value of one counter that all disks share. Each write and flush advances it.
"""

from __future__ import annotations

import enum
import random
from collections import defaultdict
from dataclasses import dataclass, field
from typing import NamedTuple

BLOCK_BYTES = 4096
SECTOR_BYTES = 512
DISK_BYTES = 1 << 30
# This block is never torn, because ext4's superblock in it has one checksum for two sectors.
SUPERBLOCK = 0
# Blocks are immutable, so disks share them. These two are equal, and are told apart by identity.
UNUSED = bytes(BLOCK_BYTES)
ZEROS = bytes(BLOCK_BYTES)


class Survival(enum.Enum):
    """Which of the unflushed writes survive a power failure."""

    NONE = "none"
    ALL = "all"
    BLOCKS = "random blocks"
    SECTORS = "random sectors"


class Request(enum.Flag):
    READ = enum.auto()
    WRITE = enum.auto()
    FIRST_WRITE = enum.auto()  # to a block that was never written, as on a thin volume whose pool is full
    FLUSH = enum.auto()


@dataclass
class Fault:
    """Requests that fail with EIO."""

    requests: Request
    is_lasting: bool
    after_flushes: int = 0  # the disk works until it has completed this many more
    extents: list[range] = field(default_factory=lambda: [range(DISK_BYTES // BLOCK_BYTES)])
    hits: int = 0

    def __str__(self) -> str:
        kinds = " or ".join(request.name.lower().replace("_", " ") for request in self.requests)
        return f"lasting {kinds} errors" if self.is_lasting else f"one {kinds} error"

    def strikes(self, request: Request, blocks: range | None = None) -> bool:
        if self.after_flushes:
            self.after_flushes -= request is Request.FLUSH
            return False
        if not request & self.requests or (self.hits and not self.is_lasting):
            return False
        if blocks and not any(blocks.start < extent.stop and extent.start < blocks.stop for extent in self.extents):
            return False
        self.hits += 1
        return True


class Write(NamedTuple):
    moment: int
    first: int
    blocks: list[bytes]


class Flush(NamedTuple):
    moment: int
    writes: list[Write]  # those since the previous flush


class Disk:
    def __init__(self, blocks: list[bytes] | None = None) -> None:
        self.initial = blocks or [UNUSED] * (DISK_BYTES // BLOCK_BYTES)
        self.current = self.initial.copy()
        self.flushes: list[Flush] = []
        self.unflushed: list[Write] = []
        self.fault: Fault | None = None
        self.is_stalled = False

    def read(self, offset: int, size: int) -> list[bytes] | None:
        """The data in parts, or None after an error."""
        span = blocks_of(offset, size)
        if self.fault and self.fault.strikes(Request.READ, span):
            return None
        blocks = self.current[span.start:span.stop]
        if offset % BLOCK_BYTES or size % BLOCK_BYTES:
            return [b"".join(blocks)[offset % BLOCK_BYTES:][:size]]
        return blocks

    def write(self, moment: int, offset: int, data: bytes) -> bool:
        span = blocks_of(offset, len(data))
        if self.fault:
            is_first = any(self.current[number] is UNUSED for number in span)
            if self.fault.strikes(Request.WRITE | Request.FIRST_WRITE if is_first else Request.WRITE, span):
                return False
        if before := offset % BLOCK_BYTES:
            data = self.current[span.start][:before] + data
        if used := len(data) % BLOCK_BYTES:
            data += self.current[span.stop - 1][used:]
        blocks = [ZEROS if data.startswith(ZEROS, at) else data[at:at + BLOCK_BYTES]
                  for at in range(0, len(data), BLOCK_BYTES)]
        self.current[span.start:span.stop] = blocks
        self.unflushed.append(Write(moment, span.start, blocks))
        return True

    def flush(self, moment: int) -> bool:
        if self.fault and self.fault.strikes(Request.FLUSH):
            return False
        self.flushes.append(Flush(moment, self.unflushed))
        self.unflushed = []
        return True

    def after_power_failure(self, moment: int, survival: Survival, seed: int) -> Disk:
        """A new disk with everything that was flushed until the moment, and some of the other writes until then."""
        blocks = self.initial.copy()
        cached = self.unflushed
        for flush in self.flushes:
            if flush.moment > moment:
                cached = flush.writes
                break
            for write in flush.writes:
                blocks[write.first:write.first + len(write.blocks)] = write.blocks
        chance = random.Random(seed)
        share = {Survival.NONE: 0, Survival.ALL: 1}.get(survival, chance.choice((0.1, 0.5, 0.9, 0.99)))
        for write in cached:
            if write.moment > moment:
                break
            for number, new in enumerate(write.blocks, write.first):
                if survival is Survival.SECTORS and number != SUPERBLOCK and new != (old := blocks[number]):
                    blocks[number] = b"".join((new if chance.random() < share else old)[at:at + SECTOR_BYTES]
                                              for at in range(0, BLOCK_BYTES, SECTOR_BYTES))
                elif chance.random() < share:
                    blocks[number] = new
        return Disk(blocks)

    def flushes_by_shape(self, begin: int, end: int) -> dict[tuple[int, ...], list[int]]:
        """The moments of a period's flushes, grouped by the rough size, number and position of their writes."""
        shapes = defaultdict(list)
        for moment, writes in self.flushes:
            if writes and begin < moment <= end:
                size = sum(len(write.blocks) for write in writes)
                shapes[size.bit_length() // 2, len(writes).bit_length(), writes[0].first >> 13].append(moment)
        return shapes


def blocks_of(offset: int, size: int) -> range:
    return range(offset // BLOCK_BYTES, -(-(offset + size) // BLOCK_BYTES))
