"""test_quota.py: a quota rule stops one prefix and nothing else, and its usage is exact.

Belongs here: what Quotas.md promises, on real processes. Never here: random faults (the simulator), a real API server
(test_quota_kubernetes.py).
"""

from __future__ import annotations

import json
import os
import subprocess
import urllib.request

import grpc
import pytest

from archives import restored, wait_archived
from auth import READWRITE, ROOT_PASSWORD, guarded
from client import Client, compare, op_delete, op_put, op_txn, prefix_end
from cluster import Cluster, wait_until
from migration import etcdutl, martlet, refused, restore_flags, serving
from quotas import RECOMMENDED, churn, expected_usage, no_space, quota, usage
from releases import has_health_reports, older_release, quota_help, reads_version_2
from server import Server, binary
from status import finding, status

pytestmark = pytest.mark.martlet
VALUE = b"v" * 10_000


@pytest.fixture
def node():
    with serving() as made:
        yield made


def fetch(server, path):
    with urllib.request.urlopen(server.url + path, timeout=20) as response:
        return response.read().decode()


def write_until_refused(write) -> int:
    with no_space():
        for count in range(1000):
            write(count)
    return count


def test_new_keys_stop_at_the_limit_and_everything_names_the_prefix(node):
    server, client = node
    at = f"--endpoints={server.url}"
    quota(server, "set", "/registry/", "--each-child", "--bytes=200kB")
    assert write_until_refused(lambda number: client.put(b"/registry/reports/%02d" % number, VALUE)) == 19
    client.put(b"/registry/leases/node", VALUE)
    client.put(b"/elsewhere", VALUE * 30)
    assert not client.alarm("GET").alarms
    assert '"true"' in fetch(server, "/health") and fetch(server, "/readyz").strip() == "ok"

    text, document = finding("prefix-quota", at, saying="/registry/reports/ are refused")
    assert "write of 10 kB was refused" in text and "192 kB of 200 kB" in text
    assert "leases" not in text and document["state"] == "healthy"
    metrics = fetch(server, "/metrics")
    assert 'martlet_prefix_quota_refusals_total{prefix="/registry/reports/"} 1\n' in metrics
    assert '_usage_ratio{prefix="/registry/reports/",resource="bytes",rule="/registry/*"} 0.96' in metrics
    assert "leases" not in "".join(line for line in metrics.splitlines() if "prefix_quota" in line)
    wait_until(lambda: "reached its quota" in server.log() and "/registry/reports/" in server.log(), "the log line")
    assert "192 kB of 200 kB" in martlet("top", at).stdout
    assert json.loads(martlet("top", at, "--format=json").stdout)["quotas"][0]["bytes_limit"] == 200_000

    quota(server, "remove", "/registry/*")
    client.put(b"/registry/reports/more", VALUE)
    assert "prefix-quota" not in [each["id"] for each in status(at)["findings"]]
    assert quota(server, "list") == "There are no quota rules.\n"


def test_updates_get_bounded_headroom_and_a_compaction_frees_the_history(node):
    server, client = node
    quota(server, "set", "/r/", "--bytes=200kB")
    assert write_until_refused(lambda _: client.put(b"/r/hot", VALUE)) == 25
    with no_space():
        client.put(b"/r/hot", ignore_value=True)
    client.compact(client.revision(), physical=True)
    assert usage(server) == {"/r/": (10_082, 1, 10_082)}
    client.put(b"/r/new", VALUE)


def test_a_prefix_that_is_far_above_a_new_rule_can_be_cleaned_up(node):
    server, client = node
    for number in range(40):
        client.put(b"/r/%d" % number, VALUE)
    assert "403%" in quota(server, "set", "/r/", "--bytes=100kB")
    for write in (lambda: client.put(b"/r/new"), lambda: client.put(b"/r/0", VALUE * 2)):
        with no_space():
            write()
    client.put(b"/r/0", VALUE + b"deletionTimestamp")
    assert write_until_refused(lambda number: client.put(b"/r/%d" % number, VALUE)) == 2
    assert client.delete(b"/r/", prefix_end(b"/r/")).deleted == 40
    client.compact(client.put(b"/other").header.revision, physical=True)
    assert usage(server) == {"/r/": (0, 0, 0)}


