"""disk_server.py: a process that serves recording disks as the files of a FUSE mount, and its client.

Belongs here: the FUSE protocol, and commands from the test. Never here: what a disk does (disk.py).
Source of truth for the messages: linux/fuse.h.

The server is a process of its own, in a mount namespace of its own. If it were the last to leave the namespace of the
members' file systems, it would have to unmount them, and would wait for its own responses.
"""

from __future__ import annotations

import errno
import gc
import mmap
import os
import select
import stat
import struct
import subprocess
import sys
from contextlib import suppress
from multiprocessing.connection import Connection, Pipe
from pathlib import Path

from power.disk import BLOCK_BYTES, DISK_BYTES, Disk, Fault, Survival

LOOKUP, FORGET, GETATTR, OPEN, READ, WRITE, STATFS, RELEASE, FSYNC = 1, 2, 3, 14, 15, 16, 17, 18, 20
INIT, INTERRUPT, BATCH_FORGET = 26, 36, 42
BIG_WRITES, MAX_PAGES, DIRECT_IO = 1 << 5, 1 << 22, 1
ROOT = 1
REQUEST_HEADER = struct.Struct("IIQQ16x")  # length, operation, request ID, node
RESPONSE_HEADER = struct.Struct("IiQ")  # length, error, request ID
TRANSFER = struct.Struct("8xQI20x")  # offset, size
TRANSFER_BYTES_MAX = 1 << 20
CACHE_SECONDS = 3600
# A stall ends after this long without any request, so that a killed test leaves no process waiting for its disk.
STALL_SECONDS_MAX = 120


def map_clock(descriptor: int) -> memoryview:
    return memoryview(mmap.mmap(descriptor, 8)).cast("q")


