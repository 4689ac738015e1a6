"""test_wal_bound.py: a start reads little beyond the log in use, and still finds a frame behind lost blocks.

Belongs here: the WAL's bound in real processes, and across releases. Never here: every fault (WALBoundTests.swift).
"""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from client import Client
from cluster import wait_until
from layout import STORE, refusal
from releases import older_release
from server import Server, binary
from wal_files import bound, check_bound, frames

pytestmark = pytest.mark.martlet


def write_mebibytes(server: Server, count: int) -> None:
    with Client(server.endpoint) as client:
        for _ in range(count):
            client.put(b"k", os.urandom(1 << 20))


def lose_all_but_last_frame(log: Path) -> None:
    segment = min(log.glob("*.wal"))
    found = frames(segment)
    with segment.open("r+b") as file:
        file.seek(found[1].start)
        file.write(bytes(found[-1].start - found[1].start))


@pytest.mark.parametrize("kill", [False, True])
def test_a_start_skips_the_unused_space(kill: bool) -> None:
    with Server() as server:
        log = server.data_dir / STORE / "log"
        write_mebibytes(server, 1)
        wait_until(lambda: bound(log) and len(list(log.glob("*.wal"))) == 2, "a bound and a spare")
        server.kill() if kill else server.stop()
        server.start()
        read_bytes = int(Path(f"/proc/{server.pid}/io").read_text().split()[1])
        assert read_bytes < 32 << 20  # of 128 MiB in segments


def test_a_long_run_of_lost_blocks_is_refused() -> None:
    with Server() as server:
        log = server.data_dir / STORE / "log"
        write_mebibytes(server, 30)
        server.kill()
        assert bound(log)
        check_bound(log)
        lose_all_but_last_frame(log)
        assert "but a later one" in refusal(server)


@pytest.mark.target("upgrade")
def test_an_older_release_leaves_no_outdated_bound() -> None:
    with Server(executable=older_release()) as server:
        log = server.data_dir / STORE / "log"
        if not log.exists():
            pytest.skip("the older release needs another layout")
        for executable in (binary(), older_release()) * 2:
            server.kill()
            check_bound(log)
            server.executable = executable
            server.start()
            if executable == binary():
                wait_until(lambda: bound(log), "a bound")
            else:
                write_mebibytes(server, 20)
        with Client(server.endpoint) as client:
            assert client.get(b"k").version == 40
        server.kill()
        lose_all_but_last_frame(log)
        assert "but a later one" in refusal(server)
