"""test_output_files.py: a command that writes a file never deletes or replaces another one.

Belongs here: files beside the target, concurrent writers, signals. Never here: full disks (test_faults.py).
"""

import os
import signal
import sqlite3
import subprocess
from contextlib import closing

import pytest

from cluster import wait_until
from migration import martlet, refused
from server import Server, binary

pytestmark = pytest.mark.martlet


def test_a_users_part_file_is_kept(server, tmp_path):
    downloads = [tmp_path / "saved.db.part", tmp_path / "exported.db.part"]
    for download in downloads:
        download.write_text("mine")
    martlet("snapshot", "save", tmp_path / "saved.db", f"--endpoints={server.endpoint}")
    martlet("export", tmp_path / "saved.db", f"--output={tmp_path / 'exported.db'}")
    assert {path: path.read_text() for path in tmp_path.glob("*.part")} == dict.fromkeys(downloads, "mine")


def test_overlapping_saves_share_no_file_and_keep_a_target_that_appeared(tmp_path):
    target = tmp_path / "out.db"
    with Server() as paused:
        command = [binary(), "snapshot", "save", target, f"--endpoints={paused.endpoint}"]
        paused.pause()
        try:
            saves = [subprocess.Popen(command, stderr=subprocess.PIPE, text=True) for _ in range(2)]
            wait_until(lambda: len(list(tmp_path.glob("*.part"))) == 2, "each save has a temporary file")
            target.write_text("mine")
        finally:
            os.kill(paused.process.pid, signal.SIGCONT)
        for save in saves:
            errors = save.communicate(timeout=60)[1]
            assert save.returncode == 1 and f"{target} exists" in errors, errors
    assert list(tmp_path.iterdir()) == [target] and target.read_text() == "mine"


def test_a_dangling_link_is_kept(server, tmp_path):
    link = tmp_path / "out.db"
    link.symlink_to("unmounted/out.db")
    refused("snapshot", "save", link, f"--endpoints={server.endpoint}", saying="exists")
    assert link.is_symlink()


@pytest.mark.parametrize("number", [signal.SIGHUP, signal.SIGINT, signal.SIGTERM], ids=lambda number: number.name)
@pytest.mark.parametrize("action", ["default", "ignore"])
def test_a_signal_leaves_no_temporary_file(tmp_path, number, action):
    target = tmp_path / "out.db"
    with Server() as paused:
        paused.pause()
        try:
            save = subprocess.Popen(["env", f"--{action}-signal={number.name}", binary(), "snapshot", "save", target,
                                     f"--endpoints={paused.endpoint}"])
            wait_until(lambda: list(tmp_path.glob("*.part")), "the save has started")
            save.send_signal(number)
        finally:
            os.kill(paused.process.pid, signal.SIGCONT)
        assert (save.wait(60), list(tmp_path.iterdir())) == ((-number, []) if action == "default" else (0, [target]))


def test_names_of_extreme_lengths(server, tmp_path):
    refused("snapshot", "save", "", f"--endpoints={server.endpoint}", saying="name of the output file is empty")
    longest = tmp_path / ("é" * 126 + ".db")
    martlet("snapshot", "save", longest, f"--endpoints={server.endpoint}")
    assert list(tmp_path.iterdir()) == [longest]


def test_the_wal_of_an_earlier_file_is_not_applied_to_a_snapshot(server, tmp_path):
    target, wal = tmp_path / "out.db", tmp_path / "out.db-wal"
    martlet("snapshot", "save", target, f"--endpoints={server.endpoint}")
    with closing(sqlite3.connect(target)) as database:
        database.executescript("PRAGMA journal_mode = WAL; CREATE TABLE t(a); VACUUM")
        stale = wal.read_bytes()
    target.unlink()
    wal.write_bytes(stale)
    martlet("snapshot", "save", target, f"--endpoints={server.endpoint}")
    (tmp_path / "latest").symlink_to(target)
    for name in (target, tmp_path / "latest"):
        refused("snapshot", "status", name, saying="out.db-wal is not part of the snapshot")
        refused("export", name, f"--output={tmp_path / 'exported'}", saying="out.db-wal is not part of the snapshot")
    wal.unlink()
    martlet("snapshot", "status", target)
