"""extents.py: finds the blocks of a disk that hold given files, so that a fault can be limited to them.

Belongs here: the output of filefrag and btrfs. Never here: faults.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from pathlib import Path

from power.disk import BLOCK_BYTES
from power.host import Host, run

# The number of an extent, its blocks in the file, and its first and last block in the file system.
EXTENT = re.compile(r"^ *\d+: +\d+\.\. *\d+: +(\d+)\.\. *(\d+):", re.MULTILINE)
# The address and length of a chunk, and its first position on the device.
CHUNK = re.compile(r"CHUNK_ITEM (\d+)\).*?length (\d+).*?stripe 0 devid \d+ offset (\d+)", re.DOTALL)


def extents_of(host: Host, files: Iterable[Path]) -> list[range]:
    listing = run("filefrag", "-s", "-v", f"-b{BLOCK_BYTES}", *files)
    extents = [range(int(first), int(last) + 1) for first, last in EXTENT.findall(listing)]
    assert extents, f"filefrag lists no extent:\n{listing}"
    return on_btrfs_device(host, extents) if host.file_system.name == "btrfs" else extents


def on_btrfs_device(host: Host, extents: list[range]) -> list[range]:
    """btrfs reports addresses of its own, which its chunk tree maps to the device."""
    run("sync", "--file-system", host.root)
    tree = run("btrfs", "inspect-internal", "dump-tree", "-t", "chunk", host.image)
    mapped = []
    for numbers in CHUNK.findall(tree):
        address, length, position = (int(number) // BLOCK_BYTES for number in numbers)
        shift = position - address
        mapped += [range(extent.start + shift, extent.stop + shift) for extent in extents
                   if address <= extent.start < address + length]
    return mapped
