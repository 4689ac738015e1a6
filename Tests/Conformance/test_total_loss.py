"""test_total_loss.py: `martlet cluster restore`, after the loss of all hosts or as a rehearsal.

Belongs here: a managed CA with encrypted backups. Never here: systemd (try-managed.sh), the files (test_encryption.py).
"""

import subprocess

import grpc
import pytest

from archives import contents
from launch.processes import wait_until
from managed_hosts import application
from offsite import PLACE, access, back_up, bucket_for, restore
from traffic import reconnecting_writers

pytestmark = [pytest.mark.martlet, pytest.mark.cluster, pytest.mark.netns]

SECRET = b"a value that must stay secret"


def decrypted(content, key, folder):
    (folder / "identity").write_text(key)
    return subprocess.run(["age", "--decrypt", "-i", folder / "identity"], input=content, capture_output=True)


def value(host, identity=None):
    with host.client(identity) as client:
        return contents(client).get(b"/secret")


def test_a_replacement_has_the_data_the_settings_and_the_ca(managed):
    old = managed.cluster(3)
    shop = managed.folder / "shop"
    with bucket_for(managed) as bucket:
        first_key = back_up(old[0], bucket)
        old[0].run("config", "set", "quota-backend-bytes=3GiB")
        old[1].run("backup", "check")
        with old[0].client() as client:
            early = client.put(b"/secret", b"early").header.revision
        old[1].run("backup", "check")
        key = old[2].run("backup", "encrypt", "--rotate").stdout.strip()
        old[0].run("ca", "issue", "shop", f"--out={shop}")
        with old[0].client() as client:
            revision = client.put(b"/secret", SECRET).header.revision
        old[1].run("backup", "check")

        copy = managed.host()
        assert "this key does not open" in restore(copy, bucket, first_key, "--copy", status=1).stderr
        assert "--replace if the old cluster is gone" in restore(copy, bucket, key, status=2).stderr
        assert "a member responds" in restore(copy, bucket, key, "--replace", "--yes", status=1).stderr
        restore(copy, bucket, key, "--copy", f"--to={early}")
        copy.start()
        assert value(copy) == b"early"
        with pytest.raises(grpc.RpcError):
            value(copy, application(shop))
        copy.refused("backup", "resume", saying="no inactive backup settings")
        assert [path.name for path in copy.pki.glob("b[au]*")] == ["backup.config"]
        wait_until(lambda: "lacks the recovery key" in copy.run("status", status=None).stdout, "the copy's warning")
        assert not list(copy.folder.glob("backups/*.db"))
        copy.run("backup", "encrypt", "--rotate")
        wait_until(lambda: list(copy.folder.glob("backups/*.db.age")), "a backup with the copy's own key")
        assert len(old[0].document("backup", "list", PLACE)["timelines"]) == 1

        for host in old:
            host.member.kill()
        new = [managed.host() for _ in range(3)]
        assert "gone permanently" in restore(new[0], bucket, key, "--replace", status=1).stderr
        assert " ago" in restore(new[0], bucket, key, "--replace", stdin="yes\n").stdout
        new[0].start()
        new[0].run("backup", "resume", "--yes")
        for host in new[1:]:
            host.join(new[0].invite())
        assert value(new[2], application(shop)) == SECRET
        new[2].run("ca", "renew", shop, f"--endpoints=https://{new[2].address}:2379")
        with new[2].client() as client:
            assert client.revision() > revision + 10**9 - 1
        new[1].run("ca", "confirm", "--yes")
        wait_until(lambda: not new[1].findings(), "a cluster without findings", interval=1)
        new[2].run("backup", "check")
        assert "3GiB" in new[1].run("config", "list").stdout

        for name, content in bucket.objects.items():
            assert content.startswith(b"age-encryption.org/v1\n"), name
            assert not any(plain in content for plain in (SECRET, b"PRIVATE KEY", b"AGE-SECRET-KEY"))

        # A lost host's key must not open the new CA's.
        new[0].refused("ca", "rotate", "--key-rotated", saying="backup encrypt --rotate")
        newest = new[0].run("backup", "encrypt", "--rotate").stdout
        new[0].run("ca", "rotate", "--key-rotated")
        timeline = new[0].document("backup", "check")["timeline"]
        record = bucket.objects[f"backups/prod/encrypted/recovery/{timeline}"]
        assert decrypted(record, key, managed.folder).returncode == 1
        assert first_key.encode() in decrypted(record, newest, managed.folder).stdout

        # One old host is enough to find the successor, and it is no peer of the new cluster.
        old[0].member.start()
        wait_until(lambda: "has replaced it" in old[0].run("status", status=None).stdout, "the finding", interval=1)
        assert "CRITICAL [replaced]" in old[0].run("status", status=2).stdout
        assert [each["name"] for each in new[0].document("status")["members"]] == [host.name for host in new]


