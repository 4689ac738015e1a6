"""test_restore_choice.py: which state the commands choose in a place, and what they say about the others.

Belongs here: scheduled backups without an archive, replaced clusters, and given keys. Never here: points and chains of
an archive (test_archive_state.py), where backups go afterward (test_backup_settings.py).
"""

import json
import os
import shutil
import subprocess
import time

import pytest

from archives import archiving, contents, restored
from auth import ROOT_PASSWORD, guarded
from client import Client
from launch.processes import wait_until
from managed_hosts import application
from migration import martlet, refused, restore_flags
from offsite import PLACE, access, back_up, bucket_for, restore
from releases import older_release, version_of
from server import Server, binary
from status import finding

pytestmark = pytest.mark.martlet

LOGIN = f"--user=root:{ROOT_PASSWORD}"


def chosen(place, *flags):
    return json.loads(martlet("backup", "verify", place, "--format=json", *flags).stdout)["default_restore"]


def put_and_back_up(server, value):
    """Names of backups tell only seconds apart."""
    time.sleep(1)
    with Client(server.endpoint) as client:
        revision = client.put(b"/a", value).header.revision
    martlet("backup", "now", f"--endpoints={server.url}")
    return revision


@pytest.mark.parametrize("is_encrypted", [False, True])
def test_scheduled_backups_alone_serve_every_command(tmp_path, is_encrypted):
    place, key = tmp_path / "backups", tmp_path / "key"
    key.write_text(martlet("backup", "keygen").stdout)
    given = [f"--recovery-key-file={key}"] * is_encrypted
    with Server([f"--martlet-backup-dir={place}", *[f"--martlet-backup-key-file={key}"] * is_encrypted]) as server:
        first = put_and_back_up(server, b"first")
        with Client(server.endpoint) as client:
            between = client.put(b"/a", b"between").header.revision
            last = put_and_back_up(server, b"last")
            client.compact(last)
            # An undo needs the exact revision, which is only in the history of the later backup.
            martlet("undo", "/", f"--to={between}", f"--from={place}", "--yes", f"--endpoints={server.url}", *given)
            assert contents(client) == {b"/a": b"between"}
    state = chosen(place, *given)
    assert (state["revision"], state["chain"]) == (last, None)
    for point, value in ([], b"last"), ([f"--to={between}"], b"first"):
        with restored(place, *point, *given) as client:
            assert contents(client) == {b"/a": value}
    assert f"revision {first}" in martlet("export", place, f"--to={between}", f"--output={tmp_path}/out", *given).stdout
    os.truncate(state["path"], os.path.getsize(state["path"]) - 1)
    refused("backup", "verify", place, *given, saying="missing or corrupt")


def test_scheduled_backups_do_not_hide_a_lost_archive(tmp_path):
    with archiving(tmp_path, "--martlet-backup-interval=1s") as server, Client(server.endpoint) as client:
        martlet("backup", "check", f"--endpoints={server.url}")
        revision = client.put(b"/a").header.revision
        wait_until(lambda: list(tmp_path.glob(f"martlet-*Z-{revision}-*.db")), "a scheduled backup")
    (tmp_path / "archive").rename(tmp_path / "moved")
    assert "has no base of it" in martlet("backup", "verify", tmp_path, status=1).stdout
    refused("snapshot", "restore", f"--from={tmp_path}", f"--data-dir={tmp_path}/new", saying=f"pass --to={revision}")
    with restored(tmp_path, f"--to={revision}") as client:
        assert b"/a" in contents(client)


def test_a_second_attempt_finds_a_later_backup_of_the_first_timeline(tmp_path):
    flags = (f"--martlet-backup-dir={tmp_path}",)
    with Server(flags) as server:
        early, late = (put_and_back_up(server, value) for value in (b"early", b"late"))
    time.sleep(1)
    with restored(tmp_path, f"--to={early}", serving=flags) as client:
        martlet("backup", "now", f"--endpoints={client.endpoint}")
    assert f"up to revision {late}" in chosen(tmp_path)["warnings"][0]
    with restored(tmp_path, f"--to={late}") as client:
        assert contents(client) == {b"/a": b"late"}
    refused("snapshot", "restore", f"--from={tmp_path}", f"--to={10**9}", f"--data-dir={tmp_path}/new",
            saying=f"pass --to={early}, or --timeline")


