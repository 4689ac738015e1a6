"""test_shell.py: `martlet shell`, the same program as `dqlite`, and `martlet top`, on one member and on three.

Belongs here: command lines and what they print. Never here: what SQL may read (Tests/QueryTests).
The forms of the answers are those of go-dqlite's shell, observed.
"""

from __future__ import annotations

import csv
import io
import json
import sqlite3
import subprocess
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from auth import ROOT_PASSWORD, guarded
from client import Client, op_put
from cluster import STEADY, Cluster, wait_until
from migration import martlet, refused
from server import Server, binary

pytestmark = pytest.mark.martlet

# What would leave its cell, be computed by a spreadsheet, or steer a terminal.
ODD = {b"/odd/\x1b[2J": b'=1+1,"a"\n', b"/odd/\xff": b"\x00\xe2\x80\xae"}


@pytest.fixture(scope="module")
def server() -> Iterator[Server]:
    with Server() as server, Client(server.endpoint) as client:
        for number in range(3):
            client.put(b"/registry/pods/%d" % number, b"pod")
        for key, value in ODD.items():
            client.put(key, value)
        yield server


def shell(server: Server, *words: object, **more: object) -> str:
    return martlet("shell", f"--endpoints={server.endpoint}", *words, **more).stdout


def test_sql_as_a_table(server):
    text = shell(server, "SELECT key, lease, value_bytes FROM keys WHERE key LIKE '/registry/%' LIMIT 2")
    assert text == ("key\t\t\tlease\tvalue_bytes\t\n"
                    "/registry/pods/0\t<nil>\t[112 111 100]\t\n/registry/pods/1\t<nil>\t[112 111 100]\t\n")


def test_stored_text_stays_text(server):
    sql = "SELECT key, value FROM keys WHERE key LIKE '/odd/%'"
    table = shell(server, sql)
    assert len(table.splitlines()) == 3 and "\x1b" not in table and "/odd/\\x1b[2J" in table
    rows = list(csv.reader(io.StringIO(shell(server, "-f", "csv", sql))))
    assert rows == [["key", "value"], ["/odd/\\x1b[2J", "'=1+1,\"a\"\n"], ["/odd/\\xff", "\\x00\\xe2\\x80\\xae"]]
    objects = json.loads(shell(server, "--format=json", sql))
    assert objects[0] == {"key": "/odd/\\x1b[2J", "value": '=1+1,"a"\n'}


@pytest.mark.parametrize("value, cell", [
    ("x'f80d7e07'", "'+A1+Bw=="), ("x'000d7e07'", "AA1+Bw=="), ("'  =1+1'", "'  =1+1"), ("-9e999", "'-inf"),
    ("char(65309) || 'A1'", "'\uff1dA1"), ("-1", "-1")])
def test_no_csv_cell_is_a_formula(server, value, cell):
    assert list(csv.reader(io.StringIO(shell(server, "-f", "csv", f"SELECT {value} AS a")))) == [["a"], [cell]]


def test_an_error_that_quotes_a_value_stays_one_line(server):
    sql = "SELECT json_extract('{}', 'x' || char(13) || 'Error: forged' || char(10, 27))"
    lines = martlet("shell", f"--endpoints={server.endpoint}", stdin=sql, status=1).stderr.splitlines()
    assert len(lines) == 1 and "x\\x0dError: forged\\x0a\\x1b" in lines[0]


def test_commands_from_a_pipe(server):
    text = shell(server, stdin="SELECT 1 AS a; SELECT ';' AS b\r\n.cluster\n")
    member = Client(server.endpoint).members().members[0]
    assert text == f"a\t\n1\t\nb\t\n;\t\n{member.ID:x}|127.0.0.1:{server.peer_port}|voter\n"
    assert "no such table: pods" in martlet(
        "shell", f"--endpoints={server.endpoint}", stdin="SELECT * FROM pods", status=1).stderr