def test_a_cluster_that_is_cut_off_but_still_archives_is_not_replaced(managed):
    [old] = managed.cluster(1)
    with bucket_for(managed) as bucket, old.client() as client:
        key = back_up(old, bucket)
        old.run("backup", "check")
        new = managed.host()
        managed.network.isolate(old.node)
        with reconnecting_writers([old], lambda host: host.client()):
            assert "has just written" in restore(new, bucket, key, "--replace", "--yes", status=1).stderr
        assert not new.settings.exists() and client.revision() > 2


def test_scheduled_backups_alone_are_enough(managed):
    [old] = managed.cluster(1)
    with bucket_for(managed) as bucket:
        with old.client() as client:
            client.put(b"/secret", SECRET)
        key = back_up(old, bucket, "backup-interval=2s")
        wait_until(lambda: any(name.endswith(".db.age") for name in bucket.objects), "an upload")
        old.member.kill()
        # The plain backup from before encryption is still in the member's directory.
        assert not [name for name in bucket.objects if name.endswith(".db")]
        new = managed.host()
        assert "from the scheduled backup" in restore(new, bucket, key, "--replace", "--yes").stdout
        new.start()
        assert value(new) == SECRET
        assert "backup-interval=2s" in new.run("backup", "resume", "--yes").stdout


def test_a_failed_restore_can_be_followed_by_another_and_a_download_keeps_the_bucket(managed):
    [old] = managed.cluster(1)
    with bucket_for(managed) as bucket, old.client() as client:
        key = back_up(old, bucket, "backup-interval=1s")

        def uploads(suffix):
            client.put(b"/secret", SECRET)
            return sorted(name for name in bucket.objects if name.endswith(suffix))

        wait_until(lambda: len(uploads(".db.age")) >= 3, "three uploads", interval=0.5)
        download = managed.folder / "download"
        for name, content in list(bucket.objects.items()):
            (download / name).parent.mkdir(parents=True, exist_ok=True)
            (download / name).write_bytes(content)
        old.run("backup", "encrypt", "--off", "--yes")
        last = uploads(".db.age")[-1]
        wait_until(lambda: sum(name > last for name in uploads(".db")) >= 2, "newer plain uploads", interval=0.5)
        old.member.kill()

        new = managed.host()
        assert "are not encrypted" in restore(new, bucket, key, "--replace", "--yes", status=1).stderr
        *_, previous, newest = sorted(download.glob("backups/prod/*.db.age"))
        newest.write_bytes(newest.read_bytes()[:-1])
        words, variables = ["cluster", "restore", *new.own, "--replace", "--yes"], {"MARTLET_RECOVERY_KEY": key}
        new.refused(*words, f"--from={download}/backups/prod", variables=variables, saying="truncated")
        new.refused(*words, f"--from={previous}", "--san=bad!name", variables=variables, status=2,
                    saying="is not valid")
        new.run(*words, f"--from={previous}", variables=variables)
        new.start()
        assert value(new) == SECRET
        assert f"inactive since a restore: {PLACE}" in new.run("config", "list").stdout
        assert "have not been resumed" in new.run("status", status=1).stdout


def test_neither_a_key_nor_a_bucket_is_changed_blindly(managed):
    [first] = managed.cluster(1)
    with bucket_for(managed) as bucket:
        back_up(first, bucket)
        first.run("backup", "check")
        [other] = managed.cluster(1)
        other.refused("config", "set", f"backup-s3={PLACE}", "--send-credentials", variables=access(bucket),
                      saying="the backups of another cluster")
    done = first.run("backup", "encrypt", "--rotate", status=1)
    assert "nothing was changed" in done.stderr and not done.stdout
