"""test_peer_evidence.py: no member serves an empty or older store while a peer shows newer data.

Belongs here: lost disks, old images, copies and rollbacks beside running peers. Never here: what a start concludes
from its own disk alone.
"""

from __future__ import annotations

import json
import shutil
import sqlite3
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import grpc
import pytest

from cluster import STEADY, Cluster, Member, wait_until
from launch.certs import make_cluster_certificates
from migration import etcdctl, etcdutl, tool
from server import HOST, READY, binary, free_port

pytestmark = [pytest.mark.martlet, pytest.mark.cluster]

SUPERSEDED = "this member's data does not match its cluster"
FAST = ("--election-timeout=100", "--heartbeat-interval=10")


def wait_voting(cluster: Cluster, member: Member) -> None:
    wait_until(lambda: (status := cluster.status(member)) and not status.isLearner, f"{member.name} votes")


def grow(cluster: Cluster, size: int) -> None:
    while len(cluster.members) < size:
        wait_voting(cluster, cluster.add()[0])


def put(cluster: Cluster, member: Member, key: bytes, value: bytes) -> None:
    with cluster.connect(member) as client:
        client.wait_ready()
        client.put(key, value)


def get(cluster: Cluster, member: Member, key: bytes) -> bytes | None:
    with cluster.connect(member) as client:
        client.wait_ready()
        found = client.get(key)
        return found.value if found else None


def copy_data(member: Member, target: Path) -> Path:
    """Copies the directory of a member that is not running."""
    return shutil.copytree(member.data_dir, target, symlinks=True)


def restore(member: Member, image: Path) -> None:
    member.wipe()
    shutil.copytree(image, member.data_dir, symlinks=True)


def refused(member: Member, text: str) -> None:
    member.start(wait=False)
    assert member.wait_exit() == 1
    assert text in member.log()


def rejoin(cluster: Cluster, member: Member) -> None:
    member.state, member.initial_cluster = "existing", cluster.initial_cluster()
    member.start(wait=False)
    wait_voting(cluster, member)


# -- the first member of a grown cluster ----------------------------------------------------------


@pytest.fixture
def grown() -> Iterator[Cluster]:
    """Three members, of which the first names only itself in --initial-cluster."""
    with Cluster(1, flags=("--strict-reconfig-check=false",)) as cluster:
        grow(cluster, 3)
        put(cluster, cluster.members[0], b"k", b"real")
        yield cluster


@pytest.mark.parametrize("emptied", [False, True], ids=["as_it_is", "emptied"])
def test_the_first_member_stops_after_a_lost_disk_and_rejoins(grown: Cluster, emptied: bool) -> None:
    first, *others = grown.members
    old = grown.member_id(first)
    first.kill()
    first.wipe()
    grown.wait_agreed(others)
    refused(first, SUPERSEDED)
    assert get(grown, others[0], b"k") == b"real"
    if emptied:
        first.wipe()
    rejoin(grown, first)
    assert grown.status(first).header.member_id != old
    assert get(grown, first, b"k") == b"real"


@pytest.mark.parametrize("clean", [False, True], ids=["killed", "stopped"])
def test_late_evidence_stops_it_durably_and_its_writes_are_kept(grown: Cluster, clean: bool) -> None:
    first, *others = grown.members
    for member in grown.members:
        member.kill()
    first.wipe()
    first.start()
    first.restart()
    put(grown, first, b"meanwhile", b"acknowledged")
    image = first.folder / "image"
    first.kill()
    copy_data(first, image)
    first.start()
    others[0].start(wait=False)
    assert first.wait_exit() == 1
    assert SUPERSEDED in first.log()
    others[0].kill()
    if not clean:
        # As if it had been killed between the marker and its last checkpoint.
        marker = next(first.data_dir.rglob("SUPERSEDED"))
        shutil.copy(marker, image / marker.relative_to(first.data_dir))
        restore(first, image)
    refused(first, SUPERSEDED)
    assert READY not in first.log()
    for member in others:
        member.start(wait=False)
    grown.wait_agreed(others)
    rejoin(grown, first)
    assert (get(grown, first, b"k"), get(grown, first, b"meanwhile")) == (b"real", None)
    kept = next(json.loads(line)["file"] for line in first.log().splitlines() if "set aside the data" in line)
    with closing(sqlite3.connect(f"file:{kept}?immutable=1", uri=True)) as database:
        assert (b"meanwhile",) in database.execute("SELECT CAST(key AS BLOB) FROM cur").fetchall()
    first.restart()