def test_the_compaction_of_a_full_prefix_does_not_wait_for_a_snapshot():
    with serving(flags=(f"--martlet-memory-limit={256 << 20}",)) as (server, client):
        for number in range(40):
            client.put(b"/other/%d" % number, os.urandom(1_000_000))
        quota(server, "set", "/r/", "--bytes=200kB")
        with Client(server.endpoint) as reader:
            download = reader.snapshot()
            next(download)
            with no_space():
                client.put(b"/r/large", VALUE * 30)
            client.compact(client.revision())
            wait_until(lambda: "compaction waits for a snapshot" in server.log(), "the pause")
            write_until_refused(lambda _: client.put(b"/r/hot", VALUE))
            client.compact(client.revision(), physical=True)
            client.put(b"/r/new", VALUE)


def test_a_limit_on_current_values_ignores_history_and_a_deletion_frees_it_at_once(node):
    server, client = node
    at = f"--endpoints={server.url}"
    quota(server, "set", "/r/", "--each-child", "--current-bytes=100kB")
    assert write_until_refused(lambda number: client.put(b"/r/a/%d" % number, VALUE)) == 9
    finding("prefix-quota", at, saying="91 kB of 100 kB in current values")
    assert 'prefix="/r/a/",resource="current_bytes",rule="/r/*"} 0.90' in fetch(server, "/metrics")
    with no_space():
        client.put(b"/r/a/0", VALUE * 2)
    for _ in range(30):
        point = client.put(b"/r/a/0", VALUE).header.revision
    client.delete(b"/r/a/0")
    client.put(b"/r/a/9", VALUE)
    refused("undo", "/r/a/0", f"--to={point}", "--yes", at, saying="would have 101 kB in current values")


def test_current_values_above_a_new_rule_have_bounded_headroom_also_after_a_restart(node):
    server, client = node
    client.put(b"/r/a", VALUE * 10)
    quota(server, "set", "/r/", "--current-bytes=20kB")
    assert write_until_refused(lambda number: client.put(b"/r/a", VALUE * 10 + b"x" * 1000 * (number + 1))) == 5
    client.compact(client.revision(), physical=True)
    server.stop()
    with Client(server.start().endpoint) as client:
        with no_space():
            client.put(b"/r/a", VALUE * 10 + b"x" * 5001)
        client.put(b"/r/a", VALUE * 10 + b"y" * 5000)


def test_the_recommended_rule_limits_history_only_while_the_store_is_filling():
    with serving(flags=("--quota-backend-bytes=4000000",)) as (server, client):
        at = f"--endpoints={server.url}"
        quota(server, "set", *RECOMMENDED)
        for _ in range(15):
            client.put(b"/registry/pods/hot", os.urandom(100_000))
        client.put(b"/registry/pods/new")
        assert "1.5 MB of 1.0 MB (soft)" in quota(server, "list")
        assert "prefix-quota" not in [each["id"] for each in status(at)["findings"]]

        write_until_refused(lambda _: client.put(b"/registry/pods/hot", os.urandom(100_000)))
        assert 2_200_000 < client.status().dbSizeInUse < 2_600_000
        assert 'prefix="/registry/pods/",resource="bytes"' in fetch(server, "/metrics")
        client.put(b"/registry/leases/node", VALUE)
        client.compact(client.revision())
        client.put(b"/registry/pods/newer")


def test_a_rule_that_matches_nothing_or_is_already_exceeded_gets_a_warning(node):
    server, client = node

    def warnings(*arguments):
        return martlet("quota", "set", *arguments, f"--endpoints={server.url}").stderr

    for key in (b"/r/a/1", b"/r/a/2", b"/r/b/1"):
        client.put(key, VALUE)
    assert 'no key begins with "/q/"' in warnings("/q/", "--keys=1")
    assert "not a wildcard" in warnings("/r/a*", "--keys=1")
    for limit in ("--keys=2", "--bytes=15k", "--current-bytes=15k"):
        (line,) = warnings("/r/*", limit).splitlines()
        assert "/r/a/ is already at or above" in line
    assert warnings("/r/*", "--keys=3", "--soft-bytes=15k") == ""