def test_dump(server, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    address = f"127.0.0.1:{server.peer_port}"
    (tmp_path / "k8s.store").write_text("the user's")
    assert shell(server, "k8s", f".dump {address} k8s") == "OK\n"
    assert sorted(path.name for path in tmp_path.iterdir()) == ["k8s", "k8s-wal", "k8s.store"]
    connection = sqlite3.connect(tmp_path / "k8s")
    connection.text_factory = bytes
    rows = connection.execute("SELECT name, created, value FROM kine").fetchall()
    connection.close()
    assert rows[0] == (b"/registry/pods/0", 1, b"pod") and len(rows) == 5
    assert "keys: 5, " in martlet("import", tmp_path / "k8s", "--dry-run").stdout
    (tmp_path / "folder").mkdir()
    (tmp_path / "folder-wal").write_text("the user's")
    refused("shell", f"--endpoints={server.endpoint}", f".dump {address} folder", saying="is not a dump")
    (tmp_path / "absent-wal").write_text("the user's")
    with closing(sqlite3.connect(tmp_path / "live")) as live:
        live.executescript("PRAGMA user_version = 65536; PRAGMA journal_mode = WAL; SELECT * FROM sqlite_master")
        for name in ("k8s.store", "absent", "live"):
            refused("shell", f"--endpoints={server.endpoint}", f".dump {address} {name}", saying="is not a dump")
    assert shell(server, "k8s", f".dump {address} k8s") == "OK\n"
    assert (tmp_path / "folder-wal").read_text() == "the user's"


def refused_dump(server: Server, target: object, saying: str) -> None:
    refused("shell", f"--endpoints={server.endpoint}", f".dump 127.0.0.1:{server.peer_port} {target}", saying=saying)


def test_dump_refuses_the_directories_of_a_member(server, tmp_path, monkeypatch):
    """A young member's db and db.pages are empty, like a file from mktemp."""
    data, wal = tmp_path / "data", tmp_path / "wal"
    store = data / "member/martlet"
    with Server([f"--wal-dir={wal}"], data_dir=data) as young, Client(young.endpoint) as client:
        client.put(b"k", b"v")
        (tmp_path / "folder-link").symlink_to(store)
        (tmp_path / "file-link").symlink_to(store / "db")
        monkeypatch.chdir(store)
        for target in (store / "db", store / "db.pages", store / "LOCK", "db", data / "db", data / "new",
                       data / "member/new", wal / "new", wal / "martlet-log/LOCK", tmp_path / "folder-link/db",
                       tmp_path / "file-link"):
            refused_dump(server, target, "is inside a member's data or WAL directory")
        assert not list(tmp_path.rglob("*-wal"))
        assert client.get(b"k").value == b"v"
    (tmp_path / "empty").touch()
    assert shell(server, f".dump 127.0.0.1:{server.peer_port} {tmp_path / 'empty'}") == "OK\n"


@pytest.mark.parametrize("files", [("db", "db.pages"), ("identity", "LOCK"), ("snap", "martlet/db.pages"),
                                   ("owner", "LOCK")], ids=["layout 1", "first start", "linked member", "linked log"])
def test_dump_recognizes_a_folder_of_a_member_without_its_parent(server, tmp_path, files):
    for name in files:
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).touch()
    refused_dump(server, tmp_path / files[0], "is inside a member's data or WAL directory")
    assert (tmp_path / files[0]).stat().st_size == 0


def test_dump_explains_that_kine_has_one_key_per_revision(tmp_path):
    with Server() as own, Client(own.endpoint) as client:
        client.txn(success=[op_put(b"a"), op_put(b"b")])
        refused_dump(own, tmp_path / "k8s", "a revision changed several keys")


def test_dump_keeps_an_earlier_dump_with_added_tables(server, tmp_path):
    dump = tmp_path / "k8s"
    assert shell(server, f".dump 127.0.0.1:{server.peer_port} {dump}") == "OK\n"
    with closing(sqlite3.connect(dump)) as connection:
        connection.executescript("CREATE TABLE notes(text)")
    before = dump.read_bytes()
    refused_dump(server, dump, "has added tables")
    assert dump.read_bytes() == before


