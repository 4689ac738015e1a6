"""test_standby.py: a standby follows a real etcd or Martlet, and is promoted.

Belongs here: what Standby.md promises, on real processes. Never here: random faults (Tests/StandbyTests), or
lag and cost (Benchmarks/standby.py).
"""

from __future__ import annotations

import shutil
import signal
import subprocess
import time

import pytest

import standbys
from archives import contents, next_second, restored, wait_archived
from auth import READWRITE, ROOT_PASSWORD, Auth, Guarded
from client import op_put, prefix_end
from cluster import Cluster, wait_until
from migration import etcdutl, events, everything, fill, leases, martlet, refused, restore_flags, serving, tool
from server import Server, binary, free_port, make_certificates
from standbys import FAST, SOURCES, archiving, at, error_of, local, reach, repeating, restart, state, wait_following
from status import finding, status

stack, follow = standbys.stack, standbys.follow

pytestmark = pytest.mark.martlet
QUIET = "--quiet-period=1s"


@pytest.mark.parametrize("release", SOURCES)
def test_it_has_every_revision_and_lease_and_resumes_after_a_kill(release, stack, follow):
    source, theirs = stack.enter_context(serving(etcd=release))
    fill(theirs, 150)
    first = theirs.revision() - 20
    theirs.compact(first)
    standby, ours = follow(source, FAST)
    lease = theirs.grant(700).ID
    theirs.txn(success=[op_put(b"/t/%d" % n, b"v", lease=lease) for n in range(100)])
    standby.kill()
    for number in range(4):
        theirs.txn(success=[op_put(b"/big/%d" % n, bytes([number]) * 200_000) for n in range(4)])
    theirs.delete(b"/t/1", b"/t/5")
    ours = restart(stack, standby)
    reach(ours, last := theirs.revision())
    assert everything(ours) == everything(theirs)
    assert events(ours, first + 1, last) == events(theirs, first + 1, last)
    theirs.revoke(lease)
    theirs.grant(900)
    wait_until(lambda: leases(ours) == leases(theirs), "equal leases")
    for number in range(20):
        theirs.put(b"/k", b"%d" % number)
        assert ours.get(b"/k").value == b"%d" % number
    theirs.compact(last := theirs.revision())
    standby.restart()
    wait_until(lambda: state(standby).get("compared_revision") == last, "a comparison after the compaction")
    assert theirs.revision() == last


def test_writes_are_refused_and_nothing_expires_without_the_source(stack, follow):
    source, theirs = stack.enter_context(serving(etcd="3.5"))
    standby, ours = follow(source)
    lease = theirs.grant(5).ID
    reach(ours, theirs.put(b"/lock", lease=lease).header.revision)
    source.kill()
    assert "cannot confirm" in error_of(lambda: ours.get(b"/lock"))
    for write in (lambda: ours.put(b"k"), lambda: ours.delete(b"/lock"), lambda: ours.grant(5),
                  lambda: ours.revoke(lease), lambda: ours.keepalive().ping(lease), lambda: Auth(ours).add_role("r")):
        assert f"standby of {source.url}" in error_of(write)
    finding("standby-lag", at(standby), saying="cannot connect")
    refused("promote", at(standby), saying="cannot connect")
    assert "may be missing" in martlet("history", "/", f"--source={standby.url}", "--format=json").stdout
    assert local(ours) == {b"/lock": b""}


def test_an_unfinished_copy_is_neither_served_nor_promoted(stack, tmp_path):
    standby, ours = stack.enter_context(serving(flags=(f"--martlet-standby-of=127.0.0.1:{free_port()}",)))
    assert "not finished copying" in error_of(lambda: local(ours))
    for command in (["promote", "--force", "--yes"], ["snapshot", "save", tmp_path / "file"], ["shell", "SELECT 1"]):
        refused(*command, at(standby), saying="not finished copying")
    standby.stop()
    refused("export", standby.data_dir, f"--output={tmp_path}/file", saying="unfinished copy")


