"""test_backup_settings.py: where backups go after a restore or a rehearsal, and which buckets are accepted.

Belongs here: paused settings, credentials and the probe. Never here: choosing a state (test_restore_choice.py).
"""

import shutil
import subprocess
import urllib.request

import pytest

from auth import ROOT_PASSWORD, guarded
from launch.processes import wait_until
from lifecycle.store import Store
from migration import martlet, restore_flags
from offsite import PLACE, access, back_up, bucket_for
from server import Server

pytestmark = pytest.mark.martlet

LOGIN = f"--user=root:{ROOT_PASSWORD}"


def is_inactive(url):
    with urllib.request.urlopen(f"{url}/metrics") as response:
        return "\nmartlet_backup_inactive 1\n" in response.read().decode()


def test_a_point_before_the_settings_gets_those_of_the_place(tmp_path):
    flags = [f"--martlet-backup-dir={tmp_path}"]
    with guarded(*flags) as (_, old), Server(flags, start=False) as new:
        at = [f"--endpoints={old.url}", LOGIN]
        assert "shared backup directory" in martlet("config", "set", "backup-continuous=true", *at).stderr
        martlet("backup", "check", *at)
        shutil.copytree(tmp_path / "archive", early := tmp_path / "early/archive")
        martlet("config", "set", "backup-retention=90d", *at)
        [record] = (tmp_path / "archive/recovery").iterdir()
        wait_until(lambda: b"90d" in record.read_bytes(), "the recovery record")
        assert not is_inactive(old.url)
        old.stop()
        shutil.copy(record, early / "recovery")
        martlet("snapshot", "restore", f"--from={early.parent}", *restore_flags(new))
        assert is_inactive(new.start().url)
        assert "backup-retention=90d" in martlet("backup", "resume", "--yes", f"--endpoints={new.url}", LOGIN).stdout
        assert not is_inactive(new.url)


@pytest.mark.cluster
@pytest.mark.netns
def test_a_file_from_before_the_settings_gets_those_of_the_host(managed):
    [host] = managed.cluster(1)
    host.run("snapshot", "save", file := managed.folder / "early.db")
    with bucket_for(managed) as bucket:
        back_up(host, bucket, "backup-continuous=true", "backup-rpo=1s", "backup-retention=90d")
        host.run("backup", "check")
        host.member.stop()
        shutil.rmtree(host.folder / "member")
        host.run("snapshot", "restore", file, "--allow-plain", f"--data-dir={host.folder}/member")
        host.start()
        assert "martlet backup resume" in host.findings()["archive"]
        host.member.stop()
        host.start()
        assert "backup-retention=90d" in host.run("backup", "resume", "--yes").stdout
        host.run("backup", "check")


@pytest.mark.cluster
@pytest.mark.netns
def test_a_cluster_that_was_bootstrapped_again_keeps_the_settings_and_replaces_nothing(managed):
    [host] = managed.cluster(1)
    with bucket_for(managed) as bucket:
        back_up(host, bucket)
        host.run("backup", "check")
        host.member.kill()
        shutil.rmtree(host.folder / "member")
        host.member.start()
        wait_until(lambda: host.run("bootstrap", status=None).returncode == 0, "the bootstrap", interval=0.5)
        host.await_service()
        assert "the backups of another cluster" in host.run("backup", "resume", "--yes").stderr
        wait_until(lambda: "unrelated timelines" in host.run("backup", "verify", PLACE, status=None).stderr,
                   "a restore refuses to choose", interval=0.5)


@pytest.mark.cluster
@pytest.mark.netns
def test_a_rehearsal_ignores_flags_that_name_its_bucket_and_a_replacement_takes_another_key(managed):
    [old] = managed.cluster(1)
    with Store(managed, "bucket") as store:
        key = back_up(old, store, "backup-continuous=true", "backup-rpo=1s", "backup-retention=90d")
        old.run("backup", "check")
        old.member.kill()

        def restore(host, access_key, *flags):
            host.run("cluster", "restore", f"--from={PLACE}", *host.own, *flags,
                     variables=store.variables(access_key) | {"MARTLET_RECOVERY_KEY": key})
            host.start()

        copy, uploads = managed.host(), len(store.received)
        copy.member.environment = copy.environment | store.variables() | {
            "ETCD_MARTLET_BACKUP_S3": PLACE, "ETCD_MARTLET_BACKUP_CONTINUOUS": "true"}
        restore(copy, None, "--copy")
        copy.run("backup", "encrypt", "--rotate")
        copy.run("backup", "encrypt", "--off", "--yes")
        copy.run("backup", "off")
        copy.run("backup", "now")
        assert "is a copy" in copy.findings()["archive"]
        copy.refused("config", "set", f"backup-s3={PLACE}", saying="has the backups of the original")
        assert len(store.received) == uploads

        restore(new := managed.host(), store.new_key("reader"), "--replace", "--yes")
        new.refused("backup", "resume", "--yes", saying="backup resume --send-credentials")
        assert "90d" in new.run("backup", "resume", "--yes", "--send-credentials", variables=store.variables()).stdout
        new.run("backup", "check")
        old.member.start()
        wait_until(lambda: "replaced" in old.findings(), "the finding", interval=0.5, ignoring=(ValueError,))


@pytest.mark.cluster
@pytest.mark.netns
def test_a_write_once_bucket_is_refused_only_for_what_it_cannot_do(managed):
    [host] = managed.cluster(1)
    with Store(managed, "write-once-bucket") as store:
        words = ["config", "set", f"backup-s3={PLACE}", "--send-credentials", "--yes"]
        host.refused(*words, "backup-continuous=true", variables=access(store), saying="write-once")
        for _ in range(2):
            assert "lifecycle rule" in host.run(*words, variables=access(store)).stderr
        assert "complete" in store.steps, "the probe has tried no multipart upload"
        host.run("backup", "now")
        assert any(name.endswith(".db") for name in store.objects)
        host.run("export", PLACE, "--to=now", f"--output={managed.folder}/export.db")
        host.run("backup", "verify", PLACE)
        host.run("snapshot", "restore", f"--from={PLACE}", f"--data-dir={managed.folder}/restored")
        host.refused("backup", "encrypt", saying="write-once")


@pytest.mark.cluster
@pytest.mark.netns
def test_encryption_is_not_turned_on_with_a_key_that_nobody_sees(managed):
    [host] = managed.cluster(1)
    done = subprocess.run(host.line("backup", "encrypt"), env=host.environment, stdout=subprocess.DEVNULL,
                          stderr=subprocess.PIPE, text=True)
    assert done.returncode == 1 and "the key would be lost" in done.stderr
    assert host.document("config", "list")["recovery_key"] is None