def test_one_request_cannot_move_the_headroom(node):
    server, client = node
    quota(server, "set", "/r/", "--bytes=100kB")
    for number in range(9):
        client.put(b"/r/%d" % number, VALUE)
    copies = [op_put(b"/r/%d" % number, ignore_value=True) for number in range(9)]
    assert write_until_refused(lambda _: client.txn(success=copies)) == 1


def test_a_transaction_fails_whole_and_only_for_the_path_that_it_takes(node):
    server, client = node
    quota(server, "set", "/r/", "--keys=3")
    quota(server, "set", "/r/a/", "--keys=1")
    quota(server, "set", "c", "--bytes=67")
    client.put(b"/r/a/1")
    before = client.put(b"/r/b").header.revision
    for puts in ([op_put(b"/r/a/2")], [op_put(b"/r/c"), op_txn(success=[op_put(b"/r/d")])]):
        with no_space():
            client.txn(success=[op_put(b"/other"), op_delete(b"/r/b"), *puts])
    assert client.revision() == before
    assert not client.txn([compare(b"/r/b", "version", "=", 0)], [op_put(b"/r/a/2")], [op_put(b"/r/a/1")]).succeeded
    client.txn(success=[op_put(b"/r/b"), op_put(b"/r/c")])
    for _ in range(3):
        client.txn(success=[op_put(b"compact_rev_key", b"7")])


@pytest.mark.parametrize("arguments, saying", [
    (["/r/"], "give a limit"), (["", "--keys=1"], "the prefix must have"),
    (["/r", "--each-child", "--keys=1"], "must end with"), (["/r/", "--keys=0"], "whole number"),
    (["/r/", "--bytes=25"], "no key fits"), (["/r/", "--current-bytes=72"], "counts as 73 bytes"),
    (["/r/", "--bytes=1M", "--soft-bytes=1M"], "either"), (["/r/", "--soft-bytes=x"], "--soft-bytes: .* not valid"),
    (["/r/", "--bytes=2 bananas"], "not valid"), (["/r/", "--bytes=150%"], "not valid")])
def test_an_invalid_rule_is_refused_with_its_cause(server, arguments, saying):
    refused("quota", "set", *arguments, f"--endpoints={server.endpoint}", saying=saying, status=2)


def test_sizes_and_the_role_root():
    with guarded("--quota-backend-bytes=4000000") as (users, server):
        users.make("app", (READWRITE, b"/r/", b"/r0"))
        for words in (["list"], ["set", "/r/", "--keys=1"], ["remove", "/r/"]):
            refused("quota", *words, f"--endpoints={server.url}", "--user=app:app-secret", saying="role root")
        root = f"--user=root:{ROOT_PASSWORD}"
        for text, size in {"25%": 10**6, "1.5Gi": 3 << 29, "512Mi": 512 << 20,
                           "2 mb": 2 * 10**6, "3KiB": 3072, "77": 77}.items():
            quota(server, "set", "/r/", f"--bytes={text}", root)
            assert json.loads(quota(server, "list", "--format=json", root))["rules"][0]["bytes_limit"] == size
        refused("quota", "remove", "/r/*", f"--endpoints={server.url}", root, saying="omit --each-child")


def test_with_authentication_only_root_sees_which_prefix_is_full():
    with guarded() as (users, server):
        login = f"--user=root:{ROOT_PASSWORD}"
        martlet("quota", "set", "/sessions/", "--each-child", "--keys=1", f"--endpoints={server.url}", login)
        users.root.put(b"/sessions/ann/1")
        with pytest.raises(grpc.RpcError):
            users.root.put(b"/sessions/ann/2")
        for path, shown in ("metrics", 'refusals_total{prefix="hidden-'), ("status.json", "prefix hidden-"):
            page = urllib.request.urlopen(f"{server.url}/{path}").read().decode()
            assert shown in page and "sessions" not in page and "/ann" not in page
        assert "/sessions/ann/" in json.dumps(status(f"--endpoints={server.url}", login))


