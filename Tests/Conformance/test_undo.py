"""test_undo.py: `martlet history`, `diff` and `undo`.

Belongs here: times, plans, conflicts, interruptions, permissions and sources. Never here: a real API server
(test_undo_kubernetes.py), protected keys (test_undo_protection.py), the archive itself (test_archive.py).
"""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import threading
import time
from pathlib import Path

import pytest

import undoing
from archives import CONTINUOUS, archiving, contents, next_second, restored, wait_archived, windows
from auth import guarded
from client import Client, prefix_end
from cluster import Cluster, wait_until
from migration import etcdctl, martlet, refused, serving
from server import binary
from undoing import ORIGINAL, asking, fill, printed, run, wipe

private_plans = undoing.private_plans

pytestmark = pytest.mark.martlet


def test_a_deletion_is_found_undone_and_redone(tmp_path):
    with serving() as (server, client):
        before = fill(client)
        client.put(b"/apq", b"outside")
        moment = next_second()
        wipe(client)
        client.put(b"/app/03", b"newer")
        client.put(b"/app/new\n\x1b", b"x")
        damaged = contents(client)
        history = run(server, "history", "/app/", "--since", "10m", "ago")
        assert re.search(rf"UTC +{before + 2} +- +- +12 +/app/\*  <== MASS DELETION", history.stdout)
        assert "\x1b" not in history.stdout and len(history.stdout.splitlines()) <= 5
        assert printed(history.stderr, "back")[-3:] == ["--to", str(before + 1), "--deleted-only"]
        diff = run(server, "diff", "/app/", f"--from={moment}")
        assert "changed   /app/03\n" in diff.stdout and "1 created, 1 changed, 11 deleted" in diff.stderr
        assert f"revision {before + 1} (" in diff.stderr
        run(server, "undo", "/app/", f"--to={moment}", "--dry-run")
        run(server, "undo", "/app/", f"--to={moment}", stdin="no\n", status=1)
        assert contents(client) == damaged
        with client.watch() as stream:
            stream.create(b"/app/", prefix_end(b"/app/"))
            undone = run(server, "undo", "/app/", f"--to={moment}", stdin="yes\n").stdout
            assert len(stream.events(13)) == 13
        assert "Plan: 11 to recreate, 1 to revert, 1 to delete." in undone
        assert contents(client) == ORIGINAL | {b"/apq": b"outside"}
        assert "Written: 11 recreated, 1 reverted, 1 deleted." in undone
        assert undone.endswith("\nPut 12 keys back.\n")
        martlet(*printed(undone, "To undo this undo"), "--yes")
        assert contents(client) == damaged
        martlet(*printed(history.stderr, "back"), "--yes")
        assert contents(client) == ORIGINAL | damaged
        assert [file.name[:13] for file in (tmp_path / "tmp").iterdir()] == ["martlet-undo-"] * 3


def test_values_beyond_a_lowered_request_limit_are_skipped(tmp_path):
    """etcd's limit refuses the one, and gRPC's higher limit the other."""
    with serving(tmp_path / "data") as (_, client):
        before = fill(client, {b"/app/large": b"x" * 50_000, b"/app/huge": b"x" * 1_000_000, b"/app/small": b"x"})
        wipe(client)
    with serving(tmp_path / "data", flags=("--max-request-bytes=10000",)) as (server, client):
        undone = run(server, "undo", "/app/", f"--to={before}", "--yes", status=1)
        assert (undone.stdout + undone.stderr).count("larger than --max-request-bytes allows") == 2
        assert contents(client) == {b"/app/small": b"x"}


def test_times_are_local_and_the_history_view_has_them(monkeypatch):
    with serving() as (server, client):
        before = fill(client)
        moment = next_second()
        second = int(time.time())
        wipe(client)
        rows = run(server, "shell", "--format=csv", "SELECT DISTINCT time FROM history WHERE deleted").stdout
        assert moment[:-1].replace("T", " ") <= rows.split("\n")[1].strip('"') <= next_second()[:-1].replace("T", " ")
        monkeypatch.setenv("TZ", "XYZ-5:30")
        local = time.strftime("%H:%M:%S", time.gmtime(second + 19_800))
        said = run(server, "diff", "/app/", f"--from={local}").stderr
        assert re.search(rf'revision {before} \("{local}" is \S+ {local} \+05:30\)', said), said
        for typed, saying in [("soon", "expected a revision"), ("2999-01-01", "in the future"), ("", "not valid")]:
            refused("undo", "/app/", f"--to={typed}", f"--endpoints={server.endpoint}", saying=saying, status=2)
        refused("undo", "/app/", "--to=99", f"--endpoints={server.endpoint}", saying="in the future")
        refused("history", "/app/\udcff", f"--endpoints={server.endpoint}", saying="not valid UTF-8", status=2)


