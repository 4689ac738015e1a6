"""test_archive_state.py: what a cluster knows of its archive, and the commands that rely on it.

Belongs here: lag, missing chains, other writers, `backup check`, `now` and `off`, the default restore, and JSON. Never
here: replay and damaged files (test_archive.py), clocks (test_archive_clock.py).
"""

from __future__ import annotations

import json
import os
import shutil
import signal
import subprocess
import time

import pytest

from archives import (
    CONTINUOUS,
    archiving,
    contents,
    metric,
    next_second,
    put_archived,
    restored,
    wait_archived,
    with_copy,
)
from auth import Auth
from client import Client
from cluster import Cluster, wait_until
from migration import martlet, refused, restore_flags
from server import Server

pytestmark = pytest.mark.martlet
# What the archive leaves free on a disk of its own.
SPARE_BYTES = 16 << 20


def flags(folder, *more):
    return [f"--martlet-backup-dir={folder}", *CONTINUOUS, *more]


def document(*arguments, status=0):
    return json.loads(martlet(*arguments, "--format=json", status=status).stdout)


def findings(endpoints):
    return [finding["id"] for finding in document("status", f"--endpoints={endpoints}", status=None)["findings"]]


def start(cluster, flags_of_members):
    for member, own in zip(cluster.members, flags_of_members, strict=True):
        member.flags += own
        member.start(wait=False)
    cluster.wait_agreed(cluster.members)


def test_check_proves_a_change_without_a_revision_and_now_takes_a_base(tmp_path):
    folder = tmp_path / "backups"
    with archiving(folder) as server, Client(server.endpoint) as client:
        at = f"--endpoints={server.endpoint}"
        revision = put_archived(client, folder, b"/a")
        shutil.copytree(folder, tmp_path / "stale")
        checked = document("backup", "check", at)
        assert checked["revision"] == revision == client.revision() and checked["place"] == str(folder)
        refused("backup", "check", tmp_path / "stale", "--wait=1s", at, saying="has not reached")
        assert document("backup", "now", at)["chain"] == checked["chain"]
        [timeline] = document("backup", "list", folder)["timelines"]
        assert [chain["bases"] for chain in timeline["chains"]] == [2]
        files = sorted(folder.glob("archive/*/*/*"))
        time.sleep(2.5)
        assert sorted(folder.glob("archive/*/*/*")) == files, "an idle cluster has written to its archive"
        refused("backup", "off", at, saying="without --martlet-backup-continuous first")
    verified = document("backup", "verify", folder)
    assert verified["ok"] and verified["default_restore"]["revision"] == revision
    made = document("snapshot", "restore", f"--from={folder}", f"--data-dir={tmp_path / 'new'}", "--bump-revision=7")
    assert (made["point"]["chain"], made["revision"]) == (checked["chain"], revision + 7)


def test_the_commands_need_an_archive_and_the_role_root():
    with Server() as server, Client(server.endpoint) as client:
        at = f"--endpoints={server.endpoint}"
        refused("backup", "check", at, saying="no member that responds has")
        assert metric(server, "lag_seconds") == 0
        auth = Auth(client)
        for user in ("root", "alice"):
            auth.add_user(user, "secret")
        auth.add_role("root")
        auth.grant_role("root", "root")
        auth.enable()
        for command in ("check", "now", "off"):
            refused("backup", command, at, "--user=alice:secret", saying="the role root")


@pytest.mark.cluster
def test_every_member_reports_the_lag_while_one_without_the_flags_leads(tmp_path):
    with Cluster(3, start=False) as cluster:
        start(cluster, [flags(tmp_path), flags(tmp_path), []])
        writer, other, bare = cluster.members
        cluster.hand_over(writer)
        wait_until(lambda: "archive" in findings(cluster.endpoints), "the finding")
        refused("backup", "check", f"--endpoints={other.endpoint}",
                saying=f"{bare.name} lacks --martlet-backup-continuous")
        revision = put_archived(cluster.client(writer), tmp_path, b"/a")
        time.sleep(2)  # A history stamp can follow a second later, and only this leader can archive it.
        wait_until(lambda: all(metric(member, "revision") == revision and metric(member, "lag_seconds") < 1
                               for member in cluster.members), "all members know the archive's revision")
        cluster.hand_over(bare)
        wait_until(lambda: metric(writer, "lag_seconds") < 1 and "archives nothing" in bare.log(), "the new turn")
        wait_until(lambda: cluster.client(bare).put(b"/b")
                   and all(metric(member, "lag_seconds") > 4 for member in cluster.members), "the lag on all members")
        refused("backup", "check", f"--endpoints={bare.endpoint}", saying=f"{bare.name} lacks")
        for member in (writer, other):
            member.flags = [flag for flag in member.flags if "backup" not in flag]
            member.restart()
        cluster.wait_agreed(cluster.members)
        martlet("backup", "off", f"--endpoints={cluster.endpoints}")
        wait_until(lambda: all(metric(member, "lag_seconds") == 0 for member in cluster.members), "no lag")
        wait_until(lambda: "archive" not in findings(cluster.endpoints), "no finding")


