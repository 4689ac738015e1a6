"""kine_files.py: writes the databases of Kine and the directories of k8s-dqlite.

Belongs here: what several test files share. Never here: tests (test_kine.py).
"""

from __future__ import annotations

import shutil
import sqlite3
import struct
from pathlib import Path

from client import Client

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
ONE_NODE = {0x2DC171858C3155BE: "127.0.0.1:19001"}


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
           nodes: dict[int, str] = ONE_NODE) -> Path:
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


def make(kind: str, folder: Path) -> Path:
    if kind == "directory":
        return dqlite(folder)
    return killed(folder, kind, "k8s" if kind == "k8s-dqlite" else "state.db")


def keys(client: Client) -> dict[bytes, tuple]:
    return {kv.key: (kv.create_revision, kv.mod_revision, kv.version, kv.lease, kv.value)
            for kv in client.range(b"\0", b"\0").kvs}