@pytest.mark.parametrize(("zone", "typed", "saying"), [
    ("CET-1CEST,M3.5.0,M10.5.0/3", "2025-10-26 02:30", r'ambiguous.*02:30:00 \+02:00" or ".*02:30:00 \+01:00"'),
    ("CET-1CEST,M3.5.0,M10.5.0/3", "2025-03-30 02:30", "does not exist in this time zone"),
    ("<+1030>-10:30<+11>-11,M10.1.0,M4.1.0", "2025-04-06 01:45", "ambiguous"),
    ("Asia/Tokyo", "2025-06-01 12:00", "TZ=Asia/Tokyo is not installed"),
    (":/no/such/zone", "2025-06-01", "not installed"),
    ("CET-1CEST", "2025-06-01 12:00", "not installed"),
    ("UTC", "in five minutes", "is in the future.*add the date"),
])
def test_an_ambiguous_time_is_refused(tmp_path, monkeypatch, zone, typed, saying):
    monkeypatch.setenv("TZDIR", str(tmp_path))
    monkeypatch.setenv("TZ", zone)
    if typed == "in five minutes":
        typed = time.strftime("%H:%M", time.gmtime(time.time() + 300))
    refused("diff", "/app/", f"--from={typed}", f"--source={tmp_path / 'none'}", "--to=1", saying=saying, status=2)


def test_times_beside_ambiguous_ones_are_read(tmp_path, monkeypatch):
    monkeypatch.setenv("TZDIR", str(tmp_path))
    with serving() as (server, _):
        for zone, typed, meant in [
                ("CET-1CEST,M3.5.0,M10.5.0/3", "2025-10-26 01:59", "01:59:00 +02:00"),
                ("CET-1CEST,M3.5.0,M10.5.0/3", "2025-10-26 03:00", "03:00:00 +01:00"),
                ("CET-1CEST,M3.5.0,M10.5.0/3", "2025-03-30 03:00", "03:00:00 +02:00"),
                ("CET-1CEST,M3.5.0,M10.5.0/3", "2025-10-26 02:30 +01:00", "02:30:00 +01:00"),
                ("Asia/Tokyo", "2025-06-01 12:00 +09:00", "03:00:00 UTC"),
                ("Etc/UTC", "2025-06-01 12:00", "12:00:00 UTC")]:
            monkeypatch.setenv("TZ", zone)
            assert meant in run(server, "history", "/app/", f"--since={typed}").stderr


def test_json_is_one_document_with_keys_as_text():
    def document(*arguments, **more):
        return json.loads(run(server, *arguments, "--format=json", **more).stdout)

    odd = '/app/"\n\x1b\u00fc'
    with serving() as (server, client):
        before = fill(client)
        wipe(client)
        client.put(odd.encode(), b"x")
        client.put(b"/app/\xff", b"x", lease=client.grant(600).ID)
        history = document("history", "/app/", f"--since={before + 1}")
        assert history["changes"][0] | {"time": None} == {
            "time": None, "first_revision": before + 1, "last_revision": before + 1, "created": 0, "changed": 0,
            "deleted": 12, "mass_deletion": True, "key": "/app/", "key_is_prefix": True}
        assert re.fullmatch(r"[-\d]{10}T[:\d]{8}Z", history["changes"][0]["time"]) and history["gaps"] == []
        assert history["largest_deletion"]["undo_command"].endswith(f"--to {before} --deleted-only")
        assert document("history", "/none/")["changes"] == []
        diff = document("diff", "/app/", f"--from={before}")
        assert (diff["from_revision"], diff["created"], diff["changed"], diff["deleted"]) == (before, 2, 0, 12)
        assert diff["keys"][0] == {"key": odd, "change": "created", "object": None}
        assert (diff["keys"][-1]["key"], diff["keys"][-1]["key_base64"]) == ("/app/\\xff", "L2FwcC//")
        undo = ("undo", "/app/", f"--to={before}")
        plan = document(*undo, "--dry-run")
        assert [item["action"] for item in plan["keys"]] == ["delete"] + ["recreate"] * 12 and not plan["complete"]
        assert "nothing was changed" in document(*undo, stdin="no\n", status=1)["error"]
        done = document(*undo, "--yes", status=1)
        assert (done["recreated"], done["reverted"], done["deleted"], done["complete"]) == (12, 0, 1, False)
        assert [(item["action"], item["reason"]) for item in done["left_alone"]] == [("delete", "lease")]
        assert document("undo", "--reverse", done["plan_file"], "--yes")["deleted"] == 12
        assert document(*undo, "--yes", "--force")["complete"]
        for command in (undo, ("history", "/app/"), ("diff", "/app/", "--from=1")):
            assert "expected table or json" in run(server, *command, "-f", "yaml", status=2).stderr