def test_the_first_member_stops_on_an_image_from_before_the_cluster_grew(tmp_path: Path) -> None:
    with Cluster(1, flags=("--strict-reconfig-check=false",)) as cluster:
        first = cluster.members[0]
        first.stop()
        image = copy_data(first, tmp_path / "image")
        first.start()
        grow(cluster, 2)
        first.kill()
        restore(first, image)
        refused(first, "joined this cluster later")


def test_a_stale_member_does_not_stop_a_cluster_that_has_grown_again(grown: Cluster) -> None:
    first, *stale = grown.members
    for member in grown.members:
        member.kill()
    grown.members, grown.former = [first], stale
    first.wipe()
    first.start()
    grow(grown, 2)
    stale[0].start(wait=False)
    wait_until(lambda: "wrongCluster" in first.log(), "the stale member is refused")
    put(grown, first, b"k", b"new")
    first.restart()
    assert get(grown, first, b"k") == b"new"


# -- migrations -----------------------------------------------------------------------------------


def start_as(executable: Path, *members: Member) -> None:
    for member in members:
        member.executable = executable
        member.start(wait=False)


@pytest.fixture
def stopped_etcd() -> Iterator[Cluster]:
    with Cluster(3, start=False) as cluster:
        start_as(tool("etcd-3.5"), *cluster.members)
        cluster.wait_agreed(cluster.members)
        put(cluster, cluster.members[0], b"k", b"first")
        cluster.check_same(quiet=False)
        for member in cluster.members:
            member.kill()
        yield cluster


def test_a_second_migration_keeps_what_etcd_acknowledged_since_the_first(stopped_etcd: Cluster, tmp_path: Path) -> None:
    cluster = stopped_etcd
    old, *others = cluster.members
    image = copy_data(others[0], tmp_path / "etcd")
    start_as(binary(), old, others[0])
    cluster.wait_agreed([old, others[0]])
    for member in (old, others[0]):
        member.stop()
    restore(others[0], image)
    start_as(tool("etcd-3.5"), *others)
    cluster.wait_agreed(others)
    put(cluster, others[0], b"k", b"by etcd")
    for member in others:
        member.kill()
    start_as(binary(), old, others[1])
    wait_until(lambda: "data of an earlier migration" in others[1].log(), "it names the old store")
    wait_until(lambda: "nothing can be served yet" in old.log(), "the old store is withheld")
    start_as(binary(), others[0])
    cluster.wait_agreed(others)
    assert [get(cluster, member, b"k") for member in others] == [b"by etcd"] * 2
    assert READY not in old.log()


@pytest.mark.parametrize("history", ["bootstrapped", "migrated", "etcd"])
def test_a_member_that_kept_its_store_does_not_undo_a_restore_of_the_others(history: str, tmp_path: Path) -> None:
    """etcdutl gives the restored members the ids of the old cluster, and the first entries of its log."""
    with Cluster(3, start=False) as cluster:
        stale, *restored = cluster.members
        start_as(binary() if history == "bootstrapped" else tool("etcd-3.5"), *cluster.members)
        cluster.wait_agreed(cluster.members)
        if history == "migrated":
            for member in cluster.members:
                member.kill()
            start_as(binary(), *cluster.members)
            cluster.wait_agreed(cluster.members)
        for _ in range(6):
            put(cluster, stale, b"k", b"old")
        stale.stop()
        cluster.wait_agreed(restored)
        put(cluster, restored[0], b"k", b"newer")
        etcdctl(restored[0], "snapshot", "save", str(tmp_path / "saved.db"))
        for member in restored:
            member.kill()
            member.wipe()
            etcdutl("snapshot", "restore", tmp_path / "saved.db", f"--name={member.name}",
                    f"--data-dir={member.data_dir}", f"--initial-cluster={member.initial_cluster}",
                    f"--initial-cluster-token={member.token}", f"--initial-advertise-peer-urls={member.peer_url}")
            # The stale member campaigns long before these do.
            member.flags.append("--election-timeout=3000")
        start_as(binary(), stale, restored[0])
        if history != "bootstrapped":
            wait_until(lambda: "cluster that was restored" in restored[0].log(), "it names the other history")
        start_as(binary(), restored[1])
        cluster.wait_agreed(restored)
        assert [get(cluster, member, b"k") for member in restored] == [b"newer"] * 2
        refusal = {"bootstrapped": "another cluster incarnation", "migrated": "different migrations",
                   "etcd": "cluster that was restored"}[history]
        wait_until(lambda: refusal in stale.log(), "the stale member is refused")