@pytest.mark.cluster
def test_the_check_fails_while_a_members_flags_are_unknown(tmp_path):
    with Cluster(3, flags=flags(tmp_path)) as cluster:
        leader, follower = cluster.members[cluster.leader()], cluster.members[cluster.follower()]
        martlet("backup", "check", f"--endpoints={leader.endpoint}")
        follower.stop()
        refused("backup", "check", f"--endpoints={leader.endpoint}", saying=f"{follower.name} does not respond")


@pytest.mark.cluster
def test_a_directory_that_is_not_shared_is_noticed_by_the_next_leader(tmp_path):
    with Cluster(3, start=False) as cluster:
        start(cluster, [flags(tmp_path / str(number)) for number in range(3)])
        leader, follower = cluster.members[cluster.leader()], cluster.members[cluster.follower()]
        martlet("backup", "check", f"--endpoints={leader.endpoint}")
        cluster.hand_over(follower)
        wait_until(lambda: "the same for all members" in follower.log(), "the alert")
        assert metric(follower, "gaps_total") >= 1


@pytest.mark.cluster
def test_members_with_their_own_chains_can_share_a_place(tmp_path):
    with Cluster(3, start=False) as cluster:
        start(cluster, [flags(tmp_path, "--martlet-backup-from=member")] * 3)
        martlet("backup", "now", f"--endpoints={cluster.endpoints}")
        cluster.members[cluster.follower()].stop()
        put_archived(cluster.client(cluster.leader()), tmp_path, b"/a")
        martlet("backup", "check", f"--endpoints={cluster.members[cluster.leader()].endpoint}")
        assert all(metric(member, "conflict") == metric(member, "gaps_total") == 0 for member in cluster.running)
    assert len(list((tmp_path / "archive").iterdir())) == 3
    martlet("backup", "verify", tmp_path)
    with restored(tmp_path) as client:
        assert contents(client) == {b"/a": b"v"}


def test_a_copy_that_wrote_into_the_chain_is_noticed_with_the_next_change(tmp_path):
    restore = ("snapshot", "restore", f"--from={tmp_path}", f"--data-dir={tmp_path / 'new'}")
    with with_copy(tmp_path, flags(tmp_path)) as (server, copy), Client(server.endpoint) as client:
        at = f"--endpoints={server.endpoint}"
        wait_until(lambda: "continuing the archive" in server.log(), "the original's turn")
        with Client(copy.start().endpoint) as other:
            put_archived(other, tmp_path, b"/a", b"copy")
            polluted = next_second()
            put_archived(other, tmp_path, b"/a", b"copy again")
            client.put(b"/a", b"original")
            martlet("backup", "check", at)
            assert metric(server, "gaps_total") == 1
            refused(*restore, f"--to={polluted}", saying="changes of another writer")
            put_archived(other, tmp_path, b"/a", b"copy once more")
        copy.stop()
        refused("backup", "verify", tmp_path, saying="at the same time")
        refused("backup", "check", "--wait=1s", at, saying="at the same time")
        wait_until(lambda: metric(server, "conflict") == 1, "the alert")
        assert "archive" in findings(server.endpoint)
        martlet("backup", "now", at)
        martlet("backup", "check", at)
        assert metric(server, "conflict") == 0
        martlet("undo", "/", f"--to={polluted}", "--dry-run", at)
        listing = martlet("history", "/", f"--source={tmp_path}")
        assert "a copy of the cluster made them" in listing.stdout + listing.stderr
    for point, expected in [((), {b"/a": b"original"}), (("--to=1",), {})]:
        with restored(tmp_path, *point) as client:
            assert contents(client) == expected


