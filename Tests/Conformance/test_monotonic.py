"""test_monotonic.py: while the cluster ID stays the same, the Raft term, the Raft index and the revision do not fall.

Belongs here: these numbers across migrations, imports, restores, recoveries and the return to etcd.
Never here: whether the data arrives (test_takeover.py, test_migrate.py, test_restore.py).
Source: Patroni's `StaleEtcdNodeGuard` (module `patroni.dcs.etcd`), which keeps the highest term per cluster ID.
"""

from __future__ import annotations

import re
import shutil
import signal
from contextlib import closing
from dataclasses import dataclass

import pytest

from client import Client
from cluster import Cluster, wait_until
from in_place import become_martlet, cluster_of_etcd, run, stop_all, way_back
from migration import RELEASES, etcdctl, etcdutl, martlet, restore_flags, tool
from server import Server, binary
from v2 import V2

pytestmark = pytest.mark.martlet

V2_ON = ("--enable-v2",)
# Shortens etcd's elections.
QUICK = ("--heartbeat-interval=20", "--election-timeout=200")


@dataclass
class Seen:
    """What a client can remember of one member."""

    cluster_id: int
    numbers: dict[str, int]

    @classmethod
    def at(cls, server: Server) -> Seen:
        with Client(server.endpoint) as client, closing(V2(server.endpoint)) as old:
            status, header = client.status(), client.range(b"k", serializable=True).header
            headers = old.keys("GET", "/").headers
        return cls(header.cluster_id, {
            "raft_term": header.raft_term, "revision": header.revision, "raftTerm": status.raftTerm,
            "raftIndex": status.raftIndex, "raftAppliedIndex": status.raftAppliedIndex,
            **{name: int(headers[name]) for name in ("x-raft-term", "x-raft-index", "x-etcd-index")}})

    def check_continues(self, *earlier: Seen) -> None:
        for before in earlier:
            assert self.cluster_id == before.cluster_id
            assert all(self.numbers[name] >= number for name, number in before.numbers.items()), (before, self)


def write(server: Server, count: int = 50) -> None:
    with Client(server.endpoint) as client, closing(V2(server.endpoint)) as old:
        for number in range(count):
            client.put(b"k", b"%d" % number)
        old.put("/k", "v")


def age(server: Server) -> Seen:
    """Raises the numbers of a single-node cluster above those of a new one."""
    for _ in range(4):
        server.restart()
    write(server)
    return Seen.at(server)


def etcd(release: str = "3.5", *flags: str) -> Server:
    return Server([*V2_ON, *QUICK, *flags], executable=tool(f"etcd-{release}"))


def raise_term(cluster: Cluster) -> None:
    for _ in range(5):
        cluster.hand_over(cluster.members[cluster.follower()])


@pytest.mark.parametrize("release", RELEASES)
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_a_single_member_continues_etcds_numbers(release: str, number: signal.Signals) -> None:
    with etcd(release, "--snapshot-count=20") as server:
        before = age(server)
        server.end(number)
        become_martlet(server)
        migrated = Seen.at(server)
        migrated.check_continues(before)
        write(server)
        server.restart(signal.SIGKILL)
        Seen.at(server).check_continues(migrated)


def test_a_member_without_keys_continues_etcds_numbers() -> None:
    with etcd() as server:
        server.restart()
        before = Seen.at(server)
        server.stop()
        become_martlet(server)
        Seen.at(server).check_continues(before)


@pytest.mark.cluster
@pytest.mark.parametrize("is_late", [False, True])
def test_a_member_that_missed_elections_continues_the_clusters_numbers(is_late: bool) -> None:
    with cluster_of_etcd(flags=V2_ON) as cluster:
        behind = cluster.members[cluster.follower()]
        behind.kill()
        others = cluster.running
        raise_term(cluster)
        write(others[0])
        before = [Seen.at(member) for member in others]
        stop_all(cluster)
        groups = [others, [behind]] if is_late else [[behind, others[0]], [others[1]]]
        for group in groups:
            become_martlet(*group)
            for member in group:
                Seen.at(member).check_continues(*before)
        write(behind)
        cluster.check_same()


@pytest.mark.cluster
def test_the_term_of_a_member_that_campaigned_alone_is_reached() -> None:
    """Without pre-vote its term rises while its log does not, and the member with the longer log is elected."""
    with cluster_of_etcd(flags=(*V2_ON, *QUICK, "--pre-vote=false")) as cluster:
        alone = cluster.members[cluster.follower()]
        alone.kill()
        ahead = cluster.running[0]
        write(ahead)
        before = Seen.at(ahead)
        stop_all(cluster)
        alone.start(wait=False)
        term = before.numbers["raftTerm"] + 10
        wait_until(lambda: f"became candidate at term {term}" in alone.log(), "ten elections")
        alone.kill()
        term = int(re.findall(r"became candidate at term (\d+)", alone.log())[-2])  # The last may not be on disk.
        for member in (alone, ahead):
            member.flags = list(V2_ON)
        become_martlet(alone, ahead)
        for member in (alone, ahead):
            Seen.at(member).check_continues(before)
            assert Seen.at(member).numbers["raftTerm"] >= term
        write(ahead)
        cluster.check_same()


