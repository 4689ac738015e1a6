"""test_output_files.py: a command that writes a file never deletes or replaces another one.

Belongs here: files beside the target, and concurrent writers. Never here: full disks (test_faults.py).
"""

import os
import signal
import subprocess

import pytest

from cluster import wait_until
from migration import martlet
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
        os.kill(paused.process.pid, signal.SIGSTOP)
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