def test_a_rollback_is_named_until_a_backup_is_requested_after_it(tmp_path):
    place, image = tmp_path / "backups", tmp_path / "image"
    with Server([f"--martlet-backup-dir={place}"]) as server:
        server.stop()
        shutil.copytree(server.data_dir, image, symlinks=True)
        with Client(server.start().endpoint) as client:
            discarded = [client.put(b"/a").header.revision for _ in range(3)][-1]
        martlet("backup", "now", f"--endpoints={server.url}")
        server.stop()
        shutil.rmtree(server.data_dir)
        image.rename(server.data_dir)
        server.flags = [*server.flags, "--martlet-backup-interval=1s"]
        server.start()
        wait_until(lambda: "a later backup has only" in " ".join(chosen(place)["warnings"]), "the warning")
        assert chosen(place)["revision"] == discarded
        revision = put_and_back_up(server, b"present")
        wait_until(lambda: chosen(place)["revision"] == revision, "the confirmed state")


def test_the_plain_backup_of_an_empty_cluster_does_not_hide_encrypted_ones(tmp_path):
    place, key = tmp_path / "backups", tmp_path / "key"
    key.write_text(martlet("backup", "keygen").stdout)
    with Server([f"--martlet-backup-dir={place}", f"--martlet-backup-key-file={key}"]) as server:
        put_and_back_up(server, b"real")
    time.sleep(1)
    with Server([f"--martlet-backup-dir={place}"]):
        wait_until(lambda: list(place.glob("*.db")), "a plain backup")
    refused("snapshot", "restore", f"--from={place}", f"--data-dir={tmp_path}/new", saying="unrelated timelines")


def test_two_writers_of_scheduled_backups_are_refused_until_one_is_confirmed(tmp_path):
    place = tmp_path / "backups"
    with Server([f"--martlet-backup-dir={place}"]) as original, Server(original.flags, start=False) as copy:
        put_and_back_up(original, b"before")
        timeline = chosen(place)["timeline"]
        martlet("snapshot", "restore", f"--from={place}", *restore_flags(copy))
        put_and_back_up(copy.start(), b"copy")
        assert chosen(place)["timeline"] != timeline and not chosen(place)["warnings"]
        copy.stop()
        time.sleep(1)
        original.flags = [*original.flags, "--martlet-backup-interval=1s"]
        original.restart()
        wait_until(lambda: martlet("backup", "verify", place, status=None).returncode, "a later backup")
        refused("snapshot", "restore", f"--from={place}", f"--data-dir={tmp_path}/new", saying="choose one")
        revision = put_and_back_up(original, b"original")
        wait_until(lambda: martlet("backup", "verify", place, status=None).returncode == 0, "the confirmation")
    state = chosen(place)
    assert (state["timeline"], state["revision"]) == (timeline, revision) and "may lack" in state["warnings"][0]


@pytest.mark.parametrize("is_continuous", [False, True])
def test_a_replaced_cluster_stops_is_not_preferred_and_can_be_kept(tmp_path, is_continuous):
    place, hidden = tmp_path / "backups", tmp_path / "hidden"
    flags = [f"--martlet-backup-dir={place}"]

    def back_up_now(server):
        time.sleep(1)
        martlet("backup", "now", f"--endpoints={server.url}", LOGIN)

    with guarded(*flags) as (_, old), Server(flags, start=False) as new:
        martlet("config", "set", f"backup-continuous={is_continuous}".lower(), "backup-interval=1s", "--yes",
                f"--endpoints={old.url}", LOGIN)
        back_up_now(old)
        old.stop()
        replaced = chosen(place)["timeline"]
        martlet("snapshot", "restore", f"--from={place}", *restore_flags(new))
        martlet("backup", "resume", "--yes", f"--endpoints={new.start().url}", LOGIN)
        back_up_now(new)
        new.stop()
        successor = chosen(place)["timeline"]
        assert successor != replaced

        before = set(place.rglob("*"))
        finding("replaced", f"--endpoints={old.start().url}", LOGIN, saying=successor)
        time.sleep(2.5)
        assert set(place.rglob("*")) == before

        # The steps to keep the old cluster: its requested backup is the last one, but only the deletion counts.
        back_up_now(old)
        assert chosen(place)["timeline"] == successor
        assert chosen(place, f"--timeline={replaced}")["timeline"] == replaced
        (place / "archive/recovery" / successor).rename(hidden)
        assert chosen(place)["timeline"] == replaced