@pytest.mark.cluster
def test_a_member_that_restarts_without_a_quorum_continues_etcds_numbers() -> None:
    with cluster_of_etcd(flags=V2_ON) as cluster:
        raise_term(cluster)
        write(cluster.members[0])
        before = Seen.at(cluster.members[0])
        stop_all(cluster)
        become_martlet(*cluster.members)
        stop_all(cluster)
        cluster.members[0].start()
        Seen.at(cluster.members[0]).check_continues(before)


@pytest.mark.parametrize("source", ["snapshot", "directory"])
def test_an_import_with_etcds_flags_changes_the_cluster_id(source: str, tmp_path) -> None:
    with etcd() as server:
        before = age(server)
        etcdctl(server, "snapshot", "save", str(tmp_path / "snapshot"))
        server.stop()
        shutil.move(server.data_dir, tmp_path / "directory")
        martlet("import", tmp_path / source, *restore_flags(server))
        become_martlet(server)
        assert Seen.at(server).cluster_id != before.cluster_id


@pytest.mark.parametrize("bump", [(), ("--bump-revision=0",)])
def test_a_restore_changes_the_cluster_id_and_a_second_one_needs_a_new_token(bump: tuple[str, ...], tmp_path) -> None:
    with Server(V2_ON) as server:
        ids = [age(server).cluster_id]
        etcdctl(server, "snapshot", "save", str(tmp_path / "snapshot"))
        for token in ("etcd-cluster", "second"):
            server.stop()
            shutil.rmtree(server.data_dir)
            martlet("snapshot", "restore", tmp_path / "snapshot", *restore_flags(server), *bump,
                    f"--initial-cluster-token={token}")
            server.start()
            ids.append(Seen.at(server).cluster_id)
        assert len(set(ids)) == 3


@pytest.mark.parametrize("is_migrated", [False, True])
def test_recover_changes_the_cluster_id_and_lowers_nothing(is_migrated: bool) -> None:
    with etcd() as server:
        before = age(server)
        server.stop()
        if is_migrated:
            become_martlet(server)
            server.stop()
        martlet("recover", f"--data-dir={server.data_dir}", "--yes")
        become_martlet(server)
        after = Seen.at(server)
        assert after.cluster_id != before.cluster_id
        after.check_continues(Seen(after.cluster_id, before.numbers))


def test_force_new_cluster_on_a_single_etcd_member_continues_its_numbers() -> None:
    with etcd() as server:
        before = age(server)
        server.stop()
        server.flags.append("--force-new-cluster")
        become_martlet(server)
        Seen.at(server).check_continues(before)


@pytest.mark.cluster
def test_force_new_cluster_without_a_quorum_changes_the_cluster_id_and_lowers_nothing() -> None:
    with Cluster(3, flags=V2_ON) as cluster:
        raise_term(cluster)
        survivor = cluster.members[0]
        write(survivor)
        before = Seen.at(survivor)
        # A follower that is killed can lack the last 50 ms of writes (Troubleshooting.md).
        survivor.stop()
        stop_all(cluster)
        survivor.flags.append("--force-new-cluster")
        survivor.start(wait=False)
        wait_until(lambda: "ready to serve" in survivor.log().partition("the only one of a new cluster")[2],
                   "the others are dropped", 120)
        after = Seen.at(survivor)
        assert after.cluster_id != before.cluster_id
        after.check_continues(Seen(after.cluster_id, before.numbers))


def test_a_rollback_continues_the_numbers_from_before_the_migration() -> None:
    """Those that Martlet reported are lost with its writes, because etcd's files are not modified."""
    with etcd() as server:
        before = age(server)
        server.stop()
        become_martlet(server)
        command, migrated = way_back(server), Seen.at(server)
        server.stop()
        run(command, server)
        server.executable = tool("etcd-3.5")
        server.start()
        after = Seen.at(server)
        after.check_continues(before)
        assert after.numbers["raft_term"] >= migrated.numbers["raft_term"], "Martlet held only one election"


@pytest.mark.parametrize("token", ["etcd-cluster", "back"])
def test_etcd_restores_an_export_with_a_lower_term_so_it_needs_a_new_token(token: str, tmp_path) -> None:
    with Server(V2_ON, executable=binary()) as server:
        before = age(server)
        server.stop()
        martlet("export", server.data_dir, "--output", tmp_path / "back.db")
        shutil.rmtree(server.data_dir)
        etcdutl("snapshot", "restore", tmp_path / "back.db", *restore_flags(server), f"--initial-cluster-token={token}")
        server.executable = tool("etcd-3.5")
        server.start()
        after = Seen.at(server)
        assert after.numbers["revision"] == before.numbers["revision"]
        assert after.numbers["raft_term"] < before.numbers["raft_term"]
        assert (after.cluster_id == before.cluster_id) == (token == "etcd-cluster")
