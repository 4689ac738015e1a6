"""test_standby_following.py: a standby spares its source, and keeps following it without an operator.

Belongs here: the calls that reach the source, proxies, takeovers and resynchronization. Never here: the basic
promises (test_standby.py), or the latency of the source's clients (Benchmarks/standby_impact.py).
"""

from __future__ import annotations

import random
import re
import shutil
import subprocess
import threading
import time
import urllib.request
from contextlib import ExitStack

import grpc
import pytest

from archives import contents, restored, wait_archived
from balancer import Balancer
from client import Client, op_put, prefix_end
from cluster import Cluster, wait_until
from in_place import cluster_of_etcd
from migration import etcdctl, etcdutl, events, everything, martlet, refused, restore_flags, serving, tool
from server import Server, free_port
from standbys import FAST, archiving, at, local, reach, repeating, restart, state, wait_following
from status import finding, status

pytestmark = pytest.mark.martlet
NO_FSYNC = ("--unsafe-no-fsync",)


@pytest.fixture
def stack():
    with ExitStack() as made:
        yield made


def follow(stack, url, *flags):
    server, client = stack.enter_context(serving(flags=(f"--martlet-standby-of={url}", *flags)))
    wait_following(server)
    return server, client


def metric(server, pattern):
    with urllib.request.urlopen(f"{server.url}/metrics", timeout=10) as response:
        return sum(float(line.split()[-1]) for line in response.read().decode().splitlines() if re.match(pattern, line))


def calls(source, method="[A-Za-z]+"):
    return metric(source, rf'grpc_server_started_total{{grpc_method="{method}"')


def test_a_reconnection_reads_a_few_keys_and_a_comparison_reads_pages(stack):
    source, theirs = stack.enter_context(serving(etcd="3.5", flags=NO_FSYNC))
    for part in range(50):
        theirs.txn(success=[op_put(b"/%d.%d" % (part, n), b"v" * 1000) for n in range(100)])
    standby, _ = follow(stack, source.url)
    assert calls(source, "Range") >= 5_000_000 / 131_072
    for change in (lambda: theirs.put(b"/k"), lambda: theirs.delete(b"/1", b"/2")):
        standby.stop()
        sent = metric(source, "etcd_network_client_grpc_sent_bytes_total")
        revision = change().header.revision
        reach(restart(stack, standby), revision)
        assert metric(source, "etcd_network_client_grpc_sent_bytes_total") - sent < 100_000
    assert (calls(source, "HashKV"), calls(source, "Snapshot")) == (0, 1)


def test_compactions_during_a_comparison_are_no_divergence(stack):
    source, theirs = stack.enter_context(serving(etcd="3.5", flags=NO_FSYNC))
    for part in range(50):
        theirs.txn(success=[op_put(b"/%d.%d" % (part, n), b"v" * 1000) for n in range(100)])
    standby, ours = follow(stack, source.url, FAST)
    start = theirs.revision()

    def write_and_compact():
        theirs.put(b"/25.25", b"%f" % time.time())
        reach(ours, revision := theirs.delete(b"/25.25").header.revision)
        theirs.compact(revision)
    with repeating(write_and_compact):
        wait_until(lambda: (state(standby)["compared_revision"] or 0) > start + 4, "a later comparison")
    assert (state(standby)["phase"], state(standby)["gap"]) == ("following", None)


@pytest.mark.parametrize("release", ["3.5", pytest.param("", id="martlet")])
def test_a_large_backlog_comes_from_a_snapshot_without_a_gap(release, stack):
    source, theirs = stack.enter_context(serving(etcd=release, flags=NO_FSYNC))
    first = theirs.put(b"/first").header.revision
    standby, _ = follow(stack, source.url)
    standby.stop()
    lease = theirs.grant(700).ID
    for number in range(700):
        theirs.put(b"/%d" % (number % 50), b"%d" % number, lease=lease)
        theirs.txn(success=[op_put(b"/t%d" % n) for n in range(3)])
        theirs.delete(b"/t", b"/u")
    with repeating(lambda: theirs.put(b"/meanwhile")):
        reach(ours := restart(stack, standby), theirs.revision() + 10)
    reach(ours, last := theirs.revision())
    assert events(ours, first, last) == events(theirs, first, last)
    assert ours.time_to_live(lease).grantedTTL == 700
    assert (calls(source, "Snapshot"), state(standby)["gap"]) == (2, None)