class Disks:
    """Starts the server. Each disk is a number, which also names its file in `folder`."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        folder.mkdir()
        device, clock = os.open("/dev/fuse", os.O_RDWR), os.memfd_create("clock")
        os.ftruncate(clock, 8)
        self._clock = map_clock(clock)
        self._connection, theirs = Pipe()
        options = f"fd={device},rootmode={stat.S_IFDIR:o},user_id=0,group_id=0"
        subprocess.run(["mount", "-i", "-t", "fuse", "-o", options, "disks", folder], pass_fds=[device], check=True)
        shared = [device, clock, theirs.fileno()]
        subprocess.Popen(["unshare", "--mount", sys.executable, "-m", __name__, *map(str, shared)], pass_fds=shared)
        os.close(device)
        theirs.close()

    @property
    def now(self) -> int:
        return self._clock[0]

    def path(self, disk: int) -> Path:
        return self.folder / str(disk)

    def call(self, command, *arguments):
        """Runs a command of `DiskServer` in its process. Only the main thread may call this."""
        self._connection.send((command.__name__, arguments))
        return self._connection.recv()


class DiskServer:
    def __init__(self, device: int, clock: memoryview) -> None:
        self.device, self.clock = device, clock
        self.disks: dict[int, Disk] = {}
        self.stalled_flushes: list[tuple[int, int]] = []  # request ID and disk

    def tick(self) -> int:
        self.clock[0] += 1
        return self.clock[0]

    # -- commands ---------------------------------------------------------------------------

    def create(self, disk: Disk | None = None) -> int:
        """A new disk, whose number is the moment of its creation."""
        self.disks[number := self.tick()] = disk or Disk()
        return number

    def rebuild(self, number: int, moment: int, survival: Survival, seed: int) -> int:
        return self.create(self.disks[number].after_power_failure(moment, survival, seed))

    def delete(self, number: int) -> None:
        del self.disks[number]

    def flushes_by_shape(self, number: int, begin: int, end: int) -> dict[tuple[int, ...], list[int]]:
        return self.disks[number].flushes_by_shape(begin, end)

    def flush_count(self, number: int) -> int:
        return len(self.disks[number].flushes)

    def inject(self, number: int, fault: Fault) -> None:
        self.disks[number].fault = fault

    def stall(self, number: int) -> None:
        """No flush completes until the repair."""
        self.disks[number].is_stalled = True

    def hits(self, number: int) -> int:
        """The number of requests that the present fault or stall has affected."""
        fault = self.disks[number].fault
        return (fault.hits if fault else 0) + sum(disk == number for _, disk in self.stalled_flushes)

    def repair(self, number: int) -> None:
        self.disks[number].fault, self.disks[number].is_stalled = None, False
        waiting, self.stalled_flushes = self.stalled_flushes, []
        for request, disk in waiting:
            self.flush(request, disk)

    # -- FUSE -------------------------------------------------------------------------------

    def run(self, commands: Connection) -> None:
        buffer = memoryview(bytearray(TRANSFER_BYTES_MAX + BLOCK_BYTES))
        while True:
            ready, _, _ = select.select([self.device, commands], [], [], STALL_SECONDS_MAX)
            if not ready:
                for _, disk in self.stalled_flushes:
                    self.repair(disk)
            if self.device in ready:
                self.serve(buffer[:os.readv(self.device, [buffer])])
            if commands in ready:
                name, arguments = commands.recv()
                commands.send(getattr(self, name)(*arguments))

    def respond(self, request: int, *parts: bytes, error: int = 0) -> None:
        header = RESPONSE_HEADER.pack(RESPONSE_HEADER.size + sum(map(len, parts)), -error, request)
        with suppress(FileNotFoundError):  # The kernel has canceled the request.
            os.writev(self.device, [header, *parts])

    def serve(self, message: memoryview) -> None:
        _, operation, request, node = REQUEST_HEADER.unpack_from(message)
        body, number = message[REQUEST_HEADER.size:], node - ROOT
        if operation in (READ, WRITE, FSYNC) and number not in self.disks:
            self.respond(request, error=errno.EIO)
        elif operation == READ:
            parts = self.disks[number].read(*TRANSFER.unpack_from(body))
            self.respond(request, *parts or [], error=errno.EIO if parts is None else 0)
        elif operation == WRITE:
            offset, size = TRANSFER.unpack_from(body)
            if self.disks[number].write(self.tick(), offset, bytes(body[TRANSFER.size:])):
                self.respond(request, struct.pack("I4x", size))
            else:
                self.respond(request, error=errno.EIO)
        elif operation == FSYNC:
            self.flush(request, number)
        elif operation not in (FORGET, BATCH_FORGET, INTERRUPT):  # These get no response.
            self.serve_metadata(operation, request, node, bytes(body))

    def flush(self, request: int, number: int) -> None:
        if self.disks[number].is_stalled:
            self.stalled_flushes.append((request, number))
        else:
            self.respond(request, error=0 if self.disks[number].flush(self.tick()) else errno.EIO)

    def serve_metadata(self, operation: int, request: int, node: int, body: bytes) -> None:
        if operation == INIT:
            self.respond(request, struct.pack(
                "4I4xIIH34x", 7, 31, 0, BIG_WRITES | MAX_PAGES, TRANSFER_BYTES_MAX, 1,
                TRANSFER_BYTES_MAX // mmap.PAGESIZE))
        elif operation == LOOKUP:
            name = body.rstrip(b"\0")
            if name.isdigit() and int(name) in self.disks:
                node = ROOT + int(name)
                self.respond(request, struct.pack("4Q8x", node, 0, CACHE_SECONDS, CACHE_SECONDS), attributes(node))
            else:
                self.respond(request, error=errno.ENOENT)
        elif operation == GETATTR:
            self.respond(request, struct.pack("Q8x", CACHE_SECONDS), attributes(node))
        elif operation == OPEN:
            self.respond(request, struct.pack("8xI4x", DIRECT_IO))
        elif operation == STATFS:
            self.respond(request, struct.pack("40x3I28x", BLOCK_BYTES, 255, BLOCK_BYTES))
        else:
            self.respond(request, error=0 if operation == RELEASE else errno.ENOSYS)


def attributes(node: int) -> bytes:
    mode, size = (stat.S_IFDIR | 0o700, 0) if node == ROOT else (stat.S_IFREG | 0o600, DISK_BYTES)
    return struct.pack("QQ44xII12xI4x", node, size, mode, 1, BLOCK_BYTES)


if __name__ == "__main__":
    gc.disable()  # There are no cycles, and each collection would visit every block of every disk.
    fuse_device, clock_file, connection = map(int, sys.argv[1:])
    with suppress(EOFError):
        DiskServer(fuse_device, map_clock(clock_file)).run(Connection(connection))
