"""test_encryption.py: encrypted backups with a key file, against Debian's age and etcdutl.

Belongs here: the files, their authentication, and changes of the key. Never here: a managed CA (test_total_loss.py).
"""

import os
import subprocess

import pytest
import requests

from archives import CONTINUOUS, archiving, contents, restored
from client import Client
from cluster import Cluster, wait_until
from migration import martlet, refused, restore_flags, tool
from releases import older_release, skip_unless_lacks_only_cluster_settings
from server import Server
from status import finding, flags_of, status

pytestmark = pytest.mark.martlet

SECRET = b"a value that must stay secret"


@pytest.fixture
def key(tmp_path):
    """A key file from age's own generator."""
    subprocess.run(["age-keygen", "-o", tmp_path / "key"], check=True, capture_output=True)
    return tmp_path / "key"


@pytest.fixture
def place(tmp_path):
    return tmp_path / "backups"


def recipient(key):
    return subprocess.run(["age-keygen", "-y", key], check=True, capture_output=True, text=True).stdout.split()[0]


def assert_encrypted(place):
    files = [path for path in place.rglob("*") if path.is_file() and path.suffix != ".part"]
    assert files
    for path in files:
        assert path.read_bytes().startswith(b"age-encryption.org/v1\n") and SECRET not in path.read_bytes(), path


def backup_with(place, revision):
    """Waits for a scheduled backup of that revision, or of a later one."""
    return wait_until(lambda: [path for path in place.glob("*.db.age") if int(path.name.split("-")[3]) >= revision],
                      "a backup")[0]


def scheduling(place, key, *flags):
    return Server([f"--martlet-backup-dir={place}", "--martlet-backup-interval=1s", f"--martlet-backup-key-file={key}",
                   *flags])


def test_age_decrypts_a_backup_and_etcdutl_restores_it(tmp_path, place, key):
    with scheduling(place, key) as server, Client(server.endpoint) as client:
        for number in range(3):
            client.put(b"/large/%d" % number, os.urandom(900_000))
        backup, expected = backup_with(place, client.put(b"/secret", SECRET).header.revision), contents(client)
    assert_encrypted(place)
    subprocess.run(["age", "-d", "-i", key, "-o", tmp_path / "plain.db", backup], check=True)
    subprocess.run([tool("etcdutl-3.5"), "snapshot", "restore", tmp_path / "plain.db", f"--data-dir={tmp_path}/etcd"],
                   check=True)
    assert SECRET in (tmp_path / "etcd/member/snap/db").read_bytes()
    with Server(start=False) as server:
        refused("snapshot", "restore", backup, *restore_flags(server), saying="name the recovery key")
        martlet("snapshot", "restore", backup, "--recovery-key-file=-", *restore_flags(server), stdin=key.read_text())
        with Client(server.start().endpoint) as client:
            assert contents(client) == expected


def test_a_file_from_age_or_a_plain_one_needs_the_flag(tmp_path):
    key = tmp_path / "key"
    key.write_text(martlet("backup", "keygen").stdout)
    with Server() as server, Client(server.endpoint) as client:
        client.put(b"/large", os.urandom(200_000))
        martlet("snapshot", "save", tmp_path / "plain.db", f"--endpoints={server.url}")
    subprocess.run(["age", "-r", recipient(key), "-o", tmp_path / "foreign.age", tmp_path / "plain.db"], check=True)
    for name, cause in ("foreign.age", "Martlet has not encrypted it"), ("plain.db", "is not encrypted"):
        words = ["snapshot", "restore", tmp_path / name, f"--recovery-key-file={key}",
                 f"--data-dir={tmp_path}/{name}.d"]
        refused(*words, saying=cause)
        martlet(*words, "--allow-plain")