def test_a_second_restore_attempt_needs_no_timeline_and_blocks_nothing(tmp_path):
    with archiving(tmp_path) as server, Client(server.endpoint) as client:
        early, late, _ = (client.put(b"/a", value).header.revision for value in (b"1", b"2", b"3"))
    seen, timelines = 0, []
    for point, value in [(early, b"1"), (late, b"2")]:
        with restored(tmp_path, f"--to={point}", serving=flags(tmp_path)) as client:
            assert contents(client) == {b"/a": value}
            assert client.revision() > seen + 1_000_000, "clients of the earlier attempt would miss changes"
            earlier, seen = seen, client.put(b"/attempt", value).header.revision
            at = f"--endpoints={client.endpoint}"
            timelines.append(document("backup", "check", at)["timeline"])
            if earlier:
                assert "/attempt" in martlet("diff", "/", f"--from={earlier}", f"--timeline={timelines[0]}", at).stdout
                refused("undo", "/", f"--to={seen}", f"--timeline={timelines[0]}", at, saying="does not have revision")
    martlet("backup", "verify", tmp_path)
    with restored(tmp_path) as client:
        assert contents(client) == {b"/a": b"2", b"/attempt": b"2"}
        assert document("status", f"--endpoints={client.endpoint}", status=None)["members"][0]["archive"] is None


def test_a_newer_scheduled_backup_is_not_passed_over(tmp_path):
    with archiving(tmp_path) as server, Client(server.endpoint) as client:
        archived = put_archived(client, tmp_path, b"/a", b"archived")
        server.flags = [f"--martlet-backup-dir={tmp_path}", "--martlet-backup-interval=1s"]
        server.restart()
        last = client.wait_ready().put(b"/a", b"later").header.revision
        wait_until(lambda: list(tmp_path.glob(f"martlet-*Z-{last}-*.db")), "a scheduled backup")
    for file in tmp_path.glob("martlet-*.db"):
        # So that verify does not wait for the archive to catch up.
        parts = file.name.split("-")
        file.rename(tmp_path / "-".join([*parts[:2], "20260101T000000Z", *parts[3:]]))
    refused("snapshot", "restore", f"--from={tmp_path}", f"--data-dir={tmp_path / 'new'}", saying="restore that file")
    verified = document("backup", "verify", tmp_path, status=1)
    assert not verified["ok"] and not verified["faults"] and f"revision {last}" in verified["refusal"]
    with restored(tmp_path, f"--to={archived}") as client:
        assert contents(client) == {b"/a": b"archived"}


@pytest.mark.parametrize("loss", ["pages", "base", "log", "put back"])
def test_files_that_vanish_beneath_the_writer_are_a_gap_that_heals(tmp_path, loss):
    folder = tmp_path / "backups"
    with archiving(folder) as server, Client(server.endpoint) as client:
        put_archived(client, folder, b"/a")
        martlet("backup", "check", f"--endpoints={server.endpoint}")
        shutil.copytree(folder / "archive", tmp_path / "copy")
        put_archived(client, folder, b"/b")
        [chain] = (folder / "archive").iterdir()
        shutil.rmtree(folder / "archive" if loss == "put back" else chain / loss)
        if loss == "put back":
            (tmp_path / "copy").rename(folder / "archive")
        wait_until(lambda: client.put(b"/c") and metric(server, "gaps_total") > 0, "the alert")
        martlet("backup", "now", f"--endpoints={server.endpoint}")
        martlet("backup", "check", f"--endpoints={server.endpoint}")
    with restored(folder) as client:
        assert set(contents(client)) == {b"/a", b"/b", b"/c"}


def test_a_restart_of_the_original_or_of_its_stale_copy_is_a_conflict(tmp_path):
    with with_copy(tmp_path, flags(tmp_path)) as (server, copy), Client(server.endpoint) as client:
        # The first scheduled backup would otherwise come at any revision, and might be newer than the copy's archive.
        martlet("backup", "now", f"--endpoints={server.endpoint}")
        revision, _ = (put_archived(client, tmp_path, b"/a", value) for value in (b"original", b"later"))
        with Client(copy.start().endpoint) as other:
            other.put(b"/a", b"copy")
            martlet("backup", "check", f"--endpoints={copy.endpoint}")
        copy.stop()
        assert "another history reaches" in martlet("backup", "verify", tmp_path).stderr
        server.stop()
        for each in (server, copy):
            each.start()
            wait_until(lambda each=each: metric(each, "conflict") == 1, "the alert")
            refused("backup", "verify", tmp_path, saying="at the same time")
            if each is copy:
                copy.stop()
            martlet("backup", "now", f"--endpoints={server.endpoint}")
            martlet("backup", "check", f"--endpoints={server.endpoint}")
    with restored(tmp_path, f"--to={revision}") as client:
        assert contents(client) == {b"/a": b"original"}


