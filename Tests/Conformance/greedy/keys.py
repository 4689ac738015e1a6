"""keys.py: sets of numbered keys with prebuilt values, and the requests that write and remove them.

Belongs here: shapes of data. Never here: sending (job.py).
"""

from __future__ import annotations

import random
from collections.abc import Iterator
from dataclasses import dataclass, replace

from client import op_put, op_txn, prefix_end
from schema import pb

MB = 1_000_000
_RANDOM = random.Random(0).randbytes(8 * MB)
_TEXT = b"".join(b'"field-%d":"some ordinary value",' % (number % 40) for number in range(50_000))


def incompressible(size: int, variant: int) -> bytes:
    """Consecutive variants have no bytes in common, so that they cannot be stored as deltas."""
    offset = variant * (size + 1) % (len(_RANDOM) - size)
    return _RANDOM[offset:offset + size]


def compressible(size: int, variant: int) -> bytes:
    return (b"%08d" % variant + _TEXT[:size])[:size]


@dataclass(frozen=True)
class Shape:
    count: int
    value_bytes: int
    is_compressible: bool = True
    key_padding: int = 0  # incompressible bytes at the end of each key

    def lightened(self) -> Shape:
        """Fewer keys for a short run. Large values still exceed the smallest default memory limit."""
        return replace(self, count=min(self.count, 20_000, 140 * MB // max(self.value_bytes, 1)))


@dataclass(frozen=True)
class KeySet:
    prefix: bytes
    shape: Shape

    @property
    def count(self) -> int:
        return self.shape.count

    @property
    def range(self) -> dict[str, bytes]:
        """The fields of a request for all keys."""
        return {"key": self.prefix, "range_end": prefix_end(self.prefix)}

    def key(self, number: int) -> bytes:
        return self._stem(number) + incompressible(self.shape.key_padding, number)

    def _stem(self, number: int) -> bytes:
        return b"%s%07d" % (self.prefix, number)

    def value(self, variant: int) -> bytes:
        return (compressible if self.shape.is_compressible else incompressible)(self.shape.value_bytes, variant)

    def _chunks(self, bytes_max: int) -> Iterator[range]:
        size = len(self.key(0)) + self.shape.value_bytes + 32
        step = min(max(bytes_max // size, 1), 1000)
        return (range(start, min(start + step, self.count)) for start in range(0, self.count, step))

    def write_chunks(self) -> Iterator[range]:
        """The numbers of the keys, in parts of about 1 MB at most."""
        return self._chunks(MB)

    def puts(self, numbers: range, lease: int) -> pb.TxnRequest:
        """Nesting fits 1,000 puts into the default limit of operations."""
        puts = [op_put(self.key(number), self.value(number), lease=lease) for number in numbers]
        return pb.TxnRequest(success=[op_txn(success=puts[at:at + 100]) for at in range(0, len(puts), 100)])

    def removals(self) -> Iterator[pb.DeleteRangeRequest]:
        """Deletions that are too small to count as mass deletions."""
        for chunk in self._chunks(2 * MB):
            yield pb.DeleteRangeRequest(key=self._stem(chunk.start), range_end=self._stem(chunk.stop))


# Loaded on first use and never changed, so that readers know what to expect. Together they store about 70 MB.
SHARED = {
    "small": Shape(60_000, 100),
    "long": Shape(1_500, 10, key_padding=4_000),
    "compressible": Shape(300, MB),
    "incompressible": Shape(40, MB, is_compressible=False),
}
