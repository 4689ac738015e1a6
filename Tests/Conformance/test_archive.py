"""test_archive.py: continuous backup into a directory, and point-in-time recovery from it.

Belongs here: points, gaps, damaged files, timelines and retention. Never here: buckets (test_archive_s3.py).
"""

from __future__ import annotations

import re
import shutil
import threading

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
    windows,
    with_copy,
)
from auth import Auth
from client import Client
from cluster import Cluster, wait_until
from migration import martlet, refused, restore_flags
from objects import object_value
from server import Server

pytestmark = pytest.mark.martlet


def test_a_time_restores_the_keys_and_users_of_that_second(tmp_path):
    with archiving(tmp_path) as server, Client(server.endpoint) as client:
        client.put(b"/a", b"1")
        Auth(client).add_user("alice", "secret")
        next_second()
        before = next_second()
        Auth(client).delete_user("alice")
        client.put(b"/a", b"2")
        client.compact(client.put(b"/b", b"3").header.revision, physical=True)
    with restored(tmp_path, f"--to={before}") as client:
        assert contents(client) == {b"/a": b"1"} and Auth(client).users() == ["alice"]
        assert client.revision() > 1_000_000_000
    # The server was stopped before its objective was over.
    with restored(tmp_path) as client:
        assert contents(client) == {b"/a": b"2", b"/b": b"3"} and not Auth(client).users()