def test_a_cluster_without_a_parent_raises_a_conflict_until_it_is_confirmed(tmp_path):
    with archiving(tmp_path) as server, Client(server.endpoint) as client:
        client.put(b"/first")
    with archiving(tmp_path) as server, Client(server.endpoint) as client:
        client.put(b"/second")
        wait_until(lambda: metric(server, "conflict") == 1, "the alert")
        refused("backup", "verify", tmp_path, saying="unrelated timelines")
        martlet("backup", "now", f"--endpoints={server.endpoint}")
        martlet("backup", "check", f"--endpoints={server.endpoint}")
        assert metric(server, "conflict") == 0


def test_a_chain_without_a_base_is_given_up_and_later_removed(tmp_path):
    with archiving(tmp_path, "--martlet-backup-retention=1s") as server, Client(server.endpoint) as client:
        wait_until(lambda: list(tmp_path.glob("archive/*/log/*")), "the cluster's record of its chain")
        server.stop()
        [interrupted] = (tmp_path / "archive").iterdir()
        for manifest in interrupted.glob("base/*"):
            manifest.unlink()
        server.start()
        wait_until(lambda: client.wait_ready().put(b"/b") and not interrupted.exists(), "its removal")
        assert metric(server, "gaps_total") == 1
        martlet("backup", "check", f"--endpoints={server.endpoint}")


def test_check_and_now_do_not_wait_for_a_long_objective(tmp_path):
    with archiving(tmp_path, "--martlet-backup-rpo=1h") as server:
        for command in ("check", "now"):
            martlet("backup", command, "--wait=30s", f"--endpoints={server.endpoint}")


def test_a_time_before_a_rollback_needs_a_source(tmp_path):
    with with_copy(tmp_path, flags(tmp_path)) as (server, copy), Client(server.endpoint) as client:
        put_archived(client, tmp_path, b"/discarded")
        point = next_second()
        put_archived(client, tmp_path, b"/later")
        server.stop()
        at = f"--endpoints={copy.start().endpoint}"
        wait_until(lambda: "put back from a copy" in martlet("history", "/", f"--since={point}", at).stderr,
                   "the warning")
        refused("undo", "/", f"--to={point}", "--yes", at, saying="put back from a copy")
        martlet("snapshot", "save", tmp_path / "after.db", at)
        refused("undo", "/", f"--to={point}", f"--from={tmp_path / 'after.db'}", "--yes", at, saying="an older backup")
        wait_until(lambda: "archived a base" in copy.log(), "the new base")
        martlet("undo", "/", f"--to={point}", f"--from={tmp_path}", "--yes", at)
        with Client(copy.endpoint) as other:
            assert set(contents(other)) == {b"/discarded"}


def test_a_rollback_is_recorded_before_the_new_base_is_complete(tmp_path):
    with with_copy(tmp_path, flags(tmp_path)) as (server, copy), Client(server.endpoint) as client:
        put_archived(client, tmp_path, b"/discarded")
        point = next_second()
        put_archived(client, tmp_path, b"/later")
        server.stop()
        copy.flags.append("--martlet-backup-bytes-per-second=1")
        at = f"--endpoints={copy.start().endpoint}"
        wait_until(lambda: "put back from a copy" in martlet("history", "/", f"--since={point}", at).stderr,
                   "the warning")
        assert "archived a base" not in copy.log()


def test_a_time_before_a_restore_that_kept_the_revisions_needs_a_source(tmp_path):
    with archiving(tmp_path) as server, Client(server.endpoint) as client:
        kept = put_archived(client, tmp_path, b"/a", b"kept")
        next_second()
        put_archived(client, tmp_path, b"/a", b"discarded")
        point = next_second()
        put_archived(client, tmp_path, b"/a", b"later")
    with restored(tmp_path, f"--to={kept}", "--bump-revision=0") as client:
        at = f"--endpoints={client.endpoint}"
        refused("undo", "/", f"--to={point}", "--yes", at, saying=f"name revision {kept}")
        martlet("undo", "/", f"--to={point}", f"--from={tmp_path}", "--yes", at)
        assert contents(client) == {b"/a": b"discarded"}
        martlet("snapshot", "save", tmp_path / "second.db", at)
    with Server(start=False) as second:
        martlet("snapshot", "restore", tmp_path / "second.db", "--bump-revision=0", *restore_flags(second))
        refused("undo", "/", f"--to={point}", "--yes", f"--endpoints={second.start().endpoint}", saying="was restored")