@pytest.mark.cluster
@pytest.mark.netns
def test_a_given_key_is_the_only_one_and_a_restore_names_its_losses_before_it_asks(managed):
    old = managed.host()
    old.run("cluster", "create", *old.own, "--san=etcd.example.test")
    old.settings.write_text(old.settings.read_text() + "ETCD_MARTLET_BACKUP_BYTES_PER_SECOND=0\n")
    old.start()
    with bucket_for(managed) as bucket:
        former = back_up(old, bucket)
        old.run("backup", "check")
        key = old.run("backup", "encrypt", "--rotate").stdout
        for wrong in former, martlet("backup", "keygen").stdout:
            for words in ["backup", "verify", PLACE], ["backup", "check", "--wait=1s"]:
                text = old.run(*words, variables={"MARTLET_RECOVERY_KEY": wrong}, status=1)
                assert "this key does not open" in text.stdout + text.stderr
        assert "to test your copy" in old.run("backup", "verify", PLACE).stderr
        assert "to test your copy" not in old.run("backup", "verify", PLACE,
                                                  variables={"MARTLET_RECOVERY_KEY": key}).stderr
        old.member.kill()
        losses = restore(managed.host(), bucket, key, "--replace", stdin="no\n", status=1).stdout
        assert old.address in losses and "flags: --martlet-backup-bytes-per-second\n" in losses
        assert "etcd.example.test" not in losses
        assert "etcd.example.test" in restore(managed.host(), bucket, key, "--copy").stdout


@pytest.mark.target("upgrade")
@pytest.mark.cluster
@pytest.mark.netns
@pytest.mark.parametrize("settings", [["backup-continuous=true", "backup-rpo=1s"], ["backup-interval=1s"]])
def test_the_backups_of_the_older_release_restore_whole(managed, settings):
    if subprocess.run([older_release(), "cluster", "restore", "--help"], capture_output=True).returncode:
        pytest.skip("the older release has no encrypted backups")
    shop = managed.folder / "shop"
    with bucket_for(managed) as bucket:
        managed.release = older_release()
        [old] = managed.cluster(1)
        back_up(old, bucket, *settings, "backup-retention=90d", "quota-backend-bytes=3GiB")
        old.run("ca", "issue", "shop", f"--out={shop}")
        key = old.run("backup", "encrypt", "--rotate").stdout
        with old.client() as client:
            revision = client.put(b"/a", b"old").header.revision
        managed.release = old.release = binary()
        variables = access(bucket) | {"MARTLET_RECOVERY_KEY": key}
        new = managed.host()

        def has_write():
            text = new.run("backup", "verify", PLACE, "--format=json", variables=variables, status=None).stdout
            return (json.loads(text or "{}").get("default_restore") or {}).get("revision") == revision
        wait_until(has_write, "the last write in the bucket", interval=0.5)
        old.member.kill()
        said = restore(new, bucket, key, "--replace", "--yes").stdout
        assert ("any --san" in said) == (version_of(older_release()) < (0, 12))
        new.start()
        assert "backup-retention=90d" in new.run("backup", "resume", "--yes").stdout
        assert "3GiB" in new.run("config", "list").stdout
        with new.client(application(shop)) as client:
            assert contents(client)[b"/a"] == b"old"
        new.run("backup", "now")
        old.member.start()
        wait_until(lambda: "replaced" in old.findings(), "the older release finds its successor", interval=1,
                   ignoring=(ValueError,))
