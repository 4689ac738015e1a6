"""test_kine.py: the data of k8s-dqlite and kine becomes a server's: keys, revisions, leases.

Belongs here: `martlet import` of small stores, written here as those servers write them. Never here: etcd's
(test_migrate.py), every kind of damage (kine_damage.py, Tests/OfflineTests/Kine).
"""

from __future__ import annotations

import fcntl
import hashlib
import json
import shutil
import sqlite3
from pathlib import Path

import pytest

import kine_damage
from client import COMPACTED, Client, rejected
from kine_files import NOW, SCHEMAS, dqlite, keys, killed, make
from migration import compacted, etcdutl, leases, martlet, refused, restore_flags, serving
from server import Server

pytestmark = pytest.mark.martlet


def contents(source: Path) -> dict[str, bytes]:
    folder = source if source.is_dir() else source.parent
    return {file.name: file.read_bytes() for file in folder.iterdir()}


@pytest.mark.parametrize("kind", [*SCHEMAS, "directory"])
def test_a_killed_server_comes_over_with_what_only_its_log_had(kind: str, tmp_path: Path) -> None:
    source = make(kind, tmp_path / "source")
    before = contents(source)
    server = Server(data_dir=tmp_path / "new", start=False)
    said = martlet("import", source, *restore_flags(server)).stdout
    assert ("--datastore-endpoint" in said) == kind.startswith("kine")
    assert contents(source) == before
    refused("import", source, *restore_flags(server), saying="is not empty: nothing was changed")
    with server.start(), Client(server.endpoint) as client:
        assert keys(client) == NOW
        assert (client.revision(), compacted(client)) == (8, 8)
        assert leases(client) == {3600: (3600, [b"/registry/events/e"]), 15: (15, [b"/registry/masterleases/m"])}


def restored(snapshot: Path, folder: Path) -> Path:
    """The directory that etcd's own tool makes of a snapshot."""
    server = Server(data_dir=folder / "etcd", start=False)
    etcdutl("snapshot", "restore", snapshot, *restore_flags(server))
    return server.data_dir


@pytest.mark.parametrize("kind", [*SCHEMAS, "directory"])
def test_an_export_is_a_snapshot_that_etcd_restores(kind: str, tmp_path: Path) -> None:
    source = make(kind, tmp_path / "source")
    before = contents(source)
    snapshot = tmp_path / "etcd.db"
    said = martlet("export", source, f"--output={snapshot}").stdout
    assert f"etcdutl snapshot restore {snapshot}" in said
    assert ("--datastore-endpoint" in said) == kind.startswith("kine")
    assert contents(source) == before
    assert sorted(path.name for path in tmp_path.iterdir() if path.name[0] != "w") == ["etcd.db", "source"]
    refused("export", source, f"--output={snapshot}", saying="exists: nothing was changed")
    assert json.loads(etcdutl("snapshot", "status", snapshot, "-w", "json"))["revision"] == 8
    with serving(restored(snapshot, tmp_path), etcd="3.5") as (_, client):
        assert keys(client) == NOW
        assert (client.revision(), compacted(client)) == (8, 8)
        assert leases(client) == {3600: (3600, [b"/registry/events/e"]), 15: (15, [b"/registry/masterleases/m"])}
        assert client.put(b"/registry/pods/b", b"again").header.revision == 9


def test_an_export_with_history_has_old_revisions(tmp_path: Path) -> None:
    snapshot = tmp_path / "etcd.db"
    martlet("export", killed(tmp_path / "source", "kine-0.16"), "--history", f"--output={snapshot}")
    with serving(restored(snapshot, tmp_path), etcd="3.5") as (_, client):
        assert keys(client) == NOW
        assert compacted(client) == 3
        assert client.get(b"/registry/pods/b", revision=5).value == b"gone soon"


def test_history_brings_old_revisions_and_what_was_compacted(tmp_path: Path) -> None:
    server = Server(data_dir=tmp_path / "new", start=False)
    martlet("import", killed(tmp_path / "source", "kine-0.16"), "--history", *restore_flags(server))
    with server.start(), Client(server.endpoint) as client:
        assert keys(client) == NOW
        assert compacted(client) == 3
        assert client.get(b"/registry/pods/b", revision=5).value == b"gone soon"
        with rejected(*COMPACTED):
            client.get(b"/registry/pods/a", revision=2)


@pytest.mark.parametrize("kind", ["kine-0.16", "directory"])
def test_a_dry_run_says_what_is_there_and_makes_nothing(kind: str, tmp_path: Path) -> None:
    said = martlet("import", make(kind, tmp_path / "source"), "--dry-run", f"--data-dir={tmp_path / 'new'}").stdout
    assert "revision: 8, compacted: 3\nkeys: 4, " in said
    assert ("last log entry: 3" in said) == (kind == "directory")
    assert not (tmp_path / "new").exists()