@pytest.mark.parametrize("release", SOURCES)
def test_users_and_passwords_follow(release, stack, follow):
    source, _ = stack.enter_context(serving(etcd=release, flags=("--bcrypt-cost=4",)))
    standby, ours = follow(source, f"--martlet-standby-user=root:{ROOT_PASSWORD}")
    guarded = Guarded(source.endpoint)
    stack.callback(guarded.close)
    guarded.auth.make("app", "old", (READWRITE, b"/app"))
    wait_until(lambda: Auth(ours).status().enabled, "authentication on the standby")
    assert "user name is empty" in error_of(lambda: local(ours))
    guarded.auth.change_password("app", "new")
    refused("promote", at(standby), saying="--user")
    martlet("promote", QUIET, at(standby), f"--user=root:{ROOT_PASSWORD}")
    assert "authentication failed" in error_of(lambda: Auth(ours).authenticate("app", "old"))
    guarded.user("app", "new", standby.endpoint).put(b"/app")
    assert ROOT_PASSWORD not in standby.log()


def test_client_certificates(stack, follow, tmp_path):
    files = make_certificates(tmp_path)
    source = stack.enter_context(Server(certificates=files, client_cert_auth=True, executable=tool("etcd-3.5")))
    standby, _ = follow(source, f"--martlet-standby-cacert={files.ca}", f"--martlet-standby-cert={files.client_cert}",
                        f"--martlet-standby-key={files.client_key}")
    assert state(standby)["phase"] == "following"


@pytest.mark.parametrize("writes", [0, 30])
def test_an_emptied_source_stops_it_and_is_recovered_from_it(writes, stack, follow, tmp_path, monkeypatch):
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    source, theirs = stack.enter_context(serving(etcd="3.5"))
    for number in range(10):
        theirs.put(b"/%d" % number, b"v")
    standby, ours = follow(source)
    kept = local(ours)
    standby.stop()
    source.stop()
    shutil.rmtree(source.data_dir)
    theirs = restart(stack, source)
    for number in range(writes):
        theirs.put(b"other%d" % number)
    ours = restart(stack, standby)
    assert finding("standby-stopped", at(standby))[1]["exit"] == 2
    refused("resync", at(standby), saying="--replace" if writes else "new standby")
    if not writes:
        refused("resync", "--replace", "--yes", at(standby), saying="empty data directories")
    refused("promote", at(standby), saying="stopped following")
    assert local(ours) == kept
    martlet("undo", "/", "--to=11", f"--from={standby.url}", "--yes", "--user=root:gone", at(source))
    assert contents(theirs) == kept


@pytest.mark.parametrize(("writes", "size", "reason"), [(20, 1, "passed revision 21"), (22, 500_000, "quota")])
def test_a_replacement_that_cannot_succeed_keeps_the_data(writes, size, reason, stack, follow):
    source, theirs = stack.enter_context(serving(etcd="3.5"))
    for number in range(20):
        theirs.put(b"/%d" % number, b"v")
    standby, _ = follow(source, "--quota-backend-bytes=3000000", f"--martlet-memory-limit={64 << 20}")
    standby.stop()
    source.stop()
    shutil.rmtree(source.data_dir)
    theirs = restart(stack, source)
    for number in range(writes):
        theirs.put(b"/%d" % number, b"w" * size)
    ours = restart(stack, standby)
    finding("standby-stopped", at(standby), saying="differ")
    theirs.compact(theirs.revision())
    refused("resync", "--replace", "--yes", at(standby), saying=reason)
    assert set(local(ours).values()) == {b"v"}


@pytest.mark.timed
def test_a_mass_deletion_arrives(stack, follow):
    source, theirs = stack.enter_context(serving(etcd="3.5", flags=("--max-txn-ops=10000",)))
    for part in range(15):
        theirs.txn(success=[op_put(b"/%d.%d" % (part, n)) for n in range(10_000)])
    _, ours = follow(source)
    reach(ours, theirs.delete(b"/", b"0").header.revision)
    assert not local(ours)


