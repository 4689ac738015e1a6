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
import struct
from pathlib import Path

import pytest

import kine_damage
from client import COMPACTED, Client, rejected
from migration import compacted, etcdutl, leases, martlet, refused, restore_flags, serving
from server import Server

pytestmark = pytest.mark.martlet

TABLE = ("CREATE TABLE kine (id INTEGER PRIMARY KEY AUTOINCREMENT, name {name}, created INTEGER, deleted INTEGER, "
         "create_revision INTEGER, prev_revision INTEGER, lease INTEGER, value BLOB, old_value BLOB)")
SCHEMAS = {
    "kine-0.4": [TABLE.format(name="INTEGER"),
                 "CREATE UNIQUE INDEX kine_name_prev_revision_uindex ON kine (name, prev_revision)"],
    "kine-0.16": [TABLE.format(name="TEXT COLLATE BINARY"), "CREATE INDEX kine_name_index ON kine (name)"],
    "k8s-dqlite": [TABLE.format(name="TEXT NOT NULL"), "PRAGMA user_version = 65536",
                   "CREATE UNIQUE INDEX k8s_dqlite_name_del_index ON kine (name, id DESC, deleted)"],
}
# Revision, key, created, deleted, create revision, previous revision, lease, value; revision 3 was compacted away.
EARLY = [
    (1, "compact_rev_key", 1, 0, 0, 3, 0, b""),
    (2, "/registry/pods/a", 1, 0, 0, 0, 0, b"one"),
    (4, "/registry/pods/a", 0, 0, 2, 2, 0, b"two\x00\xff"),
    (5, "/registry/pods/b", 1, 0, 0, 0, 0, b"gone soon"),
]
LATE = [
    (6, "/registry/pods/b", 0, 1, 5, 5, 0, None),
    (7, "/registry/events/e", 1, 0, 0, 0, 3600, b"event"),
    (8, "/registry/masterleases/m", 1, 0, 0, 0, 15, b""),
]
# Key: create revision, revision, version, lease, value.
NOW = {
    b"compact_rev_key": (1, 1, 1, 0, b"3"),
    b"/registry/pods/a": (2, 4, 2, 0, b"two\x00\xff"),
    b"/registry/events/e": (7, 7, 1, 3600, b"event"),
    b"/registry/masterleases/m": (8, 8, 1, 15, b""),
}


def add(connection: sqlite3.Connection, rows: list[tuple]) -> None:
    connection.executemany(
        "INSERT INTO kine (id, name, created, deleted, create_revision, prev_revision, lease, value) "
        "VALUES (?, ?, ?, ?, ?, ?, ?, ?)", rows)
    connection.commit()


def killed(folder: Path, schema: str, name: str = "state.db") -> Path:
    """The files of a server that was killed: the late rows are in the log alone."""
    folder.mkdir()
    work = folder.with_name("work")
    work.mkdir()
    connection = sqlite3.connect(work / name)
    connection.execute("PRAGMA journal_mode = WAL")
    for statement in SCHEMAS[schema]:
        connection.execute(statement)
    add(connection, EARLY)
    connection.execute("PRAGMA wal_checkpoint(TRUNCATE)")
    add(connection, LATE)
    for suffix in ("", "-wal"):
        shutil.copy(work / f"{name}{suffix}", folder)
    connection.close()
    return folder / name


# -- dqlite's directory -----------------------------------------------------------------------

def checksum(data: bytes) -> int:
    """CRC-32 from the most significant bit on, from 0 and without an inversion."""
    total = 0
    for byte in data:
        total ^= byte << 24
        for _ in range(8):
            total = (total << 1 ^ (0x04C11DB7 if total >> 31 else 0)) & 0xFFFFFFFF
    return total


def padded(data: bytes) -> bytes:
    return data + bytes(-len(data) % 8)


def batch(kind: int, data: bytes) -> bytes:
    """One entry of the Raft log, of term 1."""
    header = struct.pack("<QQB3xI", 1, 1, kind, len(data))
    return struct.pack("<II", checksum(header), checksum(padded(data))) + header + padded(data)


def pages(database: bytes, before: bytes = b"") -> bytes:
    """The command of a transaction: the pages that it changed."""
    split = [database[place:place + 4096] for place in range(0, len(database), 4096)]
    changed = [n for n, page in enumerate(split) if page != before[n * 4096:(n + 1) * 4096]]
    return (struct.pack("<BB6x8sQIB3xIH2x", 1, 2, b"k8s", 0, 0, 1, len(changed), 4096)
            + b"".join(struct.pack("<Q", n + 1) for n in changed) + b"".join(split[n] for n in changed))


def dqlite(folder: Path, last: str = "open-1", rows: list[tuple] = LATE,
           nodes: dict[int, str] = {0x2DC171858C3155BE: "127.0.0.1:19001"}) -> Path:
    """The directory of a k8s-dqlite, with the late rows in the last segment: an open one if it was killed."""
    folder.mkdir()
    database = folder.with_name(f"work-{folder.name}")
    connection = sqlite3.connect(database)
    for statement in ["PRAGMA page_size = 4096", *SCHEMAS["k8s-dqlite"]]:
        connection.execute(statement)
    states = [b""]
    for part in (EARLY, rows):
        add(connection, part)
        states.append(database.read_bytes())
    connection.close()
    table = padded(struct.pack("<BQ", 1, len(nodes)) + b"".join(
        struct.pack("<Q", number) + address.encode() + b"\0\x01" for number, address in nodes.items()))
    start = struct.pack("<Q", 1)
    (folder / "0000000000000001-0000000000000002").write_bytes(
        start + batch(3, table) + batch(1, pages(states[1])))
    late = start + batch(1, pages(states[2], states[1]))
    (folder / last).write_bytes(late.ljust(1 << 16, b"\0") if last.startswith("open") else late)
    if last.startswith("open"):
        for number in (2, 3):  # Prepared.
            (folder / f"open-{number}").write_bytes(bytes(1 << 16))
    (folder / "metadata1").write_bytes(struct.pack("<QQQQ", 1, 1, 1, 0))
    (folder / "dqlite-lock").touch()
    return folder


# -- tests ------------------------------------------------------------------------------------

def contents(source: Path) -> dict[str, bytes]:
    folder = source if source.is_dir() else source.parent
    return {file.name: file.read_bytes() for file in folder.iterdir()}


def make(kind: str, folder: Path) -> Path:
    if kind == "directory":
        return dqlite(folder)
    return killed(folder, kind, "k8s" if kind == "k8s-dqlite" else "state.db")


def keys(client: Client) -> dict[bytes, tuple]:
    return {kv.key: (kv.create_revision, kv.mod_revision, kv.version, kv.lease, kv.value)
            for kv in client.range(b"\0", b"\0").kvs}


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


@pytest.mark.parametrize("cases", [25, pytest.param(500, marks=pytest.mark.soak)])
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