def test_every_revision_of_a_batch_is_restored_with_its_leases(tmp_path):
    with archiving(tmp_path) as server, Client(server.endpoint) as client:
        leases = [client.grant(3000).ID for _ in range(8)]
        for number, lease in enumerate(leases):
            client.put(b"/leased/%d" % number, lease=lease)
        first = client.revision()

        def write(number):
            client.put(b"/object", object_value(0, number, 4000))
            client.revoke(leases[number])

        threads = [threading.Thread(target=write, args=(number,)) for number in range(8)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        wait_archived(tmp_path, first + 16)
        for revision in range(first + 1, first + 16, 2):
            with restored(tmp_path, f"--to={revision}", "--bump-revision=0") as copy:
                assert copy.prefix(b"/").kvs == client.prefix(b"/", revision=revision).kvs
                assert all(copy.time_to_live(item.lease).grantedTTL == 3000 for item in copy.prefix(b"/leased").kvs)
                assert copy.put(b"/object", object_value(0, 9, 4000)).header.revision == revision + 1


@pytest.mark.parametrize("damage", ["missing", "truncated", "flipped", "swapped"])
def test_a_bad_log_file_is_named_with_the_last_point(tmp_path, damage):
    with archiving(tmp_path) as server, Client(server.endpoint) as client:
        good, bad, _ = (put_archived(client, tmp_path, b"/%d" % number) for number in range(3))
    files = sorted(tmp_path.glob("archive/*/log/*"))
    file = next(path for path in files if path.name.split("-")[2] == str(bad))
    data = file.read_bytes()
    file.unlink()
    if damage != "missing":
        file.write_bytes({"truncated": data[:-9], "flipped": data[:40] + bytes([data[40] ^ 1]) + data[41:],
                          "swapped": files[-1].read_bytes()}[damage])
    target = tmp_path / "restored"
    message = refused("snapshot", "restore", f"--from={tmp_path}", f"--data-dir={target}",
                      saying=f"can be restored is revision {good};")
    assert file.name[:20] in message and not target.exists()
    report = martlet("backup", "verify", tmp_path, status=1).stdout
    assert file.name[:20] in report and f"to {good} can be restored" in report
    with restored(tmp_path, f"--to={good}") as client:
        assert contents(client) == {b"/0": b"v"}


def test_a_restart_continues_and_a_lost_file_starts_a_base(tmp_path):
    with archiving(tmp_path) as server, Client(server.endpoint) as client:
        put_archived(client, tmp_path, b"/a")
        client.put(b"/b")
        server.kill()
        server.start()
        last = put_archived(client.wait_ready(), tmp_path, b"/c")
        assert windows(tmp_path) == [(1, last)] and metric(server, "gaps_total") == 0
        server.stop()
        min(tmp_path.glob("archive/*/log/*")).unlink()
        server.start()
        wait_archived(tmp_path, last)
        assert metric(server, "gaps_total") == 1 and "the archive has a gap" in server.log()
        shutil.rmtree(tmp_path / "archive")
        put_archived(client.wait_ready(), tmp_path, b"/d")
    with restored(tmp_path) as client:
        assert set(contents(client)) == {b"/a", b"/b", b"/c", b"/d"}


@pytest.mark.parametrize("writes", [0, 5])
def test_an_older_copy_of_the_data_directory_starts_another_chain(tmp_path, writes):
    folder = tmp_path / "backups"
    with archiving(folder) as server, Client(server.endpoint) as client:
        put_archived(client, folder, b"/kept")
        server.stop()
        shutil.copytree(server.data_dir, tmp_path / "copy", symlinks=True)
        server.start()
        put_archived(client.wait_ready(), folder, b"/lost")
        server.stop()
        shutil.rmtree(server.data_dir)
        shutil.move(tmp_path / "copy", server.data_dir)
        next_second()
        server.flags, flags = [], server.flags
        server.start()
        for _ in range(writes):
            client.wait_ready().put(b"/new")
        server.flags = flags
        server.restart()
        wait_until(lambda: "archived a base" in server.log(), "a new base")
        assert "older copy" in server.log()
        client.wait_ready().put(b"/new")
    with restored(folder) as client:
        assert set(contents(client)) == {b"/kept", b"/new"}
    martlet("backup", "verify", folder)


def test_a_restore_starts_a_timeline_and_an_unrelated_one_must_be_chosen(tmp_path):
    with archiving(tmp_path) as server, Client(server.endpoint) as client:
        early, fork, _ = (client.put(b"/a", value).header.revision for value in (b"1", b"2", b"3"))
    with restored(tmp_path, f"--to={fork}", serving=(f"--martlet-backup-dir={tmp_path}", *CONTINUOUS)) as client:
        put_archived(client, tmp_path, b"/b")
    listing = martlet("backup", "list", tmp_path).stdout
    parent = re.search(rf"restored from timeline (\w+) at revision {fork}", listing)[1]
    for flags, expected in [((), {b"/a": b"2", b"/b": b"v"}), ((f"--to={early}",), {b"/a": b"1"}),
                            ((f"--timeline={parent}",), {b"/a": b"3"})]:
        with restored(tmp_path, *flags) as client:
            assert contents(client) == expected
    restore = ("snapshot", "restore", f"--from={tmp_path}", f"--data-dir={tmp_path / 'new'}")
    warning = martlet(*restore[:3], f"--data-dir={tmp_path / 'newest'}").stderr
    assert f"lacks its changes up to revision {fork + 1}" in warning and f"--timeline={parent}" in warning
    with restored(tmp_path, f"--to={fork + 1}") as client:
        assert contents(client) == {b"/a": b"3"}
    refused(*restore, f"--to={fork + 2}", saying="does not have revision")
    refused(*restore, "--to=1d ago", saying="It has:\n  timeline")
    with archiving(tmp_path):
        refused(*restore, saying="unrelated timelines")


@pytest.mark.parametrize("is_new_timeline", [False, True])
def test_later_changes_without_a_base_are_not_passed_over(tmp_path, is_new_timeline):
    folder = tmp_path / "backups"
    with archiving(folder) as server, Client(server.endpoint) as client:
        kept = put_archived(client, folder, b"/a", b"1")
        server.stop()
        [older] = (folder / "archive").iterdir()
        if is_new_timeline:
            shutil.rmtree(server.data_dir)
            martlet("snapshot", "restore", f"--from={folder}", *restore_flags(server))
        older.rename(tmp_path / "aside")
        server.start()
        wait_until(lambda: windows(folder), "a base")
        put_archived(client.wait_ready(), folder, b"/a", b"2")
    [base] = folder.glob("archive/*/base/*")
    base.unlink()
    (tmp_path / "aside").rename(older)
    missing = f"{base.parents[1].name}/ has later changes"
    assert missing in martlet("backup", "list", folder).stdout
    refused("backup", "verify", folder, saying=missing)
    refused("snapshot", "restore", f"--from={folder}", f"--data-dir={tmp_path / 'new'}", saying=missing)
    with restored(folder, f"--timeline={older.name.split('-')[0]}", f"--to={kept}") as client:
        assert contents(client) == {b"/a": b"1"}


def test_the_chain_of_a_running_copy_is_not_taken_for_the_clusters(tmp_path):
    flags = [f"--martlet-backup-dir={tmp_path}", *CONTINUOUS]
    with with_copy(tmp_path, flags) as (server, copy), Client(server.endpoint) as client:
        [chain] = (tmp_path / "archive").iterdir()
        put_archived(client, tmp_path, b"/a", b"original")
        with Client(copy.start().endpoint) as other:
            wait_until(lambda: "archived a base" in copy.log(), "the copy's base")
            wait_until(lambda: client.put(b"/a", b"original") and other.put(b"/a", b"copy")
                       and "at the same time" in martlet("backup", "list", tmp_path).stdout, "both chains")
        copy.stop()
    refused("backup", "verify", tmp_path, saying="at the same time")
    refused("snapshot", "restore", f"--from={tmp_path}", f"--data-dir={tmp_path / 'new'}", saying=chain.name)
    with restored(tmp_path, f"--timeline={chain.name}") as client:
        assert contents(client) == {b"/a": b"original"}


def test_two_writers_of_one_chain_are_named(tmp_path):
    """Writers check the chain before each upload, so it takes two uploads at the same instant."""
    folder, other = tmp_path / "backups", tmp_path / "other"
    with with_copy(folder, [f"--martlet-backup-dir={other}", *CONTINUOUS]) as (server, copy):
        with Client(server.endpoint) as client:
            put_archived(client, folder, b"/a")
            martlet("backup", "check", f"--endpoints={server.endpoint}")
        server.stop()
        shutil.copytree(folder, tmp_path / "before")
        shutil.rmtree(copy.data_dir)
        shutil.copytree(server.data_dir, copy.data_dir, symlinks=True)
        copy.flags = server.flags
        for each in (server, copy):
            with Client(each.start().endpoint) as client:
                put_archived(client, folder, b"/a", each.endpoint.encode())
            each.stop()
            shutil.copytree(folder, other, dirs_exist_ok=True)
            shutil.rmtree(folder)
            shutil.copytree(tmp_path / "before", folder)
    refused("snapshot", "restore", f"--from={other}", f"--data-dir={tmp_path / 'new'}",
            saying="A copy of the data directory")


def test_retention_keeps_a_whole_chain_and_foreign_files(tmp_path):
    with archiving(tmp_path, "--martlet-backup-retention=1s") as server, Client(server.endpoint) as client:
        [chain] = (tmp_path / "archive").iterdir()
        foreign = [chain / folder / "0-notes.txt" for folder in ("log", "base", "pages")]
        for path in foreign:
            path.write_text("mine")
        wait_until(lambda: client.put(b"/a") and windows(tmp_path)[0][0] > 1, "the removal of the first base")
        last = client.put(b"/a", b"last").header.revision
    [(first, end)] = windows(tmp_path)
    assert end == last and all(path.exists() for path in foreign)
    martlet("backup", "verify", tmp_path)
    with restored(tmp_path, f"--to={first}") as client:
        assert contents(client) == {b"/a": b""}
    max(chain.glob("pages/*.pages")).write_bytes(b"")
    done = martlet("snapshot", "restore", f"--from={tmp_path}", f"--data-dir={tmp_path / 'new'}")
    assert "using an older base" in done.stderr


@pytest.mark.cluster
def test_a_cluster_is_restored_from_one_member(tmp_path):
    with archiving(tmp_path) as server, Client(server.endpoint) as client:
        client.put(b"/a", b"1")
    with Cluster(3, start=False) as cluster:
        first = cluster.members[0]
        martlet("snapshot", "restore", f"--from={tmp_path}", f"--data-dir={first.data_dir}", f"--name={first.name}",
                f"--initial-advertise-peer-urls={first.peer_url}")
        (tmp_path / "token").write_text("0123456789abcdef0123456789abcdef")
        peers = ",".join(member.peer_url for member in cluster.members)
        # The empty members come first: they must wait, and not bootstrap.
        for member in reversed(cluster.members):
            line = [word for word in member.command() if not word.startswith("--initial-cluster")]
            line += [f"--martlet-members={peers}", f"--martlet-join-token-file={tmp_path / 'token'}"]
            member.command = lambda line=line: line
            member.start(wait=False)
        cluster.wait_agreed(cluster.members)
        assert all(contents(cluster.client(member)) == {b"/a": b"1"} for member in cluster.members)


@pytest.mark.parametrize(("flag", "need"), [
    ("--martlet-backup-continuous", "--martlet-backup-dir or --martlet-backup-s3"),
    ("--martlet-backup-rpo=5s", "--martlet-backup-continuous"),
    ("--martlet-backup-s3-encryption=AES256", "--martlet-backup-s3"),
])
def test_a_flag_that_would_do_nothing_is_refused(flag, need):
    with Server([flag], start=False) as server:
        assert server.start(wait=False).wait_exit() == 2 and f"needs {need}" in server.log()
