"""test_format.py: format 2 stores Kubernetes' objects in few bytes, clients see nothing of it, and it can be undone.

Belongs here: encoded values and `martlet format` with this release alone. Never here: older releases
(test_format_upgrade.py).
"""

from __future__ import annotations

import base64
import random
import sqlite3
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import pytest

from client import Client, prefix_end
from cluster import Cluster, wait_until
from migration import martlet, refused
from objects import PREFIX, ObjectLoad, check, fill, format_of, object_key, object_value
from server import Server

pytestmark = pytest.mark.martlet

PLAIN = "--martlet-plain-values"


def stored_values(path: Path) -> list[bytes]:
    with closing(sqlite3.connect(f"file:{path}?mode=ro", uri=True)) as database:
        assert database.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
        return [value for (value,) in database.execute("SELECT val FROM log ORDER BY rev")]


def all_values(keys: int, versions: int) -> list[bytes]:
    return [object_value(number, version) for version in range(versions) for number in range(keys)]


def test_updates_take_few_bytes_and_read_like_plain_values():
    with Server() as server, Server([PLAIN]) as plain, Client(server.endpoint) as client, \
            Client(plain.endpoint) as other:
        assert format_of(server.endpoint) == "format 2"
        written = fill(client, 20, 10)
        fill(other, 20, 10)
        assert client.status().dbSizeInUse < written / 8 and other.status().dbSizeInUse > written
        check(client, 20, 9)
        check(client, 20, 3, revision=81)
        with client.watch() as stream:
            stream.create(PREFIX, prefix_end(PREFIX), start_revision=22, prev_kv=True)
            events = stream.events(180)
        assert [event.kv.value for event in events] == all_values(20, 10)[20:]
        assert [event.prev_kv.value for event in events] == all_values(20, 9)
        for one in (client, other):
            one.compact(100, physical=True)
        for revision in (100, 150, 0):
            assert client.hash_kv(revision).hash == other.hash_kv(revision).hash
        for sql in ("SELECT key, size, value_bytes FROM keys", "SELECT mod_revision, size, value FROM history",
                    "SELECT id, value, old_value FROM kine", "SELECT prefix, keys, bytes FROM prefixes"):
            ours, theirs = (martlet("shell", f"--endpoints={one.endpoint}", sql).stdout for one in (server, plain))
            assert ours == theirs
        refused("shell", f"--endpoints={server.endpoint}", "SELECT decoded_value('x')", saying="not allowed")


def test_snapshots_and_backups_have_plain_values_and_a_restore_compresses_them(tmp_path):
    flags = [f"--martlet-backup-dir={tmp_path / 'backups'}", "--martlet-backup-interval=1s"]
    with Server(flags) as server, Client(server.endpoint) as client:
        written = fill(client, 20, 10)
        martlet("snapshot", "save", tmp_path / "now.db", f"--endpoints={server.endpoint}")
        backup = wait_until(lambda: next((tmp_path / "backups").glob("*-201-*.db"), None), "a backup of all writes")
        for path in (tmp_path / "now.db", backup):
            assert stored_values(path) == all_values(20, 10)
    # The plain values exceed the quota until the leader has compressed them.
    with Server([f"--quota-backend-bytes={written // 2}"], start=False) as restored:
        martlet("snapshot", "restore", tmp_path / "now.db", f"--data-dir={restored.data_dir}", "--bump-revision=0")
        with restored.start(), Client(restored.endpoint) as client:
            wait_until(lambda: client.status().dbSizeInUse < written / 4, "the values are compressed", 30)
            check(client, 20, 3, revision=81)
            client.put(b"k", b"v")


@pytest.mark.cluster
def test_one_member_with_the_flag_keeps_a_new_cluster_plain():
    with Cluster(3, start=False) as cluster:
        keeper = cluster.members[2]
        keeper.flags.append(PLAIN)
        for member in cluster.members:
            member.start(wait=False)
        cluster.wait_agreed(cluster.members)
        fill(cluster.client(0), 3, 2)
        endpoint = cluster.members[0].endpoint
        refused("format", 2, f"--endpoints={endpoint}", saying=f"stays 1: {keeper.name} runs an older .*{PLAIN}")
        cluster.check_same()
        keeper.stop()
        assert stored_values(keeper.data_dir / "db") == all_values(3, 2)
        cluster.wait_agreed(cluster.running)
        refused("format", 2, f"--endpoints={endpoint}", saying=f"stays 1: {keeper.name} is not connected")
        keeper.flags.remove(PLAIN)
        keeper.start()
        cluster.wait_agreed(cluster.members)
        cluster.client(0).put(b"k", b"v")
        assert format_of(endpoint).startswith("format 1\n"), "it is not raised automatically"
        assert format_of(endpoint, 2).startswith("format 2")