def test_it_stays_a_standby_through_a_recovery(stack, follow):
    source, theirs = stack.enter_context(serving(etcd="3.5"))
    standby, _ = follow(source)
    standby.stop()
    martlet("recover", "--yes", f"--data-dir={standby.data_dir}")
    ours = restart(stack, standby)
    assert "standby" in error_of(lambda: ours.put(b"/k"))
    reach(ours, theirs.put(b"/k", b"v").header.revision)
    assert local(ours) == {b"/k": b"v"}


def test_a_recovery_keeps_a_demotion(stack):
    server, _ = stack.enter_context(serving())
    martlet("demote", "--yes", at(server))
    server.kill()
    martlet("recover", "--yes", f"--data-dir={server.data_dir}")
    client = restart(stack, server)
    assert "demoted" in error_of(lambda: client.put(b"/k"))
    martlet("demote", "--cancel", "--yes", at(server))
    client.put(b"/k")


@pytest.mark.cluster
def test_a_recovery_keeps_a_promotion_that_is_the_last_entry(stack):
    source, _ = stack.enter_context(serving())
    site = stack.enter_context(Cluster(3, flags=(f"--martlet-standby-of={source.url}",)))
    wait_following(survivor := site.members[site.follower()])
    assert status(at(source))["members"][0]["last_backup"] is None
    martlet("promote", QUIET, at(survivor))
    time.sleep(1)  # until the follower has persisted the entry
    for member in site.members:
        member.kill()
    martlet("recover", "--yes", f"--data-dir={survivor.data_dir}")
    assert restart(stack, survivor).put(b"/k").header.revision > 10**9


def test_a_source_that_lost_only_users_stops_it(stack, follow):
    source, theirs = stack.enter_context(serving(etcd="3.5"))
    Auth(theirs).add_role("app")
    standby, ours = follow(source)
    source.stop()
    refused(f"--data-dir={source.data_dir}", f"--martlet-standby-of={source.url}", saying="has etcd's data")
    shutil.rmtree(source.data_dir)
    source.start()
    finding("standby-stopped", at(standby), saying="older users")
    assert Auth(ours).roles() == ["app"]


def test_a_corrupt_source_is_refused_and_a_mixed_deletion_is_a_write(stack, follow):
    source, theirs = stack.enter_context(serving(etcd="3.5"))
    theirs.put(b"/a", lease=(lease := theirs.grant(600).ID))
    theirs.put(b"/b")
    standby, _ = follow(source)
    theirs.alarm("ACTIVATE", 1, "CORRUPT")
    refused("promote", "--dry-run", at(standby), saying="CORRUPT")
    theirs.alarm("DEACTIVATE", 1, "CORRUPT")
    martlet("promote", "--renewal-interval=1s", QUIET, at(standby))
    theirs.delete(b"/", b"0")
    theirs.revoke(lease)
    finding("former-source-written", at(standby))


def test_a_resync_records_its_gap_and_keeps_the_old_timeline(stack, follow, tmp_path):
    source, theirs = stack.enter_context(serving(etcd="3.5"))
    theirs.put(b"/gone", b"v" * 5000)
    standby, ours = follow(source, *archiving(tmp_path))
    wait_archived(tmp_path, before := theirs.put(b"/gone", b"w" * 5000).header.revision)
    standby.stop()
    theirs.delete(b"/gone")
    theirs.compact(after := theirs.put(b"/new", b"v").header.revision)
    flags, standby.flags = standby.flags, [f"--martlet-standby-of={source.url}"]
    standby.start()
    finding("standby-stopped", at(standby), saying="had no backups")
    standby.stop()
    standby.flags = flags
    ours = restart(stack, standby)
    with ours.watch() as watch:
        watch.create(b"/", prefix_end(b"/"))
        martlet("resync", "--replace", "--yes", at(standby))
        assert watch.receive().compact_revision == after
    assert state(standby)["gap"] == [before, after]
    wait_archived(tmp_path, theirs.put(b"/later", b"v").header.revision)
    with restored(tmp_path) as newest, restored(tmp_path, f"--to={before}") as old:
        assert contents(newest) == local(ours) == contents(theirs)
        assert contents(old) == {b"/gone": b"w" * 5000}
        newest.put(b"writable")