def test_a_full_standby_leaves_the_source_alone(stack):
    source, theirs = stack.enter_context(serving(etcd="3.5", flags=NO_FSYNC))
    standby, _ = follow(stack, source.url, "--quota-backend-bytes=2000000", f"--martlet-memory-limit={64 << 20}")
    for number in range(40):
        theirs.put(b"/%d" % number, random.randbytes(100_000))
    finding("standby-lag", at(standby), saying="NOSPACE")
    before = calls(source)
    time.sleep(3)
    assert calls(source) == before
    standby.stop()
    standby.flags.append("--quota-backend-bytes=100000000")
    reach(restart(stack, standby), theirs.revision())


def test_it_follows_through_grpc_proxy(stack, tmp_path):
    source, theirs = stack.enter_context(serving(etcd="3.5"))
    theirs.put(b"/before")
    address = f"127.0.0.1:{free_port()}"
    proxy = subprocess.Popen([tool("etcd-3.5"), "grpc-proxy", "start", f"--endpoints={source.endpoint}",
                              f"--listen-addr={address}", f"--data-dir={tmp_path}"], stderr=subprocess.DEVNULL)
    stack.callback(proxy.wait)
    stack.callback(proxy.kill)
    standby, ours = follow(stack, address, FAST, "--martlet-standby-discover-members")
    reach(ours, theirs.put(b"/k").header.revision)
    watches = calls(source, "Watch")
    for number in range(20):
        theirs.put(b"/k", b"%d" % number)
        assert ours.get(b"/k").value == b"%d" % number
    wait_until(lambda: state(standby)["compared_revision"] == theirs.revision(), "a comparison")
    assert calls(source, "Watch") == watches
    martlet("promote", "--quiet-period=1s", at(standby))


@pytest.mark.cluster
def test_a_member_that_reaches_the_source_takes_over(stack):
    source, theirs = stack.enter_context(serving(etcd="3.5"))
    site = stack.enter_context(Cluster(3, start=False))
    routes = [stack.enter_context(Balancer(source.port)) for _ in site.members]
    for member, route in zip(site.members, routes, strict=True):
        member.flags.append(f"--martlet-standby-of={route.endpoint}")
        member.start(wait=False)
    site.wait_agreed(site.members)
    wait_following(site.members[0])
    reaching = site.follower(1)
    for number, route in enumerate(routes):
        route.point_at(source.port if number == reaching else None)
    time.sleep(0.2)  # until the balancers have closed their connections
    site.wait_revision(theirs.put(b"/k").header.revision, 60)
    assert site.leader() == reaching
    assert any("cannot reach the standby's source" in member.log() for member in site.members)


@pytest.mark.cluster
def test_discovered_members_replace_the_configured_one_also_after_a_restart(stack):
    source = stack.enter_context(cluster_of_etcd())
    first = source.members[0]
    standby, _ = follow(stack, f"http://{first.endpoint}", "--martlet-standby-discover-members")
    standby.stop()
    source.hand_over(source.members[1])
    first.kill()
    reach(restart(stack, standby), source.client(1).put(b"/k").header.revision)
    martlet("promote", "--quiet-period=100ms", at(standby))
    source.client(1).put(b"/late")
    finding("former-source-written", at(standby))