@pytest.mark.parametrize(("etcd", "flags"), [("", ()), ("", ("--max-concurrent-streams=3",)), ("3.5", ())])
def test_each_key_gets_its_own_revision(etcd, flags):
    keys = {b"/app/%04d" % number: b"%d" % number for number in range(1200)}
    with serving(etcd=etcd, flags=flags) as (server, client):
        fill(client, keys)
        for number in range(6):
            keys[b"/app/large%d" % number] = b"%d" % number * 1_000_000
            before = client.put(b"/app/large%d" % number, keys[b"/app/large%d" % number]).header.revision
        wipe(client)
        now = fill(client, {b"/app/new%d" % number: b"x" for number in range(50)})
        run(server, "undo", "/app/", f"--to={before}", "--yes")
        assert client.revision() == now + len(keys) + 50
        assert {key: client.get(key).value for key in keys} == keys
        assert client.prefix(b"/app/", count_only=True).count == len(keys)


def test_an_undo_is_reversed_after_a_compaction():
    with serving() as (server, client):
        before = fill(client)
        wipe(client)
        fill(client, {b"/app/03": b"newer", b"/app/new": b""})
        damaged = contents(client)
        reverse = printed(run(server, "undo", "/app/", f"--to={before}", "--yes").stdout, "To undo this undo")
        assert Path(reverse[2]).stat().st_mode & 0o077 == 0
        client.put(b"/app/05", b"somebody's")
        client.compact(client.put(b"/app/unrelated", b"x").header.revision, physical=True)
        with serving() as (other, _):
            refused(*reverse[:3], f"--endpoints={other.endpoint}", saying="is for cluster")
        refused(*reverse, "/app/", saying="give it no prefix", status=2)
        assert "Plan: 1 to recreate, 1 to revert, 10 to delete." in martlet(*reverse, "--dry-run").stdout
        reversed_ = martlet(*reverse, "--yes", status=1).stdout
        assert "keep      /app/05: it has changed" in reversed_
        later = {b"/app/05": b"somebody's", b"/app/unrelated": b"x"}
        assert contents(client) == damaged | later
        client.compact(client.revision(), physical=True)
        martlet(*printed(reversed_, "To undo this undo"), "--yes")
        assert contents(client) == ORIGINAL | later
        martlet(*reverse, "--yes", "--force")
        assert contents(client) == damaged | {b"/app/unrelated": b"x"}


def test_a_reversal_leaves_the_keys_that_other_clients_wrote():
    with serving() as (server, client):
        before = fill(client)
        wipe(client)
        client.put(b"/app/job", b"pending")
        process = asking(server.endpoint, "/app/", f"--to={before}")
        theirs = {b"/app/01": b"v1", b"/app/02": b"somebody's"}
        fill(client, theirs)
        client.delete(b"/app/job")
        said = process.communicate("yes\n")[0]
        assert "Written: 10 recreated, 0 reverted, 0 deleted." in said
        martlet(*printed(said, "To undo this undo"), "--yes", "--force")
        assert contents(client) == theirs


def test_a_reversal_leaves_a_key_that_was_written_again_with_the_same_value():
    with serving() as (server, client):
        before = fill(client)
        wipe(client)
        said = run(server, "undo", "/app/", f"--to={before}", "--yes").stdout
        client.put(b"/app/01", ORIGINAL[b"/app/01"])
        martlet(*printed(said, "To undo this undo"), "--yes", status=1)
        assert contents(client) == {b"/app/01": ORIGINAL[b"/app/01"]}