@pytest.mark.parametrize("command, status", [(("shell", "SELECT * FROM keys"), 1), (("shell", ".cluster"), 1),
                                             (("shell", "--format=json", "SELECT * FROM keys"), 1),
                                             (("shell", "--format=csv", "SELECT * FROM keys"), 1), (("status",), 3)])
def test_output_that_cannot_be_written_is_a_failure(server, command, status):
    with open("/dev/full", "w", encoding="utf-8") as full:
        done = subprocess.run([binary(), command[0], f"--endpoints={server.endpoint}", *command[1:]], stdout=full,
                              stderr=subprocess.PIPE, text=True, check=False, timeout=60)
    assert done.returncode == status and "No space left on device" in done.stderr


def test_refusals(server):
    refused("shell", f"--endpoints={server.endpoint}", "DELETE FROM keys", saying="Error: query: .*may not be modified")
    refused("shell", f"--endpoints={server.endpoint}", "-f", "xml", ".cluster", saying="Error: unknown format xml")
    refused("shell", f"--endpoints={server.endpoint}", ".remove 10.0.0.9:1", saying='no node has address "10.0.0.9:1"')


def test_only_root_asks_once_there_are_users(monkeypatch):
    with guarded() as (guard, server):
        guard.make("user")
        asked = ["shell", f"--endpoints={server.endpoint}", "SELECT 1 AS a"]
        refused(*asked, saying="user name is empty")
        refused(*asked, "--user=root", saying="no terminal to ask for a password: set ETCDCTL_PASSWORD")
        refused(*asked, "--user=user:user-secret", saying="permission denied")
        assert martlet(*asked, f"--user=root:{ROOT_PASSWORD}").stdout == "a\t\n1\t\n"
        monkeypatch.setenv("ETCDCTL_PASSWORD", ROOT_PASSWORD)
        assert martlet(*asked, "--user=root").stdout == "a\t\n1\t\n"


def test_top(server):
    def text() -> str:
        return martlet("top", f"--endpoints={server.endpoint}").stdout

    assert ["/registry/pods/", "3", "57", "B"] in [line.split()[:4] for line in text().splitlines()]
    # Who asked a while ago is no longer listed; the command itself is a client, too.
    wait_until(lambda: "127.0.0.1" in text(), "a client is listed")


@pytest.mark.cluster
def test_dqlite_on_three_members(tmp_path: Path):
    """Each member answers what was written through another one, and a node leaves by its address."""
    program = tmp_path / "dqlite"
    program.symlink_to(binary())
    with Cluster(flags=STEADY) as cluster:
        (tmp_path / "cluster.yaml").write_text("".join(
            f"- ID: {number + 1}\n  Address: {member.endpoint}\n  Role: 0\n"
            for number, member in enumerate(cluster.members)))

        def dqlite(servers: str, command: str) -> str:
            done = subprocess.run([program, "-s", servers, "k8s", command], capture_output=True, text=True)
            assert done.returncode == 0 or "unhealthy cluster" in done.stderr, done.stderr
            return done.stdout

        cluster.client(0).put(b"/a", b"new")
        for member in cluster.members:
            assert dqlite(member.endpoint, "SELECT value FROM keys WHERE key = '/a'") == "value\t\nnew\t\n"
        servers = f"file://{tmp_path}/cluster.yaml"
        leader = cluster.members[cluster.leader()]
        address = f"127.0.0.1:{leader.peer_port}"
        assert dqlite(servers, ".leader") == f"{address}\n"
        nodes = [line.split("|")[1] for line in dqlite(servers, ".cluster").splitlines()]
        other = next(node for node in nodes if node != address)

        def is_removed() -> bool:
            """Refused until the leader has been connected to the others for a while."""
            dqlite(leader.endpoint, f".remove {other}")
            return other not in dqlite(leader.endpoint, ".cluster")
        wait_until(is_removed, "the cluster takes a change of members")
        next(member for member in cluster.members if other.endswith(f":{member.peer_port}")).wait_exit()