@pytest.mark.cluster
@pytest.mark.netns
def test_a_standby_keeps_its_backup_settings_through_a_copy_and_a_forced_promotion(stack, managed):
    host = managed.host()
    url = f"http://198.18.{managed.network.number}.254:{free_port()}"
    source = stack.enter_context(Server([f"--listen-client-urls={url}", f"--advertise-client-urls={url}"], start=False))
    source.start(wait=False)
    theirs = stack.enter_context(Client(url.removeprefix("http://"))).wait_ready()
    host.run("cluster", "create", *host.own)
    host.settings.write_text(host.settings.read_text() + f"ETCD_MARTLET_STANDBY_OF={url}\n")

    def follows(value):
        host.member.start()
        revision = theirs.put(b"/a", value).header.revision
        with host.client(seconds=2) as ours:
            wait_until(lambda: ours.revision() >= revision, "it follows", 60, ignoring=(grpc.RpcError,))

    follows(b"first")
    host.run("config", "set", "backup-continuous=true", "backup-rpo=1s")
    timelines = [host.document("backup", "check")["timeline"]]
    host.member.stop()
    theirs.put(b"/b")
    theirs.put(b"/c")
    theirs.compact(theirs.put(b"/d").header.revision)
    follows(b"second")
    timelines.append(host.document("backup", "check")["timeline"])
    source.kill()
    host.run("promote", "--force", "--yes")
    timelines.append(host.document("backup", "check")["timeline"])
    assert len(set(timelines)) == 3


@pytest.mark.parametrize("place", ["archive", "scheduled"])
def test_an_overtaken_standby_keeps_its_state_and_copies_the_source_again(place, stack, tmp_path):
    source, theirs = stack.enter_context(serving(etcd="3.5"))
    for key in (b"/changed", b"/gone", b"/same"):
        theirs.put(key, b"old")
    flags = archiving(tmp_path) if place == "archive" else (f"--martlet-backup-dir={tmp_path}",)
    standby, ours = follow(stack, source.url, *flags)
    reach(ours, before := theirs.put(b"/last", b"old").header.revision)
    kept = local(ours)
    standby.kill()
    theirs.delete(b"/gone")
    theirs.put(b"/new")
    theirs.compact(after := theirs.put(b"/changed", b"new").header.revision)
    reach(ours := restart(stack, standby), theirs.put(b"/later").header.revision)
    wait_following(standby)
    assert everything(ours) == everything(theirs)
    assert state(standby)["gap"] == [before, after]
    assert time.time() - metric(standby, "martlet_standby_gap_timestamp_seconds") < 120
    if place == "archive":
        wait_archived(tmp_path, theirs.revision())
        with restored(tmp_path, f"--to={before}") as old, restored(tmp_path) as newest:
            assert (contents(old), contents(newest)) == (kept, contents(theirs))
    else:
        martlet("snapshot", "restore", tmp_path / state(standby)["gap_backup"], f"--data-dir={tmp_path}/old")
        with serving(tmp_path / "old") as (_, old):
            assert contents(old) == kept
        wait_until(lambda: any(int(file.name.split("-")[3]) >= after for file in tmp_path.glob("*.db")),
                   "a backup of the new timeline")


@pytest.mark.parametrize(("bump", "loses_update"), [(10**9, False), (1000, False), (0, True)])
def test_a_restored_source_is_not_copied_automatically(bump, loses_update, stack, tmp_path):
    source, theirs = stack.enter_context(serving(etcd="3.5"))
    theirs.put(b"/k", b"old")
    etcdctl(source, "snapshot", "save", str(tmp_path / "old.db"))
    theirs.put(b"/k" if loses_update else b"/lost", b"new")
    standby, ours = follow(stack, source.url, *archiving(tmp_path / "backups"))
    kept, cluster = local(ours), theirs.status().header.cluster_id
    standby.stop()
    source.stop()
    shutil.rmtree(source.data_dir)
    bumping = [f"--bump-revision={bump}", "--mark-compacted"] if bump else []
    etcdutl("snapshot", "restore", tmp_path / "old.db", *restore_flags(source), *bumping)
    theirs = restart(stack, source)
    assert theirs.status().header.cluster_id == cluster
    for _ in range(3):  # only the keys that existed can show a restore without a bump
        theirs.put(b"/new")
        theirs.compact(theirs.delete(b"/new").header.revision, physical=True)
    ours = restart(stack, standby)
    finding("standby-stopped", at(standby), saying="restored")
    refused("resync", at(standby), saying="--replace")
    assert local(ours) == kept