def test_an_undo_that_would_not_fit_writes_nothing(node):
    server, client = node
    quota(server, "set", "/r/", "--each-child", "--bytes=150kB")
    for number in range(10):
        point = client.put(b"/r/a/%d" % number, VALUE).header.revision
    last = client.delete(b"/r/", prefix_end(b"/r/")).header.revision
    undo = ("undo", "/r/", f"--to={point}", f"--endpoints={server.url}")
    for flag in ("--dry-run", "--yes"):
        refused(*undo, flag, saying=r"would not fit the quota rule /r/\*: /r/a/ would have 20[23] kB")
    assert client.revision() == last
    quota(server, "set", "/r/", "--each-child", "--bytes=203kB")
    martlet(*undo, "--yes")
    assert client.prefix(b"/r/").count == 10


@pytest.mark.cluster
def test_usage_is_exact_through_leader_changes_and_compaction():
    with Cluster(3) as cluster:
        churn(cluster.client(0), 1)
        quota(cluster.members[cluster.follower()], "set", "/r/", "--each-child", "--bytes=1GB")
        for seed in (2, 3):
            leader = cluster.members[cluster.leader()]
            client = cluster.client(cluster.follower())
            client.compact(compacted := churn(client, seed), physical=True)
            churn(client, seed + 10, rounds=5)
            leader.kill()
            survivor = cluster.running[0]
            cluster.wait_agreed(cluster.running)
            assert expected_usage(cluster.client(survivor), compacted) == usage(survivor)
            leader.start()
            cluster.wait_agreed(cluster.members)


@pytest.mark.parametrize("kind, limit", [
    ("etcd", "--keys=1000"), ("etcd", "--current-bytes=1Gi"), ("sqlite", "--current-bytes=1Gi")])
def test_a_snapshot_keeps_the_rules_and_etcd_still_restores_it(kind, limit, tmp_path):
    with serving(flags=(f"--martlet-snapshot-format={kind}",)) as (server, client):
        quota(server, "set", "/r/", "--each-child", limit)
        churn(client, 1)
        (tmp_path / "file").write_bytes(b"".join(part.blob for part in client.snapshot()))
    with Server(start=False) as copy:
        martlet("snapshot", "restore", tmp_path / "file", "--bump-revision=0", *restore_flags(copy))
        with Client(copy.start().endpoint) as client:
            assert expected_usage(client) == usage(copy)
    if kind == "etcd":
        etcdutl("snapshot", "restore", tmp_path / "file", f"--data-dir={tmp_path}/etcd")
        with serving(tmp_path / "etcd", etcd="3.5") as (_, client):
            assert client.prefix(b"/r/").count > 0


def test_a_restore_to_an_earlier_revision_counts_again(tmp_path):
    flags = (f"--martlet-backup-dir={tmp_path}", "--martlet-backup-continuous", "--martlet-backup-rpo=1s")
    with serving(flags=flags) as (server, client):
        quota(server, "set", "/r/", "--each-child", "--keys=1000")
        wait_archived(tmp_path, 1)
        point = churn(client, 1)
        wait_archived(tmp_path, churn(client, 2))
    with restored(tmp_path, f"--to={point}", "--bump-revision=0") as client:
        assert expected_usage(client) == usage(client)


def test_a_standby_counts_its_source_and_refuses_only_after_its_promotion():
    with serving(etcd="3.5") as (source, theirs):
        churn(theirs, 1)
        with serving(flags=(f"--martlet-standby-of={source.url}",)) as (standby, ours):
            at = f"--endpoints={standby.url}"
            quota(standby, "set", "/r/", "--each-child", "--keys=5")

            def reach(revision):
                wait_until(lambda: ours.status().header.revision >= revision, "the source's revision")

            reach(churn(theirs, 2))
            standby.stop()
            theirs.compact(compacted := churn(theirs, 3), physical=True)
            with Client(standby.start().endpoint) as ours:
                finding("standby-stopped", at)
                martlet("resync", "--replace", "--yes", at)
                expected = expected_usage(theirs, compacted)
                reach(theirs.revision())
                assert usage(standby) == expected
                wait_until(lambda: martlet("promote", "--quiet-period=1s", at, status=None).returncode == 0,
                           "the promotion")
                assert usage(standby) == expected
                with no_space():
                    ours.put(b"/r/a/new")