def test_an_undo_that_sent_nothing_has_nothing_to_reverse_and_resumes_with_its_protected_keys():
    with serving() as (server, client):
        before = fill(client)
        wipe(client)
        client.put(b"/app/held", b"x", lease=client.grant(600).ID)
        process = asking(server.endpoint, "/app/", f"--to={before}")
        server.stop()
        plan = printed(process.communicate("yes\n")[0], "continue with")[2]
        server.start()
        client.wait_ready().put(b"/app/01", b"v1")
        assert "Nothing to write" in run(server, "undo", "--reverse", plan, "--yes").stdout
        resumed = run(server, "undo", "--resume", plan, "--format=json", status=1)
        assert [(item["key"], item["reason"]) for item in json.loads(resumed.stdout)["left_alone"]] == [
            ("/app/held", "lease")]
        assert "keep      /app/held" in resumed.stderr and "the command that made this plan" in resumed.stderr


@pytest.mark.cluster
def test_a_killed_undo_is_reversed_with_its_batch_in_doubt(shim):
    with Cluster(1, shim=shim) as cluster:
        client = cluster.client(cluster.members[cluster.leader()])
        before = fill(client, {b"/app/%04d" % number: b"v" for number in range(3000)})
        wipe(client)
        cluster.members[0].slow_disk(100)
        process = asking(cluster.endpoints, "/app/", f"--to={before}")
        print("yes", file=process.stdin, flush=True)
        wait_until(lambda: client.get(b"/app/0600"), "the second batch")
        process.kill()
        reverse = printed(process.communicate()[0], "To undo this undo")
        assert not client.get(b"/app/2999")
        client.put(b"/app/2999", b"v")
        martlet(*reverse, "--yes")
        assert contents(client) == {b"/app/2999": b"v"}


@pytest.mark.skipif(os.geteuid() != 0, reason="needs a mount namespace")
@pytest.mark.parametrize("writable", ["/var/tmp", "/tmp", "/var/lib/martlet"])
def test_it_needs_only_one_writable_directory(tmp_path, writable):
    """As in a pod with a read-only root file system. The compaction makes it replay the archive."""
    folder = tmp_path / "backups"
    with archiving(folder) as server, Client(server.endpoint) as client:
        before = fill(client)
        wait_archived(folder, wipe(client))
        client.compact(client.revision(), physical=True)
        script = f"""set -e; mount -t tmpfs none /mnt; touch /mnt/martlet; mkdir /mnt/backups
            mount --bind "$0" /mnt/martlet; mount --bind "$1" /mnt/backups; shift
            mount -t tmpfs none /var; mkdir -p /var/tmp /var/lib/martlet; mount -o remount,ro /var
            mount -t tmpfs -o ro none /tmp; mount -t tmpfs none {writable}
            exec env -u TMPDIR ETCD_DATA_DIR=/var/lib/martlet/default /mnt/martlet "$@"
            """
        done = subprocess.run(
            ["unshare", "--mount", "sh", "-c", script, binary(), folder, "undo", "/app/", "--from=/mnt/backups",
             f"--to={before}", "--yes", f"--endpoints={server.endpoint}"], capture_output=True, text=True, timeout=60)
        assert done.returncode == 0 and f"--reverse {writable}/martlet-undo-" in done.stdout, done.stderr
        assert contents(client) == ORIGINAL


def test_a_key_that_changes_after_the_plan_is_left_alone():
    with serving() as (server, client):
        before = fill(client)
        wipe(client)
        process = asking(server.endpoint, "/app/", f"--to={before}")
        client.put(b"/app/07", b"somebody's")
        _, errors = process.communicate("yes\n")
        assert process.returncode == 1 and "left /app/07 alone: it has changed" in errors
        assert contents(client) == ORIGINAL | {b"/app/07": b"somebody's"}


def test_a_key_that_is_created_and_deleted_all_the_time_does_not_hold_up_the_others():
    with serving() as (server, client):
        before = fill(client)
        wipe(client)
        process = asking(server.endpoint, "/app/", f"--to={before}")

        def flap():
            while process.poll() is None:
                client.put(b"/app/07", b"somebody's")
                client.delete(b"/app/07")

        thread = threading.Thread(target=flap)
        thread.start()
        _, errors = process.communicate("yes\n")
        thread.join()
        assert process.returncode == ("left /app/07 alone" in errors)
        assert contents(client) | {b"/app/07": b"v7"} == ORIGINAL