@pytest.mark.parametrize("has_other_history", [False, True])
def test_replace_works_one_revision_ahead_and_ends_the_watches(has_other_history, stack):
    source, theirs = stack.enter_context(serving(etcd="3.5"))
    theirs.put(b"/a", b"1")
    before = theirs.put(b"/b", b"1").header.revision
    standby, _ = follow(stack, source.url)
    standby.stop()
    if has_other_history:
        source.stop()
        shutil.rmtree(source.data_dir)
        theirs = restart(stack, source)
        for number in range(before):
            theirs.put(b"/other%d" % number)
    else:
        theirs.compact(theirs.delete(b"/a").header.revision, physical=True)
    assert theirs.revision() == before + 1
    ours = restart(stack, standby)
    finding("standby-stopped", at(standby))
    with ours.watch() as live, ours.watch() as resumed:
        live.create(b"/", prefix_end(b"/"))
        martlet("resync", "--replace", "--yes", at(standby))
        resumed.create(b"/", prefix_end(b"/"), start_revision=before + 1)
        assert [watch.receive().compact_revision for watch in (live, resumed)] == [before + 2] * 2
    assert local(ours) == contents(theirs)
    reach(ours, revision := theirs.put(b"/later").header.revision)
    assert events(ours, revision, revision) == events(theirs, revision, revision)


def test_an_interrupted_resynchronization_refuses_a_restored_source(stack, tmp_path):
    source, theirs = stack.enter_context(serving(etcd="3.5", flags=NO_FSYNC))
    for part in range(500):
        theirs.txn(success=[op_put(b"/%d.%d" % (part, n), b"v" * 100) for n in range(100)])
    etcdctl(source, "snapshot", "save", str(tmp_path / "old.db"))
    # A small memory limit makes the import take many commands.
    standby, _ = follow(stack, source.url, *archiving(tmp_path / "backups"), f"--martlet-memory-limit={64 << 20}")
    standby.stop()
    theirs.put(b"/k")
    theirs.compact(theirs.put(b"/k").header.revision)
    standby.start(wait=False)
    wait_until(lambda: "replacing the standby's data" in standby.log(), "the start of the import")
    standby.kill()
    source.stop()
    shutil.rmtree(source.data_dir)
    etcdutl("snapshot", "restore", tmp_path / "old.db", *restore_flags(source), "--bump-revision=1000",
            "--mark-compacted")
    theirs, ours = restart(stack, source), restart(stack, standby)
    finding("standby-lag", at(standby), saying="resync --replace")
    martlet("resync", "--replace", "--yes", at(standby))
    assert local(ours) == contents(theirs)


def test_a_download_gives_way_to_a_defragmentation(stack):
    source, theirs = stack.enter_context(serving(etcd="3.5", flags=NO_FSYNC))
    for number in range(60):
        theirs.put(b"/%d" % number, b"v" * 1_000_000)
    link = stack.enter_context(Balancer(source.port, bytes_per_second=2_000_000))
    standby, _ = stack.enter_context(serving(flags=(f"--martlet-standby-of={link.endpoint}",)))
    wait_until(lambda: calls(source, "Snapshot"), "a download")
    time.sleep(0.5)
    theirs.defragment()
    assert "blocks a defragmentation" in standby.log()


def test_a_split_brain_is_reported_until_the_old_site_follows(stack):
    old, theirs = stack.enter_context(serving())
    new, _ = follow(stack, old.url)
    martlet("promote", "--force", "--yes", at(new))
    theirs.put(b"/stray")
    finding("former-source-written", at(new))
    old.stop()
    old.flags.append(f"--martlet-standby-of={new.url}")
    old.start()
    martlet("demote", "--yes", at(old))
    wait_until(lambda: metric(old, "martlet_standby_lag_seconds") > 0, "a lag of the demoted site")
    martlet("resync", "--replace", "--yes", at(old))
    wait_until(lambda: status(at(new))["exit"] < 2, "the end of the finding")
    assert metric(new, "martlet_standby_former_source_written") == 0