@pytest.mark.target("upgrade")
@pytest.mark.cluster
def test_an_older_leader_ignores_the_rules_and_cannot_make_the_counts_wrong():
    if "--each-child" in quota_help(older_release()):
        pytest.skip("the older release has quota rules")

    def restart(members, executable):
        for member in members:
            member.stop()
            if member.executable == binary() and not reads_version_2(executable):
                martlet("downgrade", f"--data-dir={member.data_dir}")
            member.executable = executable
            member.start()
            cluster.wait_agreed(cluster.members)

    # The older release bootstraps the cluster, which then keeps a storage format that both can read.
    with Cluster(3, start=False) as cluster:
        old, new, _ = cluster.members
        for member in cluster.members:
            member.executable = older_release()
            member.start(wait=False)
        cluster.wait_agreed(cluster.members)
        restart(cluster.members, binary())
        quota(new, "set", "/r/", "--each-child", "--keys=1000")
        churn(cluster.client(new), 1)
        restart([old], older_release())
        cluster.hand_over(old)
        refused("quota", "list", f"--endpoints={new.url}", saying="upgrade all members")
        if has_health_reports(older_release()):
            finding("prefix-quota", f"--endpoints={new.url}", saying="not enforced")
        client = cluster.client(new)
        client.compact(compacted := churn(client, 2), physical=True)
        cluster.hand_over(new)
        assert expected_usage(client, compacted) == usage(new)

        for executable in (older_release(), binary()):
            restart(cluster.members, executable)
            with cluster.connect(new) as client:
                client.compact(compacted := churn(client, 3), physical=True)
        with cluster.connect(new) as client:
            assert expected_usage(client, compacted) == usage(new)
        cluster.check_same()


@pytest.mark.target("upgrade")
@pytest.mark.cluster
def test_a_release_without_current_bytes_enforces_its_own_rules_and_preserves_the_others(tmp_path):
    if "--each-child" not in (text := quota_help(older_release())) or "--current-bytes" in text:
        pytest.skip("the older release is not 0.10.0")
    with Cluster(3) as cluster:
        old, new, _ = cluster.members
        old.stop()
        old.executable = older_release()
        old.start()
        cluster.wait_agreed(cluster.members)
        client, at = cluster.client(new), f"--endpoints={new.url}"

        def churn_and_return(seed):
            client.compact(compacted := churn(client, seed), physical=True)
            cluster.hand_over(new)
            assert expected_usage(client, compacted) == usage(new)

        cluster.hand_over(new)
        quota(new, "set", "/r/*", "--keys=1000")
        churn_and_return(1)
        cluster.hand_over(old)
        refused("quota", "set", "/r/*", "--current-bytes=1Gi", "--keys=5", at, saying="does not know")
        churn_and_return(2)

        refused("quota", "set", "/r/*", "--soft-bytes=1k", f"--endpoints={old.url}", saying="upgrade all members")
        quota(new, "set", "/r/*", "--current-bytes=1Gi", "--soft-bytes=1k")
        quota(new, "set", "/s/", "--keys=1")
        (tmp_path / "file").write_bytes(b"".join(part.blob for part in client.snapshot()))
        subprocess.run([older_release(), "snapshot", "restore", tmp_path / "file", f"--data-dir={tmp_path}/d"],
                       check=True)
        cluster.hand_over(old)
        finding("prefix-quota", at, saying="--soft-bytes are not enforced")
        assert list(usage(new)) == ["/s/"]
        assert write_until_refused(lambda number: client.put(b"/s/%d" % number)) == 1
        finding("prefix-quota", at, saying="/s/ are refused")
        quota(new, "remove", "/s/")
        churn_and_return(3)
        assert "(soft)" in quota(new, "list")

        cluster.hand_over(old)
        quota(new, "set", "/r/*", "--keys=1000")
        churn_and_return(4)
        assert "(soft)" not in quota(new, "list")
        cluster.check_same()