def test_keys_and_files_of_other_kinds_of_age_are_named(tmp_path, key):
    def encrypted(name, *flags):
        subprocess.run(["age", *flags, "-o", tmp_path / name, key], check=True)
        return tmp_path / name

    subprocess.run(["openssl", "genrsa", "-traditional", "-out", tmp_path / "rsa", "2048"], check=True)
    armored, for_ssh = encrypted("armored", "-a", "-r", recipient(key)), encrypted("ssh", "-e", "-i", tmp_path / "rsa")
    words = ["snapshot", "restore", "--allow-plain", f"--data-dir={tmp_path}/data"]
    for file, cause in (armored, "the ASCII armor"), (for_ssh, "the recipient type ssh-rsa"):
        refused(*words, file, f"--recovery-key-file={key}", saying=f"{cause} of age, which Martlet does not support")
    for file, cause in (armored, "encrypted itself"), (for_ssh, "encrypted itself"), (tmp_path / "rsa", "an SSH"):
        refused(*words, for_ssh, f"--recovery-key-file={file}", saying=cause)
    for text, cause in ("AGE-SECRET-KEY-PQ-1XX76", "post-quantum"), ("AGE-PLUGIN-YUBIKEY-1QQ", "plugin"):
        assert cause in martlet(*words, for_ssh, "--recovery-key-file=-", stdin=text, status=1).stderr


def test_a_backup_keeps_the_keys_of_api_v2(place, key):
    with scheduling(place, key, "--enable-v2") as server, Client(server.endpoint) as client:
        requests.put(f"{server.url}/v2/keys/old", data={"value": "kept"}, timeout=30).raise_for_status()
        backup = backup_with(place, client.put(b"k").header.revision)
    assert '"kept"' in martlet("export", "--v2", backup, f"--recovery-key-file={key}").stdout


def test_a_wrong_key_and_a_changed_or_exchanged_file_are_named(tmp_path, place, key):
    given = f"--recovery-key-file={key}"
    with archiving(place, f"--martlet-backup-key-file={key}") as server, Client(server.endpoint) as client:
        at = f"--endpoints={server.url}"
        revision = client.put(b"/secret", SECRET).header.revision
        martlet("backup", "check", at, given)
        client.compact(client.delete(b"/secret").header.revision)
        martlet("undo", "/", f"--to={revision}", "--yes", at, given)
        assert contents(client) == {b"/secret": SECRET}
    assert_encrypted(place)
    martlet("backup", "verify", place, given)
    refused("backup", "verify", place, saying="name the recovery key")
    (tmp_path / "other").write_text(martlet("backup", "keygen").stdout)
    refused("backup", "verify", place, f"--recovery-key-file={tmp_path}/other", saying=recipient(key))

    # The first chain is left without a base if the key enters the cluster settings while that base is written.
    [chain] = {base.parent.parent for base in place.glob("encrypted/*/base/*")}
    first, *_, last = sorted(chain.glob("log/*"))
    intact = last.read_bytes()
    forged = subprocess.run(["age", "-r", recipient(key)], check=True, capture_output=True, input=subprocess.run(
        ["age", "-d", "-i", key, last], check=True, capture_output=True).stdout).stdout
    for content, cause in [(intact[:-1], "truncated or altered"), (first.read_bytes(), "renamed or exchanged"),
                           (intact[:-1] + bytes([intact[-1] ^ 1]), "truncated or altered"),
                           (forged, "Martlet has not encrypted it"), (b"MARTLET\1", "is not encrypted")]:
        last.write_bytes(content)
        refused("snapshot", "restore", f"--from={place}", given, f"--data-dir={tmp_path}/data", saying=cause)