@pytest.mark.timed
def test_undo_and_export_by_time_after_a_compaction(stack, follow, tmp_path, monkeypatch):
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    source, theirs = stack.enter_context(serving(etcd="3.5"))
    theirs.put(b"/a", b"1")
    standby, ours = follow(source, *archiving(place := tmp_path / "backups"))
    wait_archived(place, 2)
    moment = next_second()
    for origin in (standby.url, place):
        wait_archived(place, revision := theirs.delete(b"/a").header.revision)
        theirs.compact(revision)
        martlet("undo", "/", f"--to={moment}", f"--from={origin}", "--yes", at(source))
        assert contents(theirs) == {b"/a": b"1"}
    martlet("export", place, f"--to={moment}", f"--output={tmp_path}/past.db")
    past = stack.enter_context(Server(executable=tool("etcd-3.5"), start=False))
    etcdutl("snapshot", "restore", tmp_path / "past.db", *restore_flags(past))
    assert restart(stack, past).get(b"/a").mod_revision == 2
    standby.stop()
    theirs.put(b"/a", b"2")
    unknown = next_second()
    revision = theirs.put(b"/a", b"3").header.revision
    reach(restart(stack, standby), revision)
    refused("undo", "/", f"--to={unknown}", f"--from={standby.url}", "--yes", at(source), saying="no times")


def test_a_planned_switch_waits_for_the_clients(stack, follow):
    source, theirs = stack.enter_context(serving(etcd="3.5"))
    standby, ours = follow(source)
    with repeating(lambda: theirs.put(b"/k")):
        martlet("promote", "--dry-run", at(standby))
        refused("promote", "--quiet-period=30s", at(standby), saying="just written")
    lease = theirs.grant(600).ID
    revision = theirs.put(b"/lock", lease=lease).header.revision
    refused("promote", QUIET, at(standby), saying="exceeds --wait")
    with theirs.keepalive() as stream, repeating(lambda: stream.ping(lease)):
        refused("promote", "--renewal-interval=3s", QUIET, at(standby), saying="renewing")
    assert f"revision {revision}," in martlet("promote", "--renewal-interval=1s", QUIET, at(standby)).stdout
    assert "already" in martlet("promote", "--force", "--yes", at(standby)).stdout
    assert ours.put(b"/k").header.revision == revision + 1
    assert len(events(ours, revision, revision + 1)) == 2
    assert ours.keepalive().ping(lease).TTL == 600
    ours.put(b"/lock")
    theirs.revoke(lease)
    theirs.put(b"/stray")
    finding("former-source-written", at(standby), saying=f"wrote revision {revision + 2}")


def test_deletions_of_leased_keys_and_compacted_puts_count_as_writes(stack, follow):
    source, theirs = stack.enter_context(serving(etcd="3.5"))
    lease, keys = theirs.grant(600).ID, [b"/%d" % n for n in range(1000)]
    for start in range(0, 1000, 100):
        theirs.txn(success=[op_put(key, lease=lease) for key in keys[start:start + 100]])
    standby, _ = follow(source)
    with repeating(lambda: theirs.delete(keys.pop())):
        refused("promote", "--quiet-period=30s", "--renewal-interval=1s", at(standby), saying="just written")
    martlet("promote", "--renewal-interval=1s", QUIET, at(standby))
    standby.stop()
    theirs.put(b"/stray")
    theirs.compact(theirs.put(b"/stray").header.revision)
    standby.start()
    finding("former-source-written", at(standby))


def test_an_interrupted_command_promotes_nothing(stack, follow):
    source, _ = stack.enter_context(serving())
    standby, _ = follow(source)
    with pytest.raises(subprocess.TimeoutExpired):
        subprocess.run([binary(), "promote", "--quiet-period=6s", at(standby)], timeout=2)
    time.sleep(6)
    assert state(standby)["phase"] == "following"