def test_a_damaged_log_is_refused_until_the_loss_is_accepted(tmp_path: Path) -> None:
    name = "0000000000000003-0000000000000003"
    source = dqlite(tmp_path / "source", last=name)
    segment = bytearray((source / name).read_bytes())
    segment[len(segment) // 2] ^= 1
    (source / name).write_bytes(segment)
    server = Server(data_dir=tmp_path / "new", start=False)
    refused("import", source, *restore_flags(server), saying="up to revision 5, with 3 keys.*Nothing was created")
    assert not server.data_dir.exists()
    martlet("import", source, "--accept-loss", *restore_flags(server))
    with server.start(), Client(server.endpoint) as client:
        # Beyond all that clients have seen of the lost ones.
        assert client.revision() == compacted(client) == 1_000_000_005
        assert client.get(b"/registry/pods/b").value == b"gone soon"


def test_a_source_that_its_server_holds_is_refused(tmp_path: Path) -> None:
    new = f"--data-dir={tmp_path / 'new'}"
    source = dqlite(tmp_path / "source")
    with open(source / "dqlite-lock", "rb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        refused("import", source, new, saying="is in use: stop k8s-dqlite first")
    state = killed(tmp_path / "state", "kine-0.16")
    with open(state, "r+b"):
        refused("import", state, new, saying="is in use: stop its server first")
    assert not (tmp_path / "new").exists()


def test_a_database_of_another_program_is_left_to_other_readers(tmp_path: Path) -> None:
    other = tmp_path / "other.db"
    connection = sqlite3.connect(other)
    connection.execute("CREATE TABLE t (a)")
    connection.close()
    refused("import", other, f"--data-dir={tmp_path / 'new'}", saying="has no checksum at its end")


def test_an_older_state_comes_over_with_a_revision_above_all_others(tmp_path: Path) -> None:
    server = Server(data_dir=tmp_path / "new", start=False)
    source = make("directory", tmp_path / "source")
    refused("import", source, "--at-revision=2", *restore_flags(server),
            saying="no state at revision 2: the oldest is 3")
    martlet("import", source, "--at-revision=5", *restore_flags(server))
    with server.start(), Client(server.endpoint) as client:
        assert set(keys(client)) == {b"compact_rev_key", b"/registry/pods/a", b"/registry/pods/b"}
        assert client.revision() == compacted(client) == 1_000_000_005


def test_flags_of_other_sources_are_refused_with_the_cause(tmp_path: Path) -> None:
    source, new = make("directory", tmp_path / "source"), f"--data-dir={tmp_path / 'new'}"
    state = make("kine-0.16", tmp_path / "state")
    refused("import", source, new, "--source-wal-dir=/tmp", status=2,
            saying="--source-wal-dir applies only to an etcd member")
    refused("import", state, new, "--source-wal-dir=/tmp", status=2,
            saying="--source-wal-dir requires a data directory")
    said = martlet("import", source, "--dry-run", "--skip-hash-check").stderr
    assert "--skip-hash-check has no effect: for a corrupt k8s-dqlite or kine source, use --accept-loss" in said
    etcd = tmp_path / "etcd.db"
    martlet("export", source, f"--output={etcd}")
    for flag in ("--dry-run", "--history", "--accept-loss", "--at-revision=3"):
        for command in (("import", etcd, new), ("export", etcd, f"--output={tmp_path / 'again.db'}")):
            refused(*command, flag, status=2, saying="only to k8s-dqlite and kine data, not to .*etcd.db")
    refused("import", etcd, etcd, new, status=2, saying="multiple sources must be node directories")
    assert not (tmp_path / "new").exists()


def test_directories_of_two_clusters_are_refused(tmp_path: Path) -> None:
    first = dqlite(tmp_path / "first")
    second = dqlite(tmp_path / "second", rows=[(6, "/registry/pods/other", 1, 0, 0, 0, 0, b"")])
    refused("import", first, second, f"--data-dir={tmp_path / 'new'}",
            saying=f"{second} and {first} belong to different clusters: entry 3 differs")
    martlet("import", first, shutil.copytree(first, tmp_path / "copy"), "--dry-run")


@pytest.mark.parametrize("cases", [25, pytest.param(500, marks=pytest.mark.target("soak"))])
@pytest.mark.parametrize("kind", [*SCHEMAS, "directory"])
def test_damage_is_never_taken_for_the_truth(kind: str, cases: int, tmp_path: Path) -> None:
    source = make(kind, tmp_path / "source")
    truth = kine_damage.Store(8, {
        key: (str(created), str(changed), str(lease), hashlib.sha256(value).hexdigest(), len(value))
        for key, (created, changed, _, lease, value) in NOW.items()})
    counts = kine_damage.attack([source.parent if source.is_file() else source], truth, cases, seed=1)
    assert counts["WRONG"] == 0
    assert counts["same"] > 0 and counts["refused"] > 0


def test_what_is_missing_is_named(tmp_path: Path) -> None:
    state = killed(tmp_path / "source", "kine-0.16")
    (tmp_path / "source" / "state.db-wal").unlink()
    said = martlet("import", state, "--dry-run").stdout
    assert "revision: 5, compacted: 3" in said
    assert "state.db-wal is missing" in said
    refused("import", tmp_path / "mistyped", "--dry-run", saying="cannot open .*No such file")