def test_the_first_member_stops_on_an_etcd_directory_from_before_the_cluster_grew(tmp_path: Path) -> None:
    with Cluster(1, start=False, flags=("--strict-reconfig-check=false",)) as cluster:
        first = cluster.members[0]
        start_as(tool("etcd-3.5"), first)
        put(cluster, first, b"k", b"old")
        first.stop()
        image = copy_data(first, tmp_path / "etcd")
        first.start()
        for _ in range(2):
            new = cluster.new_member()
            cluster.change(lambda client, new=new: client.member_add(new.peer_url), first)
            cluster.members.append(new)
            new.initial_cluster = cluster.initial_cluster()
            start_as(tool("etcd-3.5"), new)
            cluster.wait_agreed(cluster.members)
        put(cluster, first, b"k", b"real")
        cluster.check_same(quiet=False)
        for member in cluster.members:
            member.kill()
        restore(first, image)
        start_as(binary(), first)
        first.wait_ready()
        start_as(binary(), *cluster.members[1:])
        assert first.wait_exit() == 1 and SUPERSEDED in first.log()
        cluster.wait_agreed(cluster.members[1:])
        first.wipe()
        rejoin(cluster, first)
        assert get(cluster, first, b"k") == b"real"


def test_members_added_before_a_rollback_do_not_replace_what_was_written_since(tmp_path: Path) -> None:
    with Cluster(1, start=False, flags=("--strict-reconfig-check=false",)) as cluster:
        first = cluster.members[0]
        start_as(tool("etcd-3.5"), first)
        put(cluster, first, b"k", b"old")
        first.stop()
        image = copy_data(first, tmp_path / "etcd")
        start_as(binary(), first)
        first.wait_ready()
        grow(cluster, 3)
        added = cluster.members[1:]
        for member in cluster.members:
            member.kill()
        restore(first, image)
        # With these flags a superseded member rejoins, and a supervisor restarts it without asking anyone.
        first.state, first.initial_cluster = "existing", cluster.initial_cluster()
        first.start()
        put(cluster, first, b"k", b"since the rollback")
        start_as(binary(), *added)
        assert first.wait_exit() == 1 and "Either side may have writes" in first.log()
        cluster.wait_agreed(added)
        refused(first, "Either side may have writes")
        for member in added:
            member.kill()
        next(first.data_dir.rglob("SUPERSEDED")).unlink()
        first.start()
        assert get(cluster, first, b"k") == b"since the rollback"


def test_empty_members_bootstrap_nothing_beside_a_member_with_etcds_data(stopped_etcd: Cluster) -> None:
    holder, *empty = stopped_etcd.members
    start_as(binary(), holder)
    wait_until(lambda: "waiting for a majority" in holder.log(), "it waits")
    for member in empty:
        member.wipe()
        member.executable = binary()
        refused(member, "is waiting for a quorum to migrate it")
    holder.kill()
    for member in empty:
        refused(member, "REFUSED")


@pytest.mark.parametrize("over", ["plain", "tls"])
def test_empty_members_bootstrap_nothing_beside_a_running_etcd(over: str, tmp_path: Path) -> None:
    certificates = make_cluster_certificates(tmp_path, [HOST]) if over == "tls" else None
    with Cluster(3, start=False, certificates=certificates) as cluster:
        start_as(tool("etcd-3.5"), *cluster.members)
        cluster.wait_agreed(cluster.members)
        empty = cluster.members[1:]
        for member in empty:
            member.kill()
            member.wipe()
        start_as(binary(), *empty)
        for member in empty:
            wait_until(lambda member=member: "waiting for the other initial" in member.log(), f"{member.name} waits")
            assert "etcd is running at" in member.log() and READY not in member.log()


