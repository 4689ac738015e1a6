"""fields.py: reads the top-level fields of a protobuf message without copying or decoding their contents.

Belongs here: the wire format, for responses of hundreds of megabytes. Source of truth for field numbers: schema.py.
"""

from __future__ import annotations

from collections import Counter


def varint(value: int) -> bytes:
    return bytes([value]) if value < 0x80 else bytes([value & 0x7F | 0x80]) + varint(value >> 7)


def _read_varint(data: memoryview | bytearray, offset: int) -> tuple[int, int]:
    value = shift = 0
    while (byte := data[offset]) >= 0x80:
        value |= (byte & 0x7F) << shift
        offset, shift = offset + 1, shift + 7
    return value | byte << shift, offset + 1


class Fields:
    """A message's integers, and the count, first and last of each field with a length. etcd uses no other types."""

    def __init__(self, data: memoryview) -> None:
        self.integers: Counter[int] = Counter()
        self.counts: Counter[int] = Counter()
        self.first: dict[int, memoryview] = {}
        self.last: dict[int, memoryview] = {}
        offset = 0
        while offset < len(data):
            tag, offset = _read_varint(data, offset)
            value, offset = _read_varint(data, offset)
            number = tag >> 3
            if tag & 7 == 0:
                self.integers[number] = value
            else:
                self.counts[number] += 1
                self.last[number] = data[offset:offset + value]
                self.first.setdefault(number, self.last[number])
                offset += value

    def message(self, number: int) -> Fields:
        """The last occurrence of a field, or an empty message."""
        return Fields(self.last.get(number, memoryview(b"")))

    @property
    def revision(self) -> int:
        """The revision in a response's header."""
        return self.message(1).integers[3]


class Abridger:
    """Collects a huge message in parts, and keeps only the beginning of each long top-level field.

    Holding hundreds of megabytes would cost the generator more CPU time than sending them costs the server.
    """

    FIELD_BYTES_MAX = 32_768

    def __init__(self, length: int) -> None:
        self.missing = length
        self.message = bytearray()
        self._skip = 0

    def consume(self, data: bytearray) -> None:
        """Removes from the front of `data` as much of the message as can be processed yet."""
        while self.missing:
            if self._skip:
                used = min(self._skip, len(data))
                self._skip -= used
            else:
                used = self._take_field(data)
            if not used:
                return
            del data[:used]
            self.missing -= used

    def _take_field(self, data: bytearray) -> int:
        try:
            tag, offset = _read_varint(data, 0)
            value, offset = _read_varint(data, offset)
        except IndexError:
            return 0
        kept = min(value, self.FIELD_BYTES_MAX) if tag & 7 else 0
        if offset + kept > len(data):
            return 0
        self.message += varint(tag) + varint(kept if tag & 7 else value) + data[offset:offset + kept]
        self._skip = value - kept if tag & 7 else 0
        return offset + kept
