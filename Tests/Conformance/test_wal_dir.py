"""test_wal_dir.py: the log on a disk of its own, and what a start says when one of the two disks is not there.

Belongs here: --wal-dir with real processes. Never here: every order of events (LogDirectoryTests.swift).
"""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from client import Client
from migration import etcdctl, martlet, refused, restore_flags
from server import Server

pytestmark = pytest.mark.martlet


@pytest.fixture
def member(tmp_path: Path) -> Iterator[Server]:
    """A member that was stopped, with one key and its log in `tmp_path`/wal."""
    server = Server([f"--wal-dir={tmp_path / 'wal'}"], data_dir=tmp_path / "data")
    with Client(server.endpoint) as client:
        client.put(b"a", b"1")
    server.stop()
    yield server
    server.close()


def value(server: Server) -> bytes:
    with Client(server.endpoint) as client:
        return client.get(b"a").value


def refuses(server: Server, *words: str) -> None:
    """A start ends with status 1 and such words."""
    server.start(wait=False)
    assert server.wait_exit() == 1, server.log()
    for word in words:
        assert word in server.log(), server.log()


def test_the_log_lies_there_and_is_found_without_the_flag(member: Server, tmp_path: Path) -> None:
    log = tmp_path / "wal" / "martlet-log"
    assert list(log.glob("*.wal")) and (member.data_dir / "member/martlet/log").is_file()
    member.start()
    assert value(member) == b"1"
    member.kill()
    member.flags = []
    member.start()
    assert value(member) == b"1" and list(log.glob("*.wal"))
    member.stop()
    # Commands on the directory follow it too.
    exported = tmp_path / "export.db"
    martlet("export", member.data_dir, f"--output={exported}")
    assert exported.stat().st_size > 0
    martlet("recover", f"--data-dir={member.data_dir}", "--yes", "--bump-revision=0")
    member.start()
    assert value(member) == b"1"


def test_a_disk_that_is_not_there_is_named_and_nothing_is_founded(member: Server, tmp_path: Path) -> None:
    wal, away = tmp_path / "wal", tmp_path / "away"
    wal.rename(away)
    refuses(member, str(wal / "martlet-log"), "is its disk mounted?")
    wal.mkdir()
    refuses(member, str(wal / "martlet-log"), "is its disk mounted?")
    assert not list(wal.iterdir())
    wal.rmdir()
    away.rename(wal)
    data = tmp_path / "data"
    data.rename(away)
    refuses(member, "has the log of a member", "is its disk mounted?")
    assert not data.exists()
    away.rename(data)
    member.start()
    assert value(member) == b"1"


def test_a_copy_is_not_taken_for_what_went_on(member: Server, tmp_path: Path) -> None:
    shutil.copytree(tmp_path / "data", tmp_path / "copy")
    member.start()
    with Server(member.flags, data_dir=tmp_path / "copy", start=False) as copy:
        refuses(copy, "another process")
        member.stop()
        refuses(copy, "was last used with " + str(member.data_dir))
    member.start()
    assert value(member) == b"1"


def test_the_log_moves_as_the_warning_says(tmp_path: Path) -> None:
    with Server(data_dir=tmp_path / "data") as server:
        with Client(server.endpoint) as client:
            client.put(b"a", b"1")
        server.stop()
        server.flags = [f"--wal-dir={tmp_path / 'wal'}"]
        server.start()
        source, target = tmp_path / "data/member/martlet/log", tmp_path / "wal" / "martlet-log"
        assert f"run mkdir -p {target.parent} && mv {source} {target}," in server.log() and source.is_dir()
        assert value(server) == b"1"
        server.stop()
        target.parent.mkdir()
        shutil.move(source, target)
        server.start()
        assert value(server) == b"1" and "mkdir -p" not in server.log()
        assert list(target.glob("*.wal")) and source.is_file()


def test_a_restored_member_has_its_log_there(member: Server, tmp_path: Path) -> None:
    member.start()
    etcdctl(member, "snapshot", "save", str(tmp_path / "snap.db"))
    with Server([f"--wal-dir={tmp_path / 'other'}"], data_dir=tmp_path / "restored", start=False) as server:
        refused("snapshot", "restore", tmp_path / "snap.db", *restore_flags(server),
                f"--wal-dir={tmp_path / 'wal'}", saying="has the log of a member")
        martlet("snapshot", "restore", tmp_path / "snap.db", *restore_flags(server), *server.flags)
        assert list((tmp_path / "other" / "martlet-log").glob("*.wal"))
        server.start()
        assert value(server) == b"1"