@pytest.mark.cluster
def test_the_format_goes_down_and_up_under_load_with_kills_in_between():
    with Cluster(3) as cluster:
        endpoint = cluster.members[0].endpoint
        wait_until(lambda: format_of(endpoint) == "format 2", "the new cluster has chosen its format")
        with ObjectLoad(cluster) as load:
            for version in (1, 2, 1):
                assert format_of(endpoint, version).startswith(f"format {version}")
                leader = cluster.members[cluster.leader()]
                leader.kill()
                leader.start()
                cluster.wait_agreed(cluster.members)
                load.advance()
        cluster.members[1].stop()
        assert all(isinstance(value, bytes) for value in stored_values(cluster.members[1].data_dir / "db"))


@pytest.mark.cluster
def test_lowering_continues_on_another_endpoint():
    with Cluster(3) as cluster:
        leader = cluster.members[cluster.leader()]
        wait_until(lambda: format_of(leader.endpoint) == "format 2", "the new cluster has chosen its format")
        fill(cluster.client(leader), 1000, 3)
        with ThreadPoolExecutor() as pool:
            lowering = pool.submit(format_of, f"{leader.endpoint},{cluster.endpoints}", 1)
            wait_until(lambda: format_of(leader.endpoint) != "format 2", "the start of the conversion")
            leader.kill()
            assert lowering.result() == "format 1"


@pytest.mark.cluster
def test_lowering_warns_of_a_member_that_is_down():
    with Cluster(3) as cluster:
        first, _, last = cluster.members
        wait_until(lambda: format_of(first.endpoint) == "format 2", "the new cluster has chosen its format")
        last.stop()
        cluster.wait_agreed(cluster.running)
        done = martlet("format", 1, f"--endpoints={first.endpoint}")
        assert done.stdout == "format 1\n" and f"{last.name} is not connected" in done.stderr


def test_lowering_gives_up_on_a_corrupt_page():
    with Server() as server:
        with Client(server.endpoint) as client:
            fill(client, 40, 1)
        server.stop()
        with open(server.data_dir / "db", "r+b") as file:
            file.seek(-40_000, 2)
            file.write(b"corrupt")
        server.start()
        refused("format", 1, f"--endpoints={server.endpoint}", saying="corrupt")


def test_a_downgrade_needs_format_1():
    with Server() as server:
        with Client(server.endpoint) as client:
            fill(client, 2, 2)
        server.stop()
        refused("downgrade", f"--data-dir={server.data_dir}", saying='has format 2.*"martlet format 1"')
        server.start()
        format_of(server.endpoint, 1)
        server.stop()
        martlet("downgrade", f"--data-dir={server.data_dir}")
        assert stored_values(server.data_dir / "db") == all_values(2, 2)


def test_a_compacted_secret_leaves_the_table_of_bases_with_a_defragmentation():
    secret, rest = b"password=" + b"0123456789abcdef", base64.b64encode(random.Random(1).randbytes(3000))

    def bases(server: Server) -> bytes:
        server.stop()
        with closing(sqlite3.connect(f"file:{server.data_dir / 'db'}?mode=ro", uri=True)) as database:
            return b"".join(data for (data,) in database.execute("SELECT data FROM value_base"))

    with Server() as server:
        with Client(server.endpoint) as client:
            client.put(b"k", secret + rest)
            client.compact(client.put(b"k", rest).header.revision, physical=True)
        assert secret in bases(server)
        with server.start(), Client(server.endpoint) as client:
            index = client.status().raftIndex
            client.defragment()
            wait_until(lambda: client.status().raftAppliedIndex > index, "the base is replaced")
            assert client.get(b"k").value == rest
            assert bases(server) == rest


@pytest.mark.parametrize("words", [["0"], ["3"], ["two"], ["1", "2"]])
def test_an_unknown_version_is_a_usage_error(words):
    refused("format", *words, saying="VERSION must be a number from 1 to 2", status=2)


@pytest.mark.cluster
def test_a_member_catches_up_on_encoded_values():
    with Cluster(3) as cluster:
        fill(cluster.client(0), 10, 5)
        member, _ = cluster.add()
        member.wait_ready()
        cluster.check_same()
        assert cluster.client(member).get(object_key(3), serializable=True).value == object_value(3, 4)