# -- copies ---------------------------------------------------------------------------------------


def clone(cluster: Cluster, original: Member, *flags: str) -> Member:
    """A process on other ports, with a copy of a member's directory; not started."""
    copy = cluster.new_member()
    cluster.former.append(copy)
    copy.initial_cluster = f"{copy.name}={copy.peer_url}"
    copy.flags += flags
    original.pause()
    copy_data(original, copy.data_dir)
    original.resume()
    return copy


def test_force_new_cluster_on_a_copy_leaves_the_cluster_alone() -> None:
    with Cluster(3, flags=STEADY) as cluster:
        original = cluster.members[cluster.follower()]
        put(cluster, original, b"k", b"old")
        reign = cluster.reign()
        copy = clone(cluster, original, *FAST, "--force-new-cluster")
        put(cluster, original, b"k", b"new")
        losses = original.log().count('"no leader"')
        copy.start(wait=False)
        wait_until(lambda: "the only one of a new cluster" in copy.log(), "the copy becomes a cluster", 120)
        assert (get(cluster, copy, b"k"), get(cluster, original, b"k")) == (b"old", b"new")
        assert (cluster.reign(), original.log().count('"no leader"')) == (reign, losses)


def test_a_clone_makes_no_majority_and_a_member_that_moved_does() -> None:
    with Cluster(3) as cluster:
        put(cluster, cluster.members[0], b"k", b"v")
        cluster.check_same()
        lonely, original, third = cluster.members
        number = cluster.member_id(original)
        lonely.stop()
        copy = clone(cluster, original)
        port = free_port()
        url = f"http://{original.host}:{port}"
        cluster.wait_agreed([original, third])
        cluster.change(lambda client: client.member_update(number, url), original)
        cluster.client(third).get(b"k")
        original.kill()
        third.kill()
        for member in (lonely, copy):
            member.start(wait=False)
        wait_until(lambda: "no member table lists" in copy.log(), "the clone is told why it is refused")
        lonely.wait_ready()
        with cluster.connect(lonely, seconds=3) as client, pytest.raises(grpc.RpcError):
            client.put(b"k", b"by a clone")
        # The member itself has the update in its table, which the other one has missed.
        original.peer_port = port
        original.start(wait=False)
        cluster.wait_agreed([lonely, original])
        put(cluster, lonely, b"k", b"by two")


def test_a_member_that_restarts_at_a_new_url_before_the_update_comes_back() -> None:
    with Cluster(3) as cluster:
        moves, *others = cluster.members
        number = cluster.member_id(moves)
        moves.stop()
        moves.peer_port = free_port()
        moves.start(wait=False)
        wait_until(lambda: "etcdctl member update" in moves.log(), "it is told what is missing")
        cluster.wait_agreed(others)
        cluster.change(lambda client: client.member_update(number, moves.peer_url), others[0])
        cluster.wait_agreed(cluster.members)
        put(cluster, moves, b"k", b"v")


def test_members_that_advertise_other_urls_than_the_table_has_still_meet() -> None:
    """As behind proxies: the table's URLs lead to them, and their flags name others."""
    with Cluster(3) as cluster:
        for member in cluster.members:
            member.stop()
            member.flags.append(f"--initial-advertise-peer-urls=http://{member.host}:{free_port()}")
        for member in cluster.members[:2]:
            member.start(wait=False)
        cluster.wait_agreed(cluster.members[:2])
        put(cluster, cluster.members[0], b"k", b"v")


# -- disk images ----------------------------------------------------------------------------------


def test_a_log_that_went_backwards_is_reported_and_repaired(tmp_path: Path) -> None:
    with Cluster(3, flags=STEADY) as cluster:
        leader, follower = cluster.members[cluster.leader()], cluster.members[cluster.follower()]
        follower.stop()
        image = copy_data(follower, tmp_path / "image")
        follower.start()
        for number in range(20):
            put(cluster, follower, b"k", b"%d" % number)
        assert "went backwards" not in leader.log()
        follower.kill()
        restore(follower, image)
        follower.start()
        for member in (leader, follower):
            wait_until(lambda member=member: "log went backwards" in member.log(), f"{member.name} reports it")
        assert get(cluster, follower, b"k") == b"19"
        cluster.check_same()
