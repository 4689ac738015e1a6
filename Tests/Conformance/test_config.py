"""test_config.py: `martlet config`, and what a copy of a cluster inherits.

Belongs here: settings, their permissions and their effects. Never here: encryption (test_encryption.py).
"""

import json
import os
import re
import subprocess

import grpc
import pytest

from archives import archiving, restored
from auth import ROOT_PASSWORD, guarded
from client import Client
from cluster import Cluster, wait_until
from managed_hosts import application, etcdctl
from migration import martlet, refused, restore_flags, tool
from offsite import PLACE, access, bucket_for
from releases import older_release, skip_unless_lacks_only_cluster_settings
from s3 import Bucket
from server import Server
from status import finding, flags_of, status

pytestmark = pytest.mark.martlet


def listed(*flags):
    settings = json.loads(martlet("config", "list", "-f", "json", *flags).stdout)["settings"]
    return {each["name"]: each for each in settings}


def accepts(client, size):
    try:
        client.put(b"large", os.urandom(size))
    except grpc.RpcError as error:
        assert "database space exceeded" in error.details()
        return False
    return True


@pytest.mark.cluster
def test_the_quota_overrides_the_flags_without_a_restart_and_while_a_member_is_down():
    with Cluster(3, flags=("--quota-backend-bytes=1000000",)) as cluster:
        flags, down = flags_of(cluster), cluster.members[cluster.follower()]
        client = cluster.client(cluster.leader())
        down.kill()
        assert not accepts(client, 1_200_000)
        origins = {name: each["origin"] for name, each in listed(*flags).items()}
        assert origins.pop("quota-backend-bytes") == "flag" and set(origins.values()) == {"default"}
        done = martlet("config", "set", "quota-backend-bytes=64Mi", *flags)
        assert done.stdout == "quota-backend-bytes is 64MiB\n" and f"{down.name} follows" in done.stderr
        wait_until(lambda: accepts(client, 1_200_000), "the alarm clears")

        down.start()
        cluster.hand_over(down)
        assert accepts(cluster.client(down), 1_200_000)
        wait_until(lambda: {each["quota_bytes"] for each in status(*flags)["members"]} == {64 << 20}, "the reports")
        assert re.search("64MiB +cluster +overrides --quota-backend-bytes: 1MB on n0, n1, n2",
                         martlet("config", "list", *flags).stdout)

        refused("config", "unset", "quota-backend-bytes", *flags, saying="Puts will be refused")
        assert accepts(cluster.client(down), 10)
        martlet("config", "unset", "quota-backend-bytes", *flags, stdin="yes\n")
        assert not accepts(cluster.client(down), 10)


def test_the_history_retention_applies_at_once_and_survives_a_restart():
    with Server(["--auto-compaction-retention=1s"]) as server, Client(server.endpoint) as client:
        at = f"--endpoints={server.url}"

        def is_compacted(revision):
            client.put(b"k")
            try:
                client.range(b"k", revision=revision)
            except grpc.RpcError as error:
                return "compacted" in error.details()
            return False

        martlet("config", "set", "auto-compaction-retention", "off", at)
        server.restart()
        first = client.wait_ready().put(b"k").header.revision
        with pytest.raises(AssertionError):
            wait_until(lambda: is_compacted(first), "a compaction", 3)
        refused("config", "set", "auto-compaction-retention=2s", at, saying="History beyond 2s will be compacted")
        martlet("config", "set", "auto-compaction-retention=2s", "--yes", at)
        wait_until(lambda: is_compacted(first), "a compaction")


@pytest.mark.parametrize(("word", "cause"), [
    ("quota=1", "is not a cluster setting"), ("quota-backend-bytes=much", "a size such as"),
    ("auto-compaction-retention=1000", "with its unit"), ("backup-s3=/backups", "s3://"),
    ("backup-dir=/backups", "is not a cluster setting"), ("backup-keep=0", "from 1 to"), ("backup-rpo", "at least 1s")])
def test_a_wrong_setting_is_refused_with_its_cause(word, cause):
    refused("config", "set", word, saying=cause, status=2)


def test_backup_settings_need_a_verified_administrator(tmp_path):
    with Server([f"--martlet-backup-dir={tmp_path}"]) as server:
        refused("config", "set", "backup-keep=30", f"--endpoints={server.url}", saying="only from flags")
    with guarded(f"--martlet-backup-dir={tmp_path}", f"--martlet-audit-log={tmp_path}/audit") as (users, server):
        at = f"--endpoints={server.url}"
        users.make("reader")
        refused("config", "list", at, saying="Authentication is on")
        martlet("config", "set", "backup-keep=30", at, f"--user=root:{ROOT_PASSWORD}")
        wait_until(lambda: re.search('"user":"root".*backup-keep=30', (tmp_path / "audit").read_text()), "the record")


@pytest.mark.cluster
def test_status_compares_values():
    with Cluster(3, flags=("--auto-compaction-retention=1h",)) as cluster:
        member = cluster.members[0]
        member.flags = ["--auto-compaction-retention=2h", "--max-txn-ops=64"]
        member.restart()
        text, _ = finding("mixed-settings", *flags_of(cluster), saying="max-txn-ops of n0: 64")
        assert "auto-compaction-retention of n0: 2h" in text and "auto-compaction-retention of n1: 1h" in text
        assert listed(*flags_of(cluster))["auto-compaction-retention"]["value"] is None
        martlet("config", "set", "auto-compaction-retention=3h", *flags_of(cluster))
        assert "auto-compaction-retention" not in finding("mixed-settings", *flags_of(cluster))[0]


