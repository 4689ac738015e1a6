"""test_architectures.py: an arm64 build beside the native one; `make arm64-cluster`.

MARTLET_ARM64 names a command that runs the arm64 server.
Belongs here: a mixed cluster, and files that move between architectures. Never here: emulation (Tests/arm64.sh).
"""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

import pytest

from archives import CONTINUOUS, wait_archived
from client import Client
from cluster import STEADY, Cluster, wait_until
from etcdctl import Etcdctl
from migration import restore_flags
from objects import object_value
from server import Server, binary
from targets import needs

ARM64 = Path(os.environ.get("MARTLET_ARM64", ""))
pytestmark = [pytest.mark.martlet, pytest.mark.target("arm64-cluster"), needs("MARTLET_ARM64")]
both_ways = pytest.mark.parametrize(("source", "target"), [(binary(), ARM64), (ARM64, binary())],
                                    ids=["to-arm64", "from-arm64"])


def fill(client: Client) -> int:
    """Writes versions of compressible objects, bytes above 127, a lease and a deletion; returns the revision."""
    for number in range(60):
        client.put(b"/object/%d" % (number % 10), object_value(number % 10, number, 4000))
        client.put(b"/bytes/" + bytes([number * 4]), bytes(range(256))[number:])
    client.put(b"/large", bytes(range(251)) * 4000, lease=client.grant(3600).ID)
    return client.delete(b"/object/3").header.revision


def state(client: Client, revision: int) -> tuple[int, list]:
    items = list(client.prefix(b"/", revision=revision).kvs)
    return client.hash_kv(revision).hash, items


def restore(server: Server, *arguments: str) -> None:
    subprocess.run([server.executable, "snapshot", "restore", *arguments, "--bump-revision=0", *restore_flags(server)],
                   check=True)


def test_a_mixed_cluster_keeps_equal_hashes_under_either_leader():
    with Cluster(flags=STEADY, start=False) as cluster:
        native, _, arm64 = cluster.members
        arm64.executable = ARM64
        for member in cluster.members:
            member.start(wait=False)
        cluster.wait_agreed(cluster.members)
        for leader in (native, arm64):
            cluster.hand_over(leader)
            for writer, reader in ((native, arm64), (arm64, native)):
                value = f"{leader.name} {writer.name}"
                assert Etcdctl("3.5", writer).ok("put", "/greeting", value) == "OK\n"
                assert Etcdctl("3.5", reader).ok("get", "/greeting") == f"/greeting\n{value}\n"
                revision = fill(cluster.client(writer))
                first, *others = (state(cluster.client(member), revision) for member in cluster.members)
                assert others == [first, first]


@both_ways
@pytest.mark.parametrize("end", [Server.stop, Server.kill], ids=["stopped", "killed"])
def test_a_data_directory_moves(source, target, end):
    with Server(executable=source) as server:
        with Client(server.endpoint) as client:
            revision = fill(client)
            expected = state(client, revision)
        end(server)
        server.executable = target
        with Client(server.start().endpoint) as client:
            assert state(client.wait_ready(), revision) == expected
            assert fill(client) > revision


@both_ways
def test_a_snapshot_moves(source, target, tmp_path):
    with Server(executable=source) as server, Client(server.endpoint) as client:
        revision = fill(client)
        expected = state(client, revision)
        Etcdctl("3.5", server).ok("snapshot", "save", str(tmp_path / "snapshot"))
    with Server(executable=target, start=False) as server:
        restore(server, str(tmp_path / "snapshot"))
        with Client(server.start().endpoint) as client:
            assert state(client, revision) == expected


@both_ways
def test_an_archive_moves(source, target, tmp_path):
    with Server([f"--martlet-backup-dir={tmp_path}", *CONTINUOUS], executable=source) as server:
        wait_until(lambda: "archived a base" in server.log(), "the first base")
        with Client(server.endpoint) as client:
            revision = fill(client)
            expected = state(client, revision)
        wait_archived(tmp_path, revision)
    with Server(executable=target, start=False) as server:
        restore(server, f"--from={tmp_path}", f"--to={revision}")
        with Client(server.start().endpoint) as client:
            assert state(client, revision) == expected