def test_a_lease_id_that_is_granted_again_gets_its_new_ttl(stack, follow):
    source, theirs = stack.enter_context(serving(etcd="3.5"))
    _, ours = follow(source)
    for seconds in (100, 3600):
        reach(ours, theirs.put(b"/k", lease=theirs.grant(seconds, 77).ID).header.revision)
        assert ours.time_to_live(77).grantedTTL == seconds
        theirs.revoke(77)


def test_the_old_site_follows_one_that_was_written_and_demoted_meanwhile(stack, follow):
    old, _ = stack.enter_context(serving())
    new, client = follow(old)
    martlet("demote", "--yes", at(old))
    martlet("promote", at(new))
    client.put(b"/k", b"v")
    martlet("demote", "--yes", at(new))
    old.stop()
    old.flags.append(f"--martlet-standby-of={new.url}")
    client = restart(stack, old)
    wait_following(old)
    martlet("promote", at(old))
    assert contents(client) == {b"/k": b"v"}


def test_a_forced_promotion_raises_the_revision_on_a_new_timeline(stack, follow, tmp_path):
    source, theirs = stack.enter_context(serving(etcd="3.5"))
    standby, ours = follow(source, *archiving(tmp_path))
    wait_archived(tmp_path, revision := theirs.put(b"/a", b"1").header.revision)
    source.end(signal.SIGKILL)
    refused("promote", "--force", at(standby), saying="nothing was changed")
    with ours.watch() as watch:
        watch.create(b"/a", start_revision=revision + 5)
        assert "may be lost" in martlet("promote", "--force", "--yes", at(standby)).stdout
        assert watch.receive().compact_revision == revision + 10**9
    wait_archived(tmp_path, ours.put(b"/b", b"2").header.revision)
    martlet("backup", "verify", tmp_path)
    with restored(tmp_path) as newest, restored(tmp_path, f"--to={revision}") as old:
        assert (contents(newest), contents(old)) == ({b"/a": b"1", b"/b": b"2"}, {b"/a": b"1"})


@pytest.mark.cluster
def test_two_martlet_sites_switch_there_and_back(stack):
    one, first = stack.enter_context(serving())
    first.put(b"/lock", lease=(lease := first.grant(600).ID))
    site = stack.enter_context(Cluster(3, flags=(f"--martlet-standby-of={one.url}",)))
    two = site.members[site.follower()]
    wait_following(two)
    one.flags.append(f"--martlet-standby-of={site.endpoints}")
    one.stop()
    clients = {one: restart(stack, one), two: site.client(two)}
    for old, new in ((one, two), (two, one)):
        revision = clients[old].put(b"/k").header.revision
        martlet("demote", "--yes", at(old))
        for request in (clients[old].put, clients[old].get):
            assert "demoted" in error_of(lambda request=request: request(b"/k"))
        martlet("promote", at(new))
        refused("demote", "--cancel", "--yes", at(old), saying="is a standby")
        assert clients[new].put(b"/k").header.revision == revision + 1
        assert clients[new].keepalive().ping(lease).TTL == 600
        reach(clients[old], revision + 1)
        assert everything(clients[old]) == everything(clients[new])
    martlet("promote", "--force", "--yes", at(two))
    finding("standby-promoted", at(one))
    martlet("demote", "--yes", at(one))
    refused("demote", "--cancel", "--yes", at(one), saying="was promoted")


@pytest.mark.cluster
def test_a_hung_source_member_is_left(stack):
    source = stack.enter_context(Cluster(3))
    source.hand_over(source.members[1])
    standby, ours = stack.enter_context(serving(flags=(f"--martlet-standby-of={source.endpoints}",)))
    wait_following(standby)
    source.members[0].pause()
    reach(ours, source.client(1).put(b"/k", b"v").header.revision)
    assert local(ours) == {b"/k": b"v"}