def test_a_process_that_was_reverted_to_a_snapshot_of_its_memory_starts_a_chain(tmp_path):
    place = tmp_path / "backups"
    with archiving(place) as server, Client(server.endpoint) as client, Server(flags(place), start=False) as future:
        martlet("backup", "check", f"--endpoints={server.endpoint}")
        put_archived(client, place, b"/a", b"before")
        # A copy plays the discarded future of the paused process, and the chain then gets its token back.
        server.pause()
        shutil.copytree(server.data_dir, future.data_dir, symlinks=True, dirs_exist_ok=True)
        [mark] = place.glob("archive/*/writer")
        token = mark.read_bytes()
        with Client(future.start().endpoint) as other:
            for _ in range(5):
                put_archived(other, place, b"/a", b"discarded")
        martlet("backup", "now", f"--endpoints={future.endpoint}")
        future.kill()
        mark.write_bytes(token)
        server.process.send_signal(signal.SIGCONT)
        client.put(b"/a", b"present")
        martlet("backup", "check", f"--endpoints={server.endpoint}")
        assert metric(server, "gaps_total") == 1
    with restored(place) as client:
        assert contents(client) == {b"/a": b"present"}


def test_a_member_that_archived_for_itself_reports_a_lag_without_its_flags(tmp_path):
    with archiving(tmp_path, "--martlet-backup-from=member", "--martlet-backup-rpo=3s") as server:
        at = f"--endpoints={server.endpoint}"
        martlet("backup", "check", at)
        assert metric(server, "rpo_seconds") == 3
        server.flags = []
        server.restart()
        wait_until(lambda: metric(server, "lag_seconds") > 1, "the lag")
        martlet("backup", "off", at)
        wait_until(lambda: metric(server, "lag_seconds") == 0, "the end of the lag")


@pytest.mark.cluster
def test_a_member_that_archives_for_itself_reports_a_lag_without_a_leader(tmp_path):
    with Cluster(3, flags=flags(tmp_path, "--martlet-backup-from=member")) as cluster:
        writer, *others = cluster.members
        martlet("backup", "check", f"--endpoints={writer.endpoint}")
        for member in others:
            member.kill()
        wait_until(lambda: metric(writer, "lag_seconds") > 2, "the lag")
        others[0].start()
        wait_until(lambda: metric(writer, "lag_seconds") < 1, "the end of the lag")


@pytest.mark.cluster
def test_status_reports_followers_whose_leader_has_never_archived(tmp_path):
    with Cluster(3, start=False) as cluster:
        cluster.members[0].start(wait=False)
        cluster.members[1].start(wait=False)
        cluster.wait_agreed(cluster.members[:2])
        cluster.members[2].flags += flags(tmp_path)
        cluster.members[2].start()
        wait_until(lambda: "No member writes it" in martlet("status", f"--endpoints={cluster.endpoints}",
                                                            status=None).stdout, "the finding")


def test_restore_checks_its_target_before_it_replays(tmp_path):
    with archiving(tmp_path / "backups") as server:
        message = refused("snapshot", "restore", f"--from={tmp_path / 'backups'}", f"--data-dir={server.data_dir}",
                          saying="not empty")
        assert "reading the base" not in message


@pytest.mark.parametrize("is_newest_corrupt", [False, True])
def test_a_full_disk_recovers_with_a_lower_retention(tmp_path, is_newest_corrupt):
    if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=64m", "martlet", tmp_path], check=False).returncode:
        pytest.skip("cannot mount here")
    try:
        with archiving(tmp_path) as server, Client(server.endpoint) as client:
            client.put(b"/large", os.urandom(1 << 20))
            for _ in range(3):
                martlet("backup", "now", f"--endpoints={server.endpoint}")
            if is_newest_corrupt:
                max(tmp_path.glob("archive/*/pages/*.pages")).write_bytes(b"")
            with (tmp_path / "other").open("wb") as file:
                os.posix_fallocate(file.fileno(), 0, shutil.disk_usage(tmp_path).free - SPARE_BYTES)
            last = client.put(b"/a", b"last").header.revision
            wait_until(lambda: "lower --martlet-backup-retention" in server.log(), "the failure")
            server.flags.append("--martlet-backup-retention=1s")
            server.restart()
            wait_archived(tmp_path, last)
        (tmp_path / "other").unlink()
        with restored(tmp_path) as client:
            assert client.get(b"/a").value == b"last"
    finally:
        subprocess.run(["umount", "-l", tmp_path], check=True)