@pytest.mark.cluster
@pytest.mark.netns
def test_a_bucket_is_set_only_if_every_member_can_write_to_it(managed):
    first, second, third = hosts = managed.cluster(3)
    words = ["config", "set", f"backup-s3={PLACE}", "backup-continuous=true", "backup-rpo=1s", "--send-credentials"]
    with bucket_for(managed) as bucket:
        first.run("ca", "issue", "shop", f"--out={managed.folder}/shop", "--grant=snapshots")
        shop = [f"--cert={managed.folder}/shop/client.pem", f"--key={managed.folder}/shop/client.key"]
        first.refused("config", "list", *shop, saying="administrator's certificate")
        first.refused(*words, variables=access(bucket) | {"AWS_SECRET_ACCESS_KEY": "wrong"}, saying="n3: ")
        route = [*managed.network.launcher(third.node), "ip", "route"]
        target = ["unreachable", bucket.url.split("/")[2].split(":")[0]]
        subprocess.run([*route, "add", *target], check=True)
        text = first.run(*words, variables=access(bucket), status=1).stderr
        assert "n3: " in text and "n1: " not in text
        assert not bucket.objects and listed_by(first)["backup-s3"] == "none"
        subprocess.run([*route, "del", *target], check=True)

        first.run(*words, variables=access(bucket))
        third.run("backup", "check")
        # A host that joins later gets the credentials too, and they are in no database.
        late = managed.host()
        late.join(second.invite())
        wait_until(lambda: late.run("backup", "check", status=None).returncode == 0, "the new host's credentials")
        with first.client(application(managed.folder / "shop")) as client:
            assert bucket.secret.encode() not in b"".join(part.blob for part in client.snapshot())
        for host in hosts:
            assert subprocess.run(["grep", "-rq", bucket.secret, host.folder / "member"]).returncode == 1
        assert "archive" not in first.findings()

        first.run("config", "unset", "backup-s3", "backup-continuous", "--yes")
        assert not {"archive", "no-backups"} & first.findings().keys()


def listed_by(host):
    return {each["name"]: each["value"] for each in host.document("config", "list")["settings"]}


@pytest.mark.parametrize("copy", ["martlet", "etcdctl", "clone"])
def test_a_copy_keeps_the_settings_but_leaves_the_backups_inactive(tmp_path, monkeypatch, copy):
    with Bucket("key", "secret") as bucket:
        for name, value in access(bucket).items():
            monkeypatch.setenv(name, value)
        with guarded(environment=access(bucket)) as (_, server):
            login = f"--user=root:{ROOT_PASSWORD}"
            at = [f"--endpoints={server.url}", login]
            martlet("config", "set", "quota-backend-bytes=1GiB", f"backup-s3={PLACE}", "backup-continuous=true", *at)
            martlet("backup", "check", *at)
            file = tmp_path / "snapshot.db"
            if copy == "etcdctl":
                subprocess.run([tool("etcdctl-3.5"), *at, "snapshot", "save", file], check=True)
            else:
                martlet("snapshot", "save", file, *at)
            server.stop()
            with Server(start=False, environment=access(bucket)) as other:
                if copy == "clone":
                    subprocess.run(["cp", "-aT", server.data_dir, other.data_dir], check=True)
                else:
                    martlet("snapshot", "restore", file, *restore_flags(other))
                written = dict(bucket.objects)
                at = [f"--endpoints={other.start().url}", login]
                finding("archive", *at, saying="martlet backup resume")
                settings = listed(*at)
                assert settings["quota-backend-bytes"]["value"] == "1GiB"
                assert settings["backup-s3"]["value"] == "none"
                assert settings["backup-s3"]["inactive_value"] == f"{PLACE}/"
                assert bucket.objects == written
                refused("backup", "resume", *at, saying="must be gone")
                martlet("backup", "resume", "--yes", *at)
                wait_until(lambda: bucket.objects != written, "the archive continues")
                wait_until(lambda: "have not been resumed" not in json.dumps(status(*at)), "the finding ends")


@pytest.mark.parametrize("is_first_state", [False, True])
def test_a_restored_cluster_warns_until_its_archive_is_turned_off(tmp_path, is_first_state):
    with archiving(tmp_path) as server:
        martlet("backup", "check", f"--endpoints={server.url}")
    if is_first_state:
        for file in tmp_path.glob("archive/*/log/*"):
            file.unlink()
    with restored(tmp_path) as client:
        at = f"--endpoints={client.endpoint}"
        finding("archive", at, saying="The original had a continuous backup")
        martlet("backup", "off", at)
        wait_until(lambda: "archive" not in [each["id"] for each in status(at)["findings"]], "the finding ends")


@pytest.mark.target("upgrade")
@pytest.mark.cluster
def test_an_older_member_prevents_a_setting_and_a_downgraded_one_is_reported():
    skip_unless_lacks_only_cluster_settings(older_release())
    with Cluster(3) as cluster:
        flags, member = flags_of(cluster), cluster.members[cluster.follower()]
        martlet("config", "set", "quota-backend-bytes=1GiB", *flags)
        member.executable = older_release()
        member.restart()
        finding("mixed-settings", *flags, saying="ignores the cluster settings")
        refused("config", "set", "quota-backend-bytes=2GiB", *flags, saying="upgrade all members first")
        martlet("config", "unset", "quota-backend-bytes", *flags)


@pytest.mark.cluster
@pytest.mark.netns
def test_followers_accept_a_change_while_authentication_is_enabled(managed):
    hosts = managed.cluster(3)
    for words in "user add root --no-password", "user grant-role root root", "auth enable":
        etcdctl(hosts[0], *words.split())
    for host in hosts:
        assert host.run("backup", "encrypt", "--rotate").stdout.startswith("AGE-SECRET-KEY-1")
