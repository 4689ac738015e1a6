"""test_migrate_unstarted.py: data directories that no etcd has served, or not for long.

Belongs here: what restores of etcd's tools leave, and an etcd that was killed at its first start.
Never here: members that served (test_takeover.py), imports by command (test_migrate.py).
"""

from __future__ import annotations

import shutil
import subprocess
import time
from pathlib import Path

import pytest

from client import Client
from cluster import Cluster
from migration import etcdctl, etcdutl, everything, fill, serving, tool
from server import Server, binary

pytestmark = pytest.mark.martlet

RESTORERS = ["etcdctl-3.4", "etcdutl-3.5"]
CLUSTER_FLAGS = ("--name", "--data-dir", "--initial-advertise-peer-urls", "--initial-cluster=",
                 "--initial-cluster-token")


def restore(restorer: str, snapshot: Path, *flags: str) -> None:
    if restorer == "etcdutl-3.5":
        etcdutl("snapshot", "restore", snapshot, *flags)
        return
    subprocess.run([tool(restorer), "snapshot", "restore", snapshot, *flags], check=True, capture_output=True,
                   env={"ETCDCTL_API": "3"})


def snapshot_of(release: str, folder: Path) -> tuple[Path, list[bytes]]:
    """A snapshot of a member with another id than those that are restored, and its keys."""
    with serving(etcd=release) as (etcd, client):
        fill(client, 100)
        etcdctl(etcd, "snapshot", "save", str(folder / "snapshot.db"), version=release)
        return folder / "snapshot.db", everything(client)


def members(client: Client) -> list[tuple]:
    return [(m.ID, m.name, list(m.peerURLs), m.isLearner) for m in client.members().members]


@pytest.mark.parametrize("source", ["3.4", "3.5"])
@pytest.mark.parametrize("restorer", RESTORERS)
@pytest.mark.parametrize("has_flags", [False, True])
@pytest.mark.parametrize("has_run", [False, True])
def test_a_restored_member_begins_as_martlet(
        source: str, restorer: str, has_flags: bool, has_run: bool, tmp_path: Path) -> None:
    snapshot, keys = snapshot_of(source, tmp_path)
    with Server(start=False) as server:
        flags = [f for f in server.command() if f.startswith(CLUSTER_FLAGS)]
        restore(restorer, snapshot, *(flags if has_flags else [f"--data-dir={server.data_dir}"]))
        release = restorer[-3:]
        with serving(server.data_dir if has_run else shutil.copytree(server.data_dir, tmp_path / "copy"),
                     etcd=release) as (_, client):
            expected = members(client)
            assert len(expected) == 1
        server.start()
        with Client(server.endpoint) as client:
            assert everything(client) == keys
            # Only a member that ran has told its name. A sole member corrects the restore's default peer URL.
            assert [m[::2] for m in members(client)] == [(expected[0][0], [f"http://127.0.0.1:{server.peer_port}"])]
            client.put(b"after", b"1")


@pytest.mark.cluster
@pytest.mark.parametrize("restorer", RESTORERS)
def test_three_restored_members_begin_as_martlet(restorer: str, tmp_path: Path) -> None:
    snapshot, keys = snapshot_of("3.5", tmp_path)
    cluster = Cluster(3, start=False)
    try:
        for member in cluster.members:
            restore(restorer, snapshot, *(f for f in member.command() if f.startswith(CLUSTER_FLAGS)))
        for member in cluster.members:
            member.start(wait=False)
        cluster.wait_agreed(cluster.members)
        for member in cluster.members:
            assert everything(cluster.client(member)) == keys
        assert sorted(m[1] for m in members(cluster.client(0))) == ["n0", "n1", "n2"]
    finally:
        cluster.close()


@pytest.mark.parametrize("release", ["3.4", "3.5"])
def test_an_etcd_that_was_killed_at_its_first_start_is_replaced(release: str) -> None:
    for milliseconds in range(20, 140, 15):
        with Server(executable=tool(f"etcd-{release}"), start=False) as server:
            server.start(wait=False)
            time.sleep(milliseconds / 1000)
            server.kill()
            server.executable = binary()
            server.start()
            with Client(server.endpoint) as client:
                client.put(b"k", b"v")
                server.restart()
                assert client.get(b"k").value == b"v"
                assert len(members(client)) == 1
