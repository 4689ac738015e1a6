"""test_restore.py: snapshots and backups of Martlet become clusters again, and a survivor recovers.

Belongs here: status, restore, recover, scheduled backups, and what an interruption leaves. Never here:
etcd's files (test_migrate.py).
"""

from __future__ import annotations

import gzip
import json
import random
import re
import shutil
import signal
import subprocess
import time
import urllib.request
from pathlib import Path

import pytest

from client import Client, rejected
from cluster import STEADY, Cluster, wait_until
from migration import (ALL, compare, compacted, etcdctl, events, everything, fill, martlet, refused,
                       restore_flags, serving)
from server import Server, binary

pytestmark = pytest.mark.martlet


@pytest.fixture(scope="module")
def snapshots(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Snapshots with some history, a file of each kind, and the answers of their server beside them."""
    folder = tmp_path_factory.mktemp("snapshot")
    with serving() as (server, client):
        fill(client, 1000)
        client.compact(client.revision() // 4, physical=True)
        etcdctl(server, "snapshot", "save", str(folder / "etcd.db"))
        martlet("snapshot", "save", folder / "sqlite.db", f"--endpoints={server.endpoint}")
        (folder / "facts.json").write_text(json.dumps({
            "revision": client.revision(), "keys": client.range(ALL, ALL, count_only=True).count,
            "hash": client.hash_kv(0).hash, "cluster": client.status().header.cluster_id,
        }))
    return folder


@pytest.fixture(params=["etcd.db", "sqlite.db"])
def snapshot(snapshots: Path, request: pytest.FixtureRequest) -> Path:
    return snapshots / request.param


def facts(snapshot: Path) -> dict[str, int]:
    return json.loads((snapshot.parent / "facts.json").read_text())


# What is raised by default, and what keeps the history as it was.
BUMP = 1_000_000_000
SAME = "--bump-revision=0"


def restored(snapshot: Path, folder: Path, *more: str) -> Server:
    """A server that has not started, with the snapshot's history unless flags say otherwise."""
    server = Server(data_dir=folder / "restored", start=False)
    flags = more if "--mark-compacted" in more else (SAME, *more)
    shown = martlet("snapshot", "restore", snapshot, *restore_flags(server), *flags).stdout
    # Where revisions are not raised, it says who needs that.
    assert ("need --bump-revision=1000000000" in shown) == (SAME in flags), shown
    return server


# ---- status ----------------------------------------------------------------------------------------


def test_status_shows_what_the_server_had(snapshot: Path) -> None:
    known = facts(snapshot)
    shown = json.loads(martlet("snapshot", "status", snapshot, "-w", "json").stdout)
    assert (shown["revision"], shown["totalKey"]) == (known["revision"], known["keys"])
    assert shown["totalSize"] == snapshot.stat().st_size - 32
    simple = martlet("snapshot", "status", snapshot).stdout.strip().split(", ")
    assert simple[0] == f"{shown['hash']:x}" and simple[1] == str(known["revision"])
    table = martlet("snapshot", "status", snapshot, "--write-out=table").stdout
    assert re.search(r"\| +HASH +\| +REVISION +\| +TOTAL KEYS +\| +TOTAL SIZE +\| +VERSION +\|", table)
    assert str(known["revision"]) in table


def test_status_refuses_what_is_no_snapshot(snapshot: Path, tmp_path: Path) -> None:
    refused("snapshot", "status", tmp_path / "missing", saying="No such file")
    refused("snapshot", "status", tmp_path, saying="is not a file")
    (tmp_path / "text").write_bytes(b"hello" * 1000)
    refused("snapshot", "status", tmp_path / "text", saying="not an etcd database")
    refused("snapshot", "status", snapshot, "-w", "yaml", saying="expected simple", status=2)
    refused("snapshot", "status", saying="usage: martlet snapshot status", status=2)
    refused("snapshot", "frobnicate", saying="martlet snapshot restore ", status=2)


# ---- restore ---------------------------------------------------------------------------------------


@pytest.mark.parametrize("command", ["etcdctl", "martlet"])
def test_a_restored_server_has_everything(command: str, tmp_path: Path) -> None:
    with serving() as (origin_server, origin):
        fill(origin, 1000)
        origin.compact(origin.revision() // 4, physical=True)
        path = tmp_path / "snap.db"
        if command == "etcdctl":
            etcdctl(origin_server, "snapshot", "save", str(path))
        else:
            martlet("snapshot", "save", path, f"--endpoints={origin_server.endpoint}")
        server = restored(path, tmp_path)
        with server.start(), Client(server.endpoint) as copy:
            compare(origin, copy, step=7)
            assert copy.status().header.cluster_id != origin.status().header.cluster_id
            copy.put(b"new", b"value")
            server.kill()
            server.start()
            assert copy.get(b"new").value == b"value"


def test_restore_refuses_a_directory_that_holds_something(snapshot: Path, tmp_path: Path) -> None:
    server = restored(snapshot, tmp_path)
    before = sorted(path.name for path in server.data_dir.iterdir())
    refused("snapshot", "restore", snapshot, *restore_flags(server), saying="is not empty")
    assert sorted(path.name for path in server.data_dir.iterdir()) == before
    other = tmp_path / "other"
    other.mkdir()
    (other / "notes.txt").write_text("mine")
    refused("snapshot", "restore", snapshot, f"--data-dir={other}", saying="is not empty")
    assert [path.name for path in other.iterdir()] == ["notes.txt"]
    server.close()


def test_restore_takes_an_empty_directory_as_a_mounted_volume_is(snapshot: Path, tmp_path: Path) -> None:
    (tmp_path / "restored" / "lost+found").mkdir(parents=True)
    server = restored(snapshot, tmp_path)
    with server.start(), Client(server.endpoint) as copy:
        assert copy.revision() == facts(snapshot)["revision"]


@pytest.mark.parametrize("flags, saying", [
    (["--name=other", "--initial-cluster=m1=http://127.0.0.1:1"], "couldn't find local name"),
    (["--initial-cluster=default=http://127.0.0.1:1"], "missing from"),
    (["--mark-compacted=false"], "must be used together"),
    (["--bump-revision=0", "--mark-compacted"], "must be used together"),
    (["--bump-revision=-1", "--mark-compacted"], "expected a whole number"),
    (["--frobnicate"], "unknown flag --frobnicate"),
])
def test_restore_refuses_flags_that_do_not_fit(
        snapshot: Path, tmp_path: Path, flags: list[str], saying: str) -> None:
    refused("snapshot", "restore", snapshot, f"--data-dir={tmp_path / 'd'}", *flags, saying=saying,
            status=2)
    assert not (tmp_path / "d").exists()


def test_restore_needs_no_certificates_for_a_cluster_with_tls(snapshot: Path, tmp_path: Path) -> None:
    url = "https://127.0.0.1:31311"
    martlet("snapshot", "restore", snapshot, "--name=n1", f"--data-dir={tmp_path / 'd'}",
            f"--initial-cluster=n1={url},n2=https://127.0.0.1:31312", f"--initial-advertise-peer-urls={url}")
    assert f"{url} n1" in (tmp_path / "d/member/martlet/identity").read_text()


def test_restore_finds_every_flipped_byte(snapshot: Path, tmp_path: Path) -> None:
    good = snapshot.read_bytes()
    dice = random.Random(7)
    damaged = tmp_path / "damaged.db"
    for place in [0, 20, 30, 100, 5000, len(good) - 1, len(good) - 40,
                  *(dice.randrange(len(good)) for _ in range(10))]:
        bad = bytearray(good)
        bad[place] ^= 1 << dice.randrange(8)
        damaged.write_bytes(bad)
        refused("snapshot", "restore", damaged, f"--data-dir={tmp_path / 'd'}", saying="different checksum|not an etcd")
        assert not (tmp_path / "d").exists()


@pytest.mark.parametrize("size", [0, 1, 100, 4096, 4096 * 3 + 32, -32, -4096])
def test_restore_refuses_a_cut_file(snapshot: Path, tmp_path: Path, size: int) -> None:
    cut = tmp_path / "cut.db"
    good = snapshot.read_bytes()
    cut.write_bytes(good[:size] if size >= 0 else good[:len(good) + size])
    refused("snapshot", "restore", cut, f"--data-dir={tmp_path / 'd'}", saying=".")
    assert not (tmp_path / "d").exists()


def test_skipping_the_checksum_still_checks_the_database(snapshot: Path, tmp_path: Path) -> None:
    good = snapshot.read_bytes()
    bare = tmp_path / "bare.db"
    bare.write_bytes(good[:-32])
    refused("snapshot", "restore", bare, f"--data-dir={tmp_path / 'd'}", saying="--skip-hash-check")
    server = restored(bare, tmp_path, "--skip-hash-check")
    with server.start(), Client(server.endpoint) as copy:
        assert copy.hash_kv(0).hash == facts(snapshot)["hash"]
    # A page in the middle, overwritten: the tree no longer fits together.
    bad = bytearray(good)
    page = len(good) // 4096 // 2
    bad[page * 4096:(page + 1) * 4096] = bytes(4096)
    bare.write_bytes(bad)
    refused("snapshot", "restore", bare, "--skip-hash-check", f"--data-dir={tmp_path / 'd'}",
            saying="bare.db")
    assert not (tmp_path / "d").exists()


@pytest.mark.parametrize("command", ["snapshot restore", "import"])
def test_a_packed_snapshot_is_taken(snapshot: Path, tmp_path: Path, command: str) -> None:
    packed = tmp_path / "snap.db.gz"
    packed.write_bytes(gzip.compress(snapshot.read_bytes()))
    plain = martlet("snapshot", "status", snapshot, "-w", "json").stdout
    assert martlet("snapshot", "status", packed, "-w", "json").stdout == plain
    server = Server(data_dir=tmp_path / "restored", start=False)
    martlet(*command.split(), packed, *restore_flags(server), SAME)
    with server.start(), Client(server.endpoint) as copy:
        assert copy.hash_kv(0).hash == facts(snapshot)["hash"]
    packed.write_bytes(packed.read_bytes()[:-1000])
    refused("snapshot", "status", packed, saying="truncated|unexpected end")
    assert sorted(path.name for path in tmp_path.iterdir()) == ["restored", "snap.db.gz"]


def test_a_bumped_revision_ends_old_watches(snapshot: Path, tmp_path: Path) -> None:
    known = facts(snapshot)
    server = restored(snapshot, tmp_path, "--bump-revision=1000000", "--mark-compacted")
    revision = known["revision"] + 1_000_000
    with server.start(), Client(server.endpoint) as copy:
        assert copy.revision() == revision
        assert copy.range(ALL, ALL, count_only=True).count == known["keys"]
        with rejected("OUT_OF_RANGE", "etcdserver: mvcc: required revision has been compacted"):
            copy.range(ALL, ALL, revision=known["revision"])
        with copy.watch() as stream:
            stream.request_create(ALL, ALL, start_revision=known["revision"])
            reply = stream.receive()
            while not reply.canceled:
                reply = stream.receive()
            assert reply.compact_revision == revision
        assert copy.put(b"next").header.revision == revision + 1
        server.kill()
        server.start()
        assert copy.revision() == revision + 1
        assert [event for event in events(copy, revision + 1, revision + 1)]


def test_three_members_are_restored_from_one_file(snapshots: Path, tmp_path: Path) -> None:
    snapshot = snapshots / "sqlite.db"
    cluster = Cluster(3, start=False)
    try:
        for member in cluster.members:
            martlet("snapshot", "restore", snapshot, f"--name={member.name}",
                    f"--data-dir={member.data_dir}", f"--initial-cluster={cluster.initial_cluster()}",
                    "--initial-cluster-token=again",
                    f"--initial-advertise-peer-urls={member.peer_url}")
        for member in cluster.members:
            member.start(wait=False)
        cluster.wait_agreed()
        clients = [Client(member.endpoint) for member in cluster.members]
        # Without a word about revisions nobody sees a revision twice.
        old = facts(snapshot)["revision"]
        with clients[0].watch() as stream:
            stream.request_create(ALL, ALL, start_revision=old + 1)
            reply = stream.receive()
            while not reply.canceled:
                reply = stream.receive()
            assert reply.compact_revision == old + BUMP
        assert clients[0].put(b"after", b"restore").header.revision == old + BUMP + 1
        for client in clients:
            assert client.get(b"after").value == b"restore"
            assert len(client.members().members) == 3
        assert len({client.hash_kv(old + BUMP + 1).hash for client in clients}) == 1
        for client in clients:
            client.close()
    finally:
        cluster.close()


def test_members_that_begin_empty_do_not_undo_a_restore(snapshots: Path, tmp_path: Path) -> None:
    snapshot = snapshots / "sqlite.db"
    cluster = Cluster(3, start=False)
    try:
        first, *others = cluster.members
        martlet("snapshot", "restore", snapshot, f"--name={first.name}", f"--data-dir={first.data_dir}",
                f"--initial-cluster={cluster.initial_cluster()}",
                f"--initial-cluster-token={first.token}",
                f"--initial-advertise-peer-urls={first.peer_url}")
        # Given two whose operator forgot to restore them: they found a cluster by the same flags
        for member in others:
            member.start(wait=member is others[1])
        with Client(others[1].endpoint) as client:
            client.put(b"k", b"v")
            ours = client.status().header.cluster_id
        # When the restored one comes, then it is none of them, and keeps what it has
        first.start(wait=False)
        wait_until(lambda: "cluster ID mismatch" in first.log(), "it is told", 30)
        wait_until(lambda: "no quorum yet: serving" in first.log(), "it serves what it can alone", 30)
        # It says so before it listens for clients.
        status = wait_until(lambda: cluster.status(first), "it answers", 30)
        assert status.header.cluster_id != ours
        with Client(first.endpoint) as client:
            got = client.range(ALL, ALL, count_only=True, serializable=True)
            assert got.count == facts(snapshot)["keys"]
    finally:
        cluster.close()


def test_a_killed_restore_leaves_nothing_that_serves(snapshots: Path, tmp_path: Path) -> None:
    snapshot = snapshots / "sqlite.db"
    dice = random.Random(3)
    server = Server(data_dir=tmp_path / "restored", start=False)
    command = [str(binary()), "snapshot", "restore", str(snapshot), *restore_flags(server), SAME]
    began = time.monotonic()
    subprocess.run(command, check=True, capture_output=True)
    whole = time.monotonic() - began
    outcomes = set()
    for attempt in range(30):
        shutil.rmtree(server.data_dir)
        process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        if attempt % 3:
            time.sleep(dice.random() * whole * 1.2)
        else:
            # The load may have changed since `whole` was measured, so some kills aim at the unfinished store.
            while process.poll() is None and not (server.data_dir / "member/martlet/UNFINISHED").exists():
                pass
        process.send_signal(signal.SIGKILL)
        process.wait()
        if not server.data_dir.exists():
            outcomes.add("nothing")
            server.data_dir.mkdir()
            continue
        is_owned = (server.data_dir / "member/martlet/identity").exists()
        if (server.data_dir / "member/martlet/UNFINISHED").exists() and not is_owned:
            outcomes.add("half")
            server.start(wait=False)
            assert server.wait_exit() == 1 and "is incomplete: a restore" in server.log()
            # The same command begins anew.
            subprocess.run(command, check=True, capture_output=True)
        elif not is_owned:
            outcomes.add("empty")
            continue
        else:
            outcomes.add("whole")
        server.start()
        with Client(server.endpoint) as client:
            assert client.hash_kv(0).hash == facts(snapshot)["hash"]
        server.stop()
    server.close()
    assert "half" in outcomes, outcomes


def test_two_restores_at_once_do_not_mix(snapshots: Path, tmp_path: Path) -> None:
    snapshot = snapshots / "sqlite.db"
    server = Server(data_dir=tmp_path / "restored", start=False)
    command = [str(binary()), "snapshot", "restore", str(snapshot), *restore_flags(server), SAME]
    runs = [subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE)
            for _ in range(4)]
    statuses = [(run.wait(), run.stderr.read()) for run in runs]
    assert sorted(status for status, _ in statuses).count(0) == 1, statuses
    with server.start(), Client(server.endpoint) as client:
        assert client.hash_kv(0).hash == facts(snapshot)["hash"]


# ---- recovery after the loss of a quorum -------------------------------------------------------------


def test_a_survivor_becomes_a_cluster_that_strangers_cannot_join() -> None:
    with Cluster(3) as cluster:
        client = cluster.client(cluster.leader())
        fill(client, 300)
        cluster.check_same()
        before, members = everything(client), cluster.members
        old_cluster, old_revision = client.status().header.cluster_id, client.revision()
        for member in members:
            member.kill()
        # A follower may apply an entry before it persists it, so choose the longest log, as the runbook does.
        survivor, stale, _ = sorted(members, key=last_entry, reverse=True)
        shown = martlet("recover", f"--data-dir={survivor.data_dir}", "--dry-run").stdout
        assert re.search(r"last entry: term \d+, index \d+", shown) and "may be lost" in shown
        assert all(name in shown for name in ("n0", "n1", "n2"))
        identity = (survivor.data_dir / "member/martlet/identity").read_bytes()
        # Only a "yes" counts.
        done = martlet("recover", f"--data-dir={survivor.data_dir}", stdin="no\n", status=1)
        assert "nothing was changed" in done.stderr
        assert (survivor.data_dir / "member/martlet/identity").read_bytes() == identity
        done = martlet("recover", f"--data-dir={survivor.data_dir}", stdin="yes\n")
        assert "only member of a new cluster" in done.stdout
        assert f"the revision becomes {old_revision + BUMP}" in done.stdout
        stale.start(wait=False)
        survivor.start()
        with cluster.connect(survivor) as alone:
            assert (everything(alone), alone.revision()) == (before, old_revision + BUMP)
            assert alone.status().header.cluster_id != old_cluster
            assert [m.name for m in alone.members().members] == [survivor.name]
            alone.put(b"after", b"recovery")
            revision = alone.revision()
            hash_kv = alone.hash_kv(revision).hash
            # The stale member, still of three, gets nowhere: no leader, no data from here.
            time.sleep(3)
            wait_for(lambda: "wrongCluster" in stale.whole_log() + survivor.whole_log(), "a refusal")
            status = cluster.status(stale)
            assert status is None or status.leader == 0
            # It comes back as everybody does: added, and empty.
            stale.kill()
            stale.wipe()
            alone.member_add(stale.peer_url)
            stale.state = "existing"
            stale.initial_cluster = f"{survivor.name}={survivor.peer_url},{stale.name}={stale.peer_url}"
            stale.start()
            with cluster.connect(stale) as joined:
                assert joined.get(b"after").value == b"recovery"
                assert joined.hash_kv(revision).hash == hash_kv
            alone.put(b"both", b"write")
            survivor.kill()
            survivor.start(wait=False)
            cluster.wait_agreed([survivor, stale])


def last_entry(member: Server) -> tuple[int, int]:
    """Term and index of the last entry that a stopped member has."""
    shown = martlet("recover", f"--data-dir={member.data_dir}", "--dry-run").stdout
    found = re.search(r"last entry: term (\d+), index (\d+)", shown)
    assert found, shown
    return int(found[1]), int(found[2])


def test_what_only_the_survivor_wrote_down_is_kept() -> None:
    """Entries that a majority had, but that the survivor did not know to be agreed."""
    with Cluster(3) as cluster:
        leader = cluster.leader()
        followers = [m for n, m in enumerate(cluster.members) if n != leader]
        client = cluster.client(leader)
        client.put(b"a", b"1")
        cluster.check_same()
        for n in range(50):
            client.put(b"k%d" % n, b"v")
        for member in cluster.members:
            member.kill()
        # Every put was acknowledged by a majority: of two members one has them all.
        survivor = max(followers, key=last_entry)
        # An export says where it ends, for of another member it could have more.
        done = martlet("export", survivor.data_dir, f"--output={survivor.folder / 'export.db'}")
        term, index = last_entry(survivor)
        assert f"one of 3 members, and its last entry is of term {term}, index {index}." in done.stderr
        shown = martlet("recover", f"--data-dir={survivor.data_dir}", "--yes",
                        "--bump-revision=1000000", "--mark-compacted")
        assert "the revision becomes" in shown.stdout
        survivor.start()
        with cluster.connect(survivor) as alone:
            assert alone.range(b"k", b"l", count_only=True).count == 50
            assert alone.revision() >= 1_000_000
            assert compacted(alone) == 1_000_000 + 52
            with rejected("OUT_OF_RANGE", "etcdserver: mvcc: required revision has been compacted"):
                alone.range(b"a", revision=2)


def test_force_new_cluster_drops_lost_members_once() -> None:
    """etcd's flag; unlike there it does nothing while there is a leader, and counts once for as long as it is given."""
    flag = "--force-new-cluster"
    with Cluster(3) as cluster:
        fill(cluster.client(0), 100)
        cluster.check_same()
        first, *others = cluster.members
        first.kill()
        first.flags.append(flag)
        first.start()
        wait_until(lambda: "there is a leader, so no member is dropped" in first.whole_log(), "the flag is settled")
        assert len(cluster.client(first).members().members) == 3
        # The others are lost while it stays: that is not what it was given for.
        for member in cluster.members:
            member.kill()
        first.start(wait=False)
        wait_until(lambda: "was already applied" in first.whole_log(), "a word about the old flag")
        first.kill()
        first.flags.remove(flag)
        first.start(wait=False)
        wait_until(lambda: not (first.data_dir / "member/martlet/FORCED").exists(), "the flag is forgotten")
        first.kill()
        # Given anew it counts.
        first.flags.append(flag)
        first.start(wait=False)
        wait_until(lambda: "the only one of a new cluster" in first.whole_log(), "the others are dropped")
        wait_until(lambda: (found := cluster.status(first)) and found.leader == found.header.member_id, "it leads")
        with cluster.connect(first) as alone:
            assert [member.name for member in alone.members().members] == [first.name]
            assert alone.range(ALL, ALL, count_only=True).count > 50
            alone.put(b"after", b"the loss")
            # A member that is added now stays, though the flag does too.
            second = others[0]
            second.wipe()
            alone.member_add(second.peer_url)
            second.state, second.initial_cluster = "existing", f"n0={first.peer_url},n1={second.peer_url}"
            second.start()
        first.kill()
        first.start(wait=False)
        cluster.wait_agreed([first, second])
        assert len(cluster.client(second).members().members) == 2


def test_recover_refuses_what_it_cannot_do(tmp_path: Path) -> None:
    refused("recover", f"--data-dir={tmp_path / 'none'}", saying="is not a directory")
    refused("recover", f"--data-dir={tmp_path}", saying="not a Martlet data directory")
    refused("recover", "extra", saying="usage: martlet recover", status=2)
    assert not list(tmp_path.iterdir())
    with serving(tmp_path / "data") as (server, client):
        fill(client, 500)
        refused("recover", f"--data-dir={server.data_dir}", "--yes", saying="another process")
        server.stop()
        good = (server.data_dir / "db").read_bytes()
        bad = bytearray(good)
        bad[len(bad) // 2] ^= 1
        (server.data_dir / "db").write_bytes(bad)
        refused("recover", f"--data-dir={server.data_dir}", "--yes", saying=r"page \d+ .* is corrupt")
        (server.data_dir / "db").write_bytes(good)
        server.start()
        assert client.revision() > 1


def test_a_killed_recovery_is_done_again_or_had_not_begun(tmp_path: Path) -> None:
    dice = random.Random(9)
    with serving(tmp_path / "origin") as (server, client):
        fill(client, 5000)
        expected, revision = everything(client), client.revision()
        server.stop()
    copy = tmp_path / "copy"
    command = [str(binary()), "recover", f"--data-dir={copy}", "--yes"]
    shutil.copytree(tmp_path / "origin", copy, symlinks=True)
    began = time.monotonic()
    subprocess.run(command, check=True, capture_output=True)
    whole = time.monotonic() - began
    outcomes = set()
    for _ in range(25):
        shutil.rmtree(copy)
        shutil.copytree(tmp_path / "origin", copy, symlinks=True)
        before = (copy / "member/martlet/identity").read_bytes()
        process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        time.sleep(dice.random() * whole * 1.1)
        process.kill()
        process.wait()
        is_old = (copy / "member/martlet/identity").read_bytes() == before
        server = Server(data_dir=copy, start=False)
        server.start(wait=False)
        try:
            server.wait_ready()
            outcomes.add("old" if is_old else "new")
        except AssertionError:
            # The pages are of the new cluster already, the identity is not: it says what to do.
            assert "is incomplete: a restore" in server.log(), server.log()
            outcomes.add("half")
            is_old = False
            if dice.random() < 0.5:
                subprocess.run(command, check=True, capture_output=True)
            else:
                server.flags.append("--force-new-cluster")
            server.start()
        with Client(server.endpoint) as client:
            assert client.revision() - revision == (0 if is_old else BUMP)
            assert everything(client) == expected
        server.close()
    assert outcomes >= {"old"}, outcomes


# ---- scheduled backups -------------------------------------------------------------------------------


def wait_for(condition, what: str, seconds: float = 30.0):
    deadline = time.monotonic() + seconds
    while not (answer := condition()):
        assert time.monotonic() < deadline, f"not within {seconds:g} s: {what}"
        time.sleep(0.05)
    return answer


def backups(folder: Path) -> list[Path]:
    return sorted(folder.glob("martlet-*.db")) if folder.exists() else []


def test_backups_are_made_checked_and_the_oldest_go(tmp_path: Path) -> None:
    folder = tmp_path / "backups"
    flags = (f"--martlet-backup-dir={folder}", "--martlet-backup-interval=1s", "--martlet-backup-keep=2")
    with serving(flags=flags) as (server, client):
        fill(client, 500)
        seen: set[str] = set()

        def rotated() -> bool:
            seen.update(path.name for path in backups(folder))
            return len(seen) >= 4 and "removed an old backup" in server.log()
        wait_for(rotated, "four backups, of which two are kept")
        wait_for(lambda: len(backups(folder)) == 2, "two backups kept")
        wait_for(lambda: not list(folder.glob("*.part")), "no backup is half made")
        kept = tmp_path / "kept.db"

        def copied() -> bool:
            newest = backups(folder)[-1]
            assert re.fullmatch(r"martlet-[0-9a-f]+-\d{8}T\d{6}Z-\d+-[0-9a-f]+\.db", newest.name)
            try:
                shutil.copy(newest, kept)
            except FileNotFoundError:  # two seconds later it is the oldest
                return False
            return True
        wait_for(copied, "a backup is copied before it is removed")
        assert json.loads(martlet("snapshot", "status", kept, "-w", "json").stdout)["revision"] \
            == client.revision()
        metrics = urllib.request.urlopen(f"{server.url}/metrics").read().decode()
        made = re.search(r"^martlet_backup_success_total (\d+)$", metrics, re.MULTILINE)
        assert made and int(made[1]) >= 4
        assert "martlet_backup_failure_total 0" in metrics
        assert re.search(r"^martlet_backup_last_size_bytes [1-9]", metrics, re.MULTILINE)
        again = restored(kept, tmp_path)
        with again.start(), Client(again.endpoint) as copy:
            assert everything(copy) == everything(client)


def test_a_backup_that_fails_is_told_and_tried_again(tmp_path: Path) -> None:
    folder = tmp_path / "backups"
    folder.write_text("not a directory")
    flags = (f"--martlet-backup-dir={folder}", "--martlet-backup-interval=1s")
    with serving(flags=flags) as (server, client):
        client.put(b"a", b"b")
        wait_for(lambda: "backup failed; will retry" in server.log(), "the failure in the log")
        metrics = urllib.request.urlopen(f"{server.url}/metrics").read().decode()
        assert re.search(r"^martlet_backup_failure_total [1-9]", metrics, re.MULTILINE)
        client.put(b"a", b"c")
        folder.unlink()
        wait_for(lambda: backups(folder), "a backup once it is possible")


def test_a_restart_does_not_begin_the_interval_anew(tmp_path: Path) -> None:
    folder = tmp_path / "backups"
    flags = (f"--martlet-backup-dir={folder}", "--martlet-backup-interval=1h")
    with serving(flags=flags) as (server, client):
        client.put(b"a", b"b")
        wait_for(lambda: backups(folder), "the first backup")
        member = client.status().header.member_id
        (folder / f"{backups(folder)[0].name}.{member:x}.part").write_text("cut off")
        server.restart()
        wait_for(lambda: not list(folder.glob("*.part")), "what was cut off is gone")
        time.sleep(3)
        assert len(backups(folder)) == 1


def test_the_leader_makes_the_backups_of_a_cluster(tmp_path: Path) -> None:
    folder = tmp_path / "shared"
    with Cluster(3, flags=(f"--martlet-backup-dir={folder}", "--martlet-backup-interval=1s",
                           "--martlet-backup-keep=100", *STEADY)) as cluster:
        wait_for(lambda: len(backups(folder)) >= 2, "two backups")
        makers = wait_for(lambda: [m.name for m in cluster.members if "made a backup" in m.log()],
                          "the log says who makes them")
        assert makers == [cluster.members[cluster.leader()].name]
        old = cluster.members[cluster.leader()]
        old.kill()
        cluster.wait_agreed([m for m in cluster.members if m is not old])
        count = len(backups(folder))
        wait_for(lambda: len(backups(folder)) > count, "a backup by the next leader")


@pytest.mark.cluster
def test_export_warns_of_other_members_in_the_words_that_the_package_looks_for(tmp_path: Path) -> None:
    """Without them, removing martlet-etcd would turn one member of a cluster into a single node."""
    with Cluster(2) as cluster:
        for member in cluster.members:
            member.stop()
        said = martlet("export", cluster.members[0].data_dir, f"--output={tmp_path / 'db'}")
        assert " is one of 2 members" in said.stderr
