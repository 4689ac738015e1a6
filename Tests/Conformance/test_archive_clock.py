"""test_archive_clock.py: times and retention on members whose wall clock is wrong.

Belongs here: real processes with shifted clocks. Never here: long sequences of faults (Tests/BackupTests).
"""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

import pytest

from archives import CONTINUOUS, archiving, contents, next_second, restored, wait_archived
from client import Client
from cluster import Cluster, wait_until
from migration import martlet, refused
from server import Server

pytestmark = pytest.mark.martlet
DAY = 86_400


@pytest.fixture(scope="module")
def library(tmp_path_factory):
    path = tmp_path_factory.mktemp("clock") / "wrong_clock.so"
    source = Path(__file__).with_name("wrong_clock.c")
    subprocess.run([shutil.which("cc") or "clang", "-shared", "-fPIC", "-O", "-o", path, source], check=True)
    return path


def shiftable(server, library):
    """Prepares a server that is not running, and returns the function that sets the error of its clock."""
    file = server.folder / "clock"
    server.launcher = ["env", f"LD_PRELOAD={library}", f"WRONG_CLOCK={file}"]

    def shift(seconds):
        file.with_suffix(".new").write_text(str(seconds))
        file.with_suffix(".new").rename(file)

    return shift


def started(server):
    server.start()
    wait_until(lambda: "archived a base" in server.log(), "the first base")
    return Client(server.endpoint)


@pytest.mark.parametrize("error", [3000, -2 * DAY, -30 * DAY])
def test_a_clock_that_is_wrong_for_one_write_costs_only_the_times_around_it(tmp_path, library, error):
    with Server([f"--martlet-backup-dir={tmp_path}", *CONTINUOUS], start=False) as server:
        shift = shiftable(server, library)
        with started(server) as client:
            early = next_second()
            first = client.put(b"/a", b"1").header.revision
            around = next_second()
            shift(error)
            wait_archived(tmp_path, client.put(b"/a", b"2").header.revision)
            shift(0)
            client.put(b"/a", b"3")
            late = next_second()
            wait_archived(tmp_path, client.delete(b"/a").header.revision)
            refused("undo", "/", f"--to={around}", "--yes", f"--endpoints={server.endpoint}",
                    saying=f"name one from {first} to {first + 1}")
            martlet("undo", "/", f"--to={late}", "--yes", f"--endpoints={server.endpoint}")
            assert contents(client) == {b"/a": b"3"}
    for point, expected in [(early, {}), (first, {b"/a": b"1"}), (late, {b"/a": b"3"})]:
        with restored(tmp_path, f"--to={point}") as client:
            assert contents(client) == expected
    martlet("backup", "verify", tmp_path)


@pytest.mark.parametrize("errors", [(3000, 0), (0, -2 * DAY)])
def test_clocks_that_differ_across_a_restart_put_earlier_times_in_doubt(tmp_path, library, errors):
    with Server([f"--martlet-backup-dir={tmp_path}", *CONTINUOUS], start=False) as server:
        shift = shiftable(server, library)
        with started(server) as client:
            for error in errors:
                server.stop()
                shift(error)
                server.start()
                client.wait_ready().put(b"/a", b"%d" % error)
            point = next_second()
            wait_archived(tmp_path, client.delete(b"/a").header.revision)
            refused("undo", "/", f"--to={point}", "--yes", f"--endpoints={server.endpoint}", saying="has jumped")
    refused("snapshot", "restore", f"--from={tmp_path}", f"--to={point}", f"--data-dir={tmp_path / 'new'}",
            saying="has jumped")
    assert "the clock jumped" in martlet("backup", "list", tmp_path).stdout


def test_a_clock_that_is_corrected_is_noticed_without_a_write(tmp_path, library):
    with Server([f"--martlet-backup-dir={tmp_path}", *CONTINUOUS], start=False) as server:
        shift = shiftable(server, library)
        with started(server) as client:
            server.stop()
            shift(3000)
            server.start()
            wait_archived(tmp_path, client.wait_ready().put(b"/a").header.revision)
            shift(0)
            wait_until(lambda: "the clock jumped" in martlet("backup", "list", tmp_path).stdout, "the record")
            refused("undo", "/", f"--to={next_second()}", "--yes", f"--endpoints={server.endpoint}",
                    saying="has jumped")


def test_a_cluster_whose_clock_differs_from_the_commands_is_not_trusted(library):
    with Server(start=False) as server:
        shiftable(server, library)(-600)
        with Client(server.start().endpoint) as client:
            point = next_second()
            client.put(b"/a")
            refused("undo", "/", f"--to={point}", "--yes", f"--endpoints={server.endpoint}",
                    saying="behind this machine")


@pytest.mark.cluster
def test_a_leader_that_the_others_outvote_records_no_time(library):
    with Cluster(3, start=False) as cluster:
        wrong = cluster.members[2]
        shiftable(wrong, library)(3000)
        for member in cluster.members:
            member.start(wait=False)
        cluster.wait_agreed(cluster.members)
        cluster.hand_over(wrong)

        def is_timed(leader):
            revision = cluster.client(leader).put(b"/a").header.revision
            query = f"SELECT count(time) FROM history WHERE mod_revision = {revision}"
            return martlet("shell", f"--endpoints={leader.endpoint}", "--format=csv", query).stdout.split()[-1] == "1"

        wait_until(lambda: not is_timed(wrong), "the leader has heard the other clocks")
        assert not is_timed(wrong)


def test_times_outside_of_the_record_are_refused(tmp_path):
    restore = ("snapshot", "restore", f"--from={tmp_path}", f"--data-dir={tmp_path / 'new'}")
    with archiving(tmp_path) as server, Client(server.endpoint) as client:
        wait_archived(tmp_path, client.put(b"/a", b"1").header.revision)
        refused("undo", "/", "--to=1h ago", "--yes", f"--endpoints={server.endpoint}", saying="does not have")
        idle = next_second()
        refused(*restore, f"--to={idle}", saying="may have made others")
    # A single node confirms the end of its archive when it stops.
    with restored(tmp_path, f"--to={idle}") as client:
        assert contents(client) == {b"/a": b"1"}
        refused("undo", "/", "--to=1h ago", "--yes", f"--endpoints={client.endpoint}", saying="before the first")
    next_second()
    refused(*restore, f"--to={next_second()}", saying="may have made others")
    martlet(*restore, "--to=now")