def test_keys_whose_lease_is_gone_are_skipped_or_detached():
    with serving() as (server, client):
        leases = {name: client.grant(600).ID for name in (b"/app/kept", b"/app/gone", b"/app/late")}
        before = [client.put(key, b"v", lease=lease).header.revision for key, lease in leases.items()][-1]
        wipe(client)
        client.revoke(leases[b"/app/gone"])
        process = asking(server.endpoint, "/app/", f"--to={before}")
        assert "lease is gone: 1; they are skipped" in process.stdout.readline()
        client.revoke(leases[b"/app/late"])
        assert "left /app/late alone: its lease has ended" in process.communicate("yes\n")[1]
        assert {item.key: item.lease for item in client.prefix(b"/").kvs} == {b"/app/kept": leases[b"/app/kept"]}
        detach = ("undo", "/app/", f"--to={before}", "--expired-leases=detach", "--yes")
        run(server, *detach)
        assert [item.lease for item in client.prefix(b"/").kvs] == [0, leases[b"/app/kept"], 0]
        assert "Nothing to write" in run(server, *detach).stdout


@pytest.mark.cluster
def test_it_survives_a_leader_kill_and_is_resumed_after_its_own(shim):
    keys = {b"/app/%05d" % number: b"%d" % number for number in range(20_000)}
    with Cluster(3, shim=shim) as cluster:
        leader = cluster.members[cluster.leader()]
        client = cluster.client(cluster.follower())
        before = fill(client, keys)
        wipe(client)
        # So that the undo lasts long enough to be interrupted.
        for member in cluster.members:
            member.slow_disk(30)
        process = asking(f"{leader.endpoint},{cluster.endpoints}", "/app/", f"--to={before}")
        print("yes", file=process.stdin, flush=True)
        resume = printed(process.stdout.readline(), "continue with")
        wait_until(lambda: client.get(b"/app/00000"), "the first transaction")
        process.kill()
        process.communicate()
        assert not client.get(b"/app/19999") and Path(resume[2]).stat().st_mode & 0o077 == 0
        client.compact(client.put(b"/app/19999", b"newer").header.revision)
        with serving() as (other, _):
            refused(*resume[:3], f"--endpoints={other.endpoint}", saying="is for cluster")
        with subprocess.Popen([binary(), *resume], text=True, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as again:
            again.stdout.readline()
            leader.kill()
            assert "left 1 key alone" in again.stderr.read()
        assert contents(client) == keys | {b"/app/19999": b"newer"}
        refused(*resume, saying="has finished")


def test_it_needs_the_callers_permission_and_is_audited(tmp_path):
    audit = tmp_path / "audit.log"
    with guarded(f"--martlet-audit-log={audit}") as (users, server):
        users.auth.make("reader", "r", (0, b"/app/", b"/app0"))
        users.auth.make("writer", "w", (2, b"/app/", b"/app0"))
        fill(users.root)
        moment = next_second()
        wipe(users.root)
        undo = ("undo", "/app/", f"--to={moment}", "--yes")
        assert "MASS DELETION" in run(server, "history", "/app/", "--user=reader:r").stdout
        assert "permission denied" in run(server, "history", "/", "--user=writer:w", status=1).stderr
        assert "permission denied" in run(server, *undo, "--user=reader:r", status=1).stderr
        assert contents(users.root) == {}
        assert "writer:w" not in run(server, *undo, "--user=writer:w").stdout
        assert contents(users.root) == ORIGINAL
    calls = [json.loads(line) for line in audit.read_text().splitlines()]
    assert [(call["user"], call["code"]) for call in calls if call.get("undo", "").startswith("/app/ to revision")] == [
        *[("reader", "PermissionDenied")] * 12, *[("writer", "OK")] * 12]


def test_after_a_compaction_the_archive_is_the_source(tmp_path):
    with archiving(tmp_path / "backups") as server, Client(server.endpoint) as client:
        before = fill(client)
        moment = next_second()
        wipe(client)
        for _ in range(2):
            client.compact(client.put(b"/app/later").header.revision, physical=True)
        client.put(b"/app/live")
        history = run(server, "history", "/app/")
        assert f"--to {before} " in history.stderr and "martlet:" not in history.stderr
        rows = [line.split()[4:7] for line in history.stdout.splitlines()[1:]]
        assert [sum(int(row[column].replace("-", "0")) for row in rows) for column in range(3)] == [14, 1, 12]
        assert "backups/archive/" in run(server, "undo", "/app/", f"--to={moment}", "--yes").stdout
        assert contents(client) == ORIGINAL


def test_a_source_that_ends_before_the_time_is_refused(tmp_path):
    with archiving(tmp_path / "backups") as server, Client(server.endpoint) as client:
        wait_archived(tmp_path / "backups", fill(client))
        shutil.copytree(tmp_path / "backups" / "archive", tmp_path / "stale")
        run(server, "snapshot", "save", tmp_path / "stale.db")
        wanted = client.put(b"/app/later").header.revision
        moment = next_second()
        server.flags = []
        server.restart()
        wipe(client.wait_ready())
        for source in ("stale", "stale.db"):
            refused("undo", "/app/", f"--from={tmp_path / source}", f"--to={moment}", f"--endpoints={server.endpoint}",
                    saying=f"(not have revision|but not) {wanted}")


def test_revisions_that_a_rollback_discarded_are_not_used(tmp_path):
    with archiving(tmp_path / "backups") as server, Client(server.endpoint) as client:
        server.stop()
        shutil.copytree(server.data_dir, tmp_path / "copy", symlinks=True)
        server.start()
        for _ in range(6):
            discarded = client.wait_ready().put(b"/app/key", b"discarded").header.revision
        wait_archived(tmp_path / "backups", discarded)
        server.stop()
        shutil.rmtree(server.data_dir)
        shutil.move(tmp_path / "copy", server.data_dir)
        next_second()
        server.flags, flags = [], server.flags
        server.start()
        wanted = client.wait_ready().put(b"/app/key", b"wanted").header.revision
        client.compact(client.put(b"/app/key", b"mistake").header.revision)
        server.flags = flags
        server.restart()
        refused("undo", "/app/", f"--to={wanted}", "--yes", f"--endpoints={server.endpoint}", saying="another time")


def test_changes_that_a_rollback_discarded_return_from_the_archive(tmp_path):
    folder = tmp_path / "backups"
    with archiving(folder) as server, Client(server.endpoint) as client:
        client.put(b"/app/a", b"1")
        server.stop()
        shutil.copytree(server.data_dir, tmp_path / "copy", symlinks=True)
        server.start()
        client.wait_ready().put(b"/app/a", b"2")
        client.put(b"/app/b", b"2")
        next_second()
        moment = next_second()
        client.put(b"/app/a", b"3")
        server.stop()
        shutil.rmtree(server.data_dir)
        shutil.move(tmp_path / "copy", server.data_dir)
        next_second()
        server.start()
        client.wait_ready().put(b"/app/b", b"new")
        wait_until(lambda: len(windows(folder)) == 2, "the base after the rollback")
        listing = martlet("history", "/app/", f"--source={folder}")
        assert "put back from a copy" in listing.stdout + listing.stderr
        run(server, "undo", "/app/", f"--from={folder}", f"--to={moment}", "--yes")
        assert contents(client) == {b"/app/a": b"2", b"/app/b": b"2"}


@pytest.mark.cluster
def test_a_frozen_member_that_is_listed_first_is_passed_over():
    with Cluster(3) as cluster:
        client = cluster.client(cluster.members[cluster.leader()])
        before = fill(client)
        wipe(client)
        frozen = cluster.members[cluster.follower()]
        frozen.pause()
        martlet("undo", "/app/", f"--to={before}", "--yes", f"--endpoints={frozen.endpoint},{cluster.endpoints}")
        assert contents(client) == ORIGINAL


def test_a_test_restore_beside_the_cluster_is_not_taken_for_it(tmp_path):
    folder = tmp_path / "backups"
    with archiving(folder) as server, Client(server.endpoint) as client:
        wait_archived(folder, fill(client))
        with restored(folder, serving=(f"--martlet-backup-dir={folder}", *CONTINUOUS)):
            wait_archived(folder, 1_000_000_000)
        next_second()
        wait_archived(folder, wanted := client.put(b"/app/later").header.revision)
        wipe(client)
        wait_until(lambda: f"revision {wanted + 1} " in martlet("backup", "list", folder).stdout, "the deletion")
        refused("snapshot", "restore", f"--from={folder}", f"--data-dir={tmp_path / 'new'}", saying="at the same time")
        run(server, "undo", "/app/", f"--from={folder}", f"--to={wanted}", "--yes")
        assert contents(client) == ORIGINAL | {b"/app/later": b""}


def test_a_time_that_a_restore_discarded_comes_from_the_parent_timeline(tmp_path):
    folder = tmp_path / "backups"
    with archiving(folder) as server, Client(server.endpoint) as client:
        too_early = client.put(b"/app/key", b"1").header.revision
        next_second()
        client.put(b"/app/key", b"2")
        moment = next_second()
        wipe(client)
    with restored(folder, f"--to={too_early}", serving=(f"--martlet-backup-dir={folder}", *CONTINUOUS)) as client:
        wait_archived(folder, 1_000_000_000)
        later = next_second()
        undo = ("undo", "/app/", "--yes", f"--endpoints={client.endpoint}")
        assert "before a restore" in martlet(*undo, f"--to={moment}").stdout and contents(client) == {b"/app/key": b"2"}
        assert "of the cluster" in martlet(*undo, f"--to={later}").stdout and contents(client) == {b"/app/key": b"1"}


@pytest.mark.parametrize("etcd", ["", "3.5"])
def test_a_snapshot_is_a_source_also_for_etcd(tmp_path, etcd):
    snapshot = tmp_path / "snapshot.db"
    with serving(etcd=etcd) as (server, client):
        before = fill(client)
        client.put(b"/app/00", b"second")
        if etcd:
            etcdctl(server, "snapshot", "save", str(snapshot))
        else:
            run(server, "snapshot", "save", snapshot)
        client.compact(client.put(b"/other", b"kept").header.revision)
        wipe(client)
        assert "compacted" in run(server, "undo", "/app/", f"--to={before}", status=1).stderr
        assert json.loads(run(server, "undo", "/app/", f"--from={snapshot}", "--yes", "-f", "json").stdout)["complete"]
        assert contents(client, b"/app/") == ORIGINAL | {b"/app/00": b"second"}
        run(server, "undo", "/app/", f"--from={snapshot}", f"--to={before}", "--yes")
        assert contents(client) == ORIGINAL | {b"/other": b"kept"}
        snapshot.write_bytes(snapshot.read_bytes()[:-4096])
        assert str(snapshot) in run(server, "undo", "", f"--from={snapshot}", "--yes", status=1).stderr


def test_history_refuses_a_revision_that_does_not_exist_yet(tmp_path):
    with serving() as (server, client):
        newest = fill(client)
        run(server, "snapshot", "save", snapshot := tmp_path / "copy.db")
        for source in [], [f"--from={snapshot}"]:
            assert "no changes" in run(server, "history", "/app/", f"--since={newest + 1}", *source).stderr
            for since in newest + 2, int(time.time()) - 3600:
                done = run(server, "history", "/app/", f"--since={since}", *source, status=1)
                assert f"is at {newest}" in done.stderr


def test_owners_of_one_namespace_return_before_their_dependents():
    def field(number, data):
        return bytes([number << 3 | 2, len(data)]) + data

    def builtin(kind, namespace, name, owner=b""):
        metadata = field(1, name) + field(3, namespace) + field(5, name) + (owner and field(13, field(4, owner)))
        return b"k8s\0" + field(1, field(2, kind)) + field(2, field(1, metadata))

    custom = {"apiVersion": "v1", "kind": "Shop", "metadata": {"name": "s", "namespace": "shop", "uid": "s"}}
    ordered = {
        b"/registry/namespaces/shop": builtin(b"Namespace", b"", b"shop"),
        b"/registry/x.example/shops/shop/s": json.dumps(custom).encode(),
        b"/registry/replicasets/shop/r": builtin(b"ReplicaSet", b"shop", b"r", b"s"),
        b"/registry/pods/shop/p": builtin(b"Pod", b"shop", b"p", b"r"),
        b"/registry/secrets/shop/token": b"k8s:enc:aescbc:v1:key:...",
    }
    with serving() as (server, client):
        before = fill(client, ordered | {b"/registry/pods/other/p": builtin(b"Pod", b"other", b"p")})
        wipe(client, b"/registry/")
        plan = run(server, "undo", "/registry/", "-n", "shop", f"--to={before}", "--yes").stdout
        assert "(Pod shop/p)" in plan and "(Shop shop/s)" in plan and "kube-controller-manager" in plan
        found = sorted(client.prefix(b"/").kvs, key=lambda item: item.mod_revision)
        assert [(item.key, item.value) for item in found] == list(ordered.items())