def test_a_resync_is_not_refused_for_the_attempt_that_it_interrupts(stack):
    old, theirs = stack.enter_context(serving())
    new, _ = follow(stack, old.url)
    martlet("promote", "--force", "--yes", at(new))
    theirs.put(b"/stray")
    slow = stack.enter_context(Balancer(new.port, bytes_per_second=500))
    old.stop()
    old.flags.append(f"--martlet-standby-of=http://{slow.endpoint}")
    old.start()
    martlet("demote", "--yes", at(old))
    wait_until(lambda: metric(old, "martlet_standby_lag_revisions") > 0, "the middle of an attempt", 60)
    threading.Timer(0.5, setattr, (slow, "bytes_per_second", 0)).start()
    martlet("resync", "--replace", "--yes", at(old))


def test_a_write_after_many_revocations_on_the_former_source_is_found(stack):
    source, theirs = stack.enter_context(serving(etcd="3.5", flags=NO_FSYNC))
    leases = [theirs.grant(3000).ID for _ in range(5200)]
    for start in range(0, len(leases), 100):
        theirs.txn(success=[op_put(b"/%d" % lease, lease=lease) for lease in leases[start:start + 100]])
    standby, _ = follow(stack, source.url)
    martlet("promote", "--quiet-period=1s", "--renewal-interval=1s", at(standby))
    standby.stop()
    for lease in leases:
        theirs.revoke(lease)
    revision = theirs.put(b"/stray").header.revision
    standby.start()
    finding("former-source-written", at(standby), saying=f"wrote revision {revision}")


def test_a_promotion_outlasts_the_pauses_of_a_client(stack):
    source, theirs = stack.enter_context(serving(etcd="3.5"))
    standby, _ = follow(stack, source.url)
    assert "no write for 15 s" in martlet("promote", "--dry-run", at(standby)).stdout
    for _ in range(7):
        theirs.put(b"/leader")
        time.sleep(2.4)
    theirs.put(b"/leader")
    assert re.search(r"no write for ([579]|11) s", martlet("promote", "--dry-run", at(standby)).stdout)
    with repeating(lambda: (time.sleep(2.4), theirs.put(b"/leader"))):
        refused("promote", at(standby), saying="just written")
    martlet("promote", "--quiet-period=100ms", at(standby))


def test_a_promotion_waits_for_an_api_server(stack):
    source, theirs = stack.enter_context(serving(etcd="3.5"))
    standby, _ = follow(stack, source.url)
    with repeating(lambda: theirs.put(b"/busy")):  # a history without pauses
        time.sleep(17)
    with Client(source.endpoint) as api_server:
        def renew():
            api_server.put(b"/registry/masterleases/10.0.0.1", b"k8s\0", lease=api_server.grant(15).ID)
        renew()
        assert "no write for 15 s" in martlet("promote", "--dry-run", at(standby)).stdout
        with repeating(lambda: (time.sleep(4), renew())):
            refused("promote", at(standby), saying="just written")
    theirs.delete(b"/registry/masterleases/10.0.0.1")
    martlet("promote", "--quiet-period=100ms", "--renewal-interval=1s", at(standby))


def test_the_dry_run_names_what_would_fail(stack):
    limits = ("--max-request-bytes=3000000", "--max-txn-ops=500", "--quota-backend-bytes=9000000000")
    source, theirs = stack.enter_context(serving(etcd="3.5", flags=limits))
    theirs.put(b"/copied", b"v" * 1_900_000)
    standby, ours = follow(stack, source.url)
    reach(ours, theirs.txn(success=[op_put(b"/%d" % n) for n in range(200)]).header.revision)
    theirs.put(b"/long", lease=theirs.grant(100).ID)
    theirs.put(b"/short", lease=(short := theirs.grant(60).ID))
    standby.restart()
    warnings = martlet("promote", "--dry-run", at(standby)).stderr
    for text in ("1900007 bytes", "--max-request-bytes", "200 puts", "--quota-backend-bytes", "1 lease", f"{short:x}"):
        assert text in warnings
    standby.flags += limits
    standby.restart()
    assert martlet("promote", "--dry-run", "--renewal-interval=5s", "--quiet-period=1s", at(standby)).stderr == ""