def test_an_earlier_plain_archive_stays_readable_and_a_new_key_opens_the_former_ones_files(tmp_path, place, key):
    with archiving(place) as server, Client(server.endpoint) as client:
        def restart(*flags):
            server.flags = [f"--martlet-backup-dir={place}", *CONTINUOUS, *flags]
            server.restart()
            return client.wait_ready()

        def shown():
            return martlet("config", "list", at).stdout

        at, new = f"--endpoints={server.url}", tmp_path / "new"
        client.put(b"/k", b"plain")
        restart(f"--martlet-backup-key-file={key}")
        martlet("backup", "check", at, f"--recovery-key-file={key}")
        old = client.put(b"/k", b"old key").header.revision
        martlet("backup", "check", at, f"--recovery-key-file={key}")
        new.write_text(martlet("backup", "keygen").stdout)
        former = key.read_text()
        key.write_text(new.read_text() + former)
        wait_until(lambda: recipient(new) in shown(), "the new key")
        client.put(b"/k", b"new key")
        martlet("backup", "check", at, f"--recovery-key-file={new}")

        given = f"--recovery-key-file={new}"
        assert "not encrypted: an earlier archive" in martlet("backup", "list", place, given).stdout
        for flags, value in ([], b"new key"), ([f"--to={old}"], b"old key"), (["--allow-plain"], b"plain"):
            with restored(place, given, *flags) as other:
                assert contents(other) == {b"/k": value}

        # Without the flag the member writes nothing, until encryption is turned off.
        refused("backup", "encrypt", "--off", "--yes", at, saying="restart it without that flag")
        before = sorted(place.glob("archive/**/*"))
        restart().put(b"/k", b"later")
        finding("no-backups", at, saying="lacks the recovery key")
        assert sorted(place.glob("archive/**/*")) == before
        martlet("backup", "encrypt", "--off", "--yes", at)
        martlet("backup", "check", at)
        refused("snapshot", "restore", f"--from={place}", given, f"--data-dir={tmp_path}/d", saying="add --allow-plain")


@pytest.mark.cluster
def test_a_leader_without_the_key_writes_no_plain_backup(place, key):
    flags = (f"--martlet-backup-dir={place}", "--martlet-backup-interval=1s", *CONTINUOUS)
    with Cluster(3, flags=(*flags, f"--martlet-backup-key-file={key}")) as cluster:
        member = cluster.members[cluster.follower()]
        wait_until(lambda: "recovery key" in member.log(), "the cluster has recorded the key")
        member.flags = list(flags)
        member.restart()
        cluster.hand_over(member)
        cluster.client(member).put(b"/secret", SECRET)
        finding("no-backups", *flags_of(cluster), saying=f"{member.name}: backups are encrypted, and it lacks")

        def lag():
            return (status(*flags_of(cluster))["members"][member.number]["archive"] or {}).get("lag_seconds", 0)

        wait_until(lambda: lag() > 3, "a lag")
        assert_encrypted(place)


@pytest.mark.target("upgrade")
@pytest.mark.cluster
def test_an_older_release_neither_starts_nor_joins_until_encryption_is_off(place, key):
    skip_unless_lacks_only_cluster_settings(older_release())
    flags = (f"--martlet-backup-dir={place}", *CONTINUOUS)
    with Cluster(3, flags=(*flags, f"--martlet-backup-key-file={key}")) as cluster:
        member = cluster.members[cluster.follower()]
        wait_until(lambda: all("recovery key" in each.log() for each in cluster.members), "the recorded key")
        member.stop()
        current, member.executable, member.flags = member.executable, older_release(), list(flags)
        assert member.start(wait=False).wait_exit() == 1 and "identity" in member.log()

        identity = next(member.data_dir.rglob("martlet/identity"))
        identity.write_text("".join(identity.read_text().splitlines(keepends=True)[:-1]))
        member.start(wait=False)
        wait_until(lambda: "would write plain backups" in member.log(), "the refusal of its peers")
        member.stop()
        assert_encrypted(place)

        member.executable = current
        for each in cluster.members:
            each.flags = list(flags)
            each.restart() if each.running else each.start()
        cluster.wait_agreed()
        martlet("backup", "encrypt", "--off", "--yes", *flags_of(cluster))
        member.executable = older_release()
        member.restart()
        cluster.wait_agreed()
