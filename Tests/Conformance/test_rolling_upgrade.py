"""test_rolling_upgrade.py: three members of an older release are upgraded and downgraded under load, one at a time.

Belongs here: two releases in one cluster, and what the older one does on a newer directory. It needs that release's
binary in MARTLET_OLD, so it is no part of the gate. Never here: interrupted upgrades (test_layout_upgrade.py).
"""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from archives import CONTINUOUS, contents, next_second, restored, wait_archived, windows
from cluster import Cluster, wait_until
from failovers import FAULTS, Failovers
from history import Load
from in_place import cluster_of_etcd
from layout import served, write
from migration import martlet
from releases import has_restart_checks, older_release, reads_version_2, skip_if_reads_version_2
from server import Server, binary

pytestmark = [pytest.mark.martlet, pytest.mark.target("upgrade")]


@pytest.fixture
def old() -> Path:
    return older_release()


def needs_later_release(old: Path, flag: str) -> None:
    if "0.3.0" in subprocess.run([old, "--version"], capture_output=True, text=True, check=True).stdout:
        pytest.skip(f"the first release refuses {flag}")


@pytest.mark.cluster
@pytest.mark.parametrize("has_wal_dir", [False, True])
def test_nothing_is_lost(old, has_wal_dir):
    if has_wal_dir:
        needs_later_release(old, "--wal-dir")
    with Cluster(3, start=False) as cluster:
        for member in cluster.members:
            member.executable = old
            member.flags += [f"--wal-dir={member.folder / 'wal'}"] * has_wal_dir
            member.start(wait=False)
        cluster.wait_agreed(cluster.members)
        with Load(cluster) as load:
            for release in (binary(), old, binary()):
                for member in cluster.members:
                    load.warm_up()
                    is_mixed = any(each.executable == old for each in cluster.members)
                    martlet("status", f"--can-stop={member.name}", "--wait=40s", f"--endpoints={cluster.endpoints}",
                            status=4 if is_mixed and not has_restart_checks(old) else 0)
                    member.stop()
                    if release == old and not reads_version_2(old):
                        martlet("downgrade", f"--data-dir={member.data_dir}")
                    member.executable = release
                    member.start()
                    load.recover()
        print(load.verify())
        cluster.check_same()


@pytest.mark.cluster
@pytest.mark.netns
@pytest.mark.parametrize("old_members", [1, 2])
def test_no_request_is_executed_twice_while_leaders_of_both_releases_fail(old, old_members):
    needs_later_release(old, "--enable-v2")
    with Cluster(3, network=True, fast_failover=True, flags=("--enable-v2",), start=False) as cluster:
        for member in cluster.members:
            member.executable = old if member.number < old_members else binary()
            member.start(wait=False)
        cluster.wait_agreed(cluster.members)
        with Failovers(cluster) as load:
            for leader in cluster.members:
                for fault in FAULTS:
                    cluster.hand_over(leader)
                    load.fail_leaders(fault)
        print(load.verify())


@pytest.mark.parametrize("has_wal_dir", [False, True])
@pytest.mark.parametrize("kill", [False, True])
def test_the_older_release_refuses_the_new_layout(old, has_wal_dir, kill):
    skip_if_reads_version_2(old)
    if has_wal_dir:
        needs_later_release(old, "--wal-dir")
    with Server(start=False) as server:
        server.flags = [f"--wal-dir={server.folder / 'wal'}"] * has_wal_dir
        write(server, b"v", kill=kill)
        server.executable = old
        server.start(wait=False)
        assert server.wait_exit() == 1
        assert served(server) == b"v"


@pytest.mark.parametrize("old_count", [1, 2])
@pytest.mark.parametrize("is_old_ahead", [False, True])
def test_members_of_two_releases_migrate_from_etcd_together(old: Path, old_count: int, is_old_ahead: bool) -> None:
    """Releases up to 0.9.1 start the log at index 1 and later ones continue etcd's: a cluster must not have both."""
    needs_later_release(old, "etcd's data directory")
    with cluster_of_etcd() as cluster:
        olds, news = cluster.members[:old_count], cluster.members[old_count:]
        for number in range(100):
            cluster.client(0).put(b"k", b"%d" % number)
        cluster.check_same()
        for member in news + olds if is_old_ahead else olds + news:
            member.kill()
            if len(cluster.running) == 2:
                cluster.client(cluster.leader()).put(b"k", b"last")
        for member in cluster.members:
            member.executable = old if member in olds else binary()
            member.start(wait=False)
        for member in cluster.members:
            member.wait_ready()
            assert cluster.client(member).get(b"k").value == b"last"
            cluster.client(member).put(member.name.encode(), b"v")
        cluster.check_same()


@pytest.mark.cluster
def test_an_archive_is_continued_by_both_releases_and_restores_at_every_point(old, tmp_path):
    if not reads_version_2(old):
        pytest.skip("the older release has no continuous backup")
    points = []
    with Cluster(3, flags=(f"--martlet-backup-dir={tmp_path}", *CONTINUOUS), start=False) as cluster:

        def write_on(leader):
            cluster.wait_agreed(cluster.members)
            # A new leader does not continue a chain that has no base yet.
            wait_until(lambda: windows(tmp_path), "a base")
            cluster.hand_over(leader)
            next_second()
            value = b"%d" % len(points)
            revision = cluster.client(leader).put(b"/a", value).header.revision
            wait_archived(tmp_path, revision)
            points.append((revision, next_second(), value))

        for member in cluster.members:
            member.executable = old
            member.start(wait=False)
        for member in cluster.members:
            write_on(member)
        # With an archive of 04157a33, a time after its last change is refused.
        _, time, value = points[-2 if has_restart_checks(old) else -1]
        with restored(tmp_path, f"--to={time}") as client:
            assert contents(client) == {b"/a": value}
        for member in cluster.members:
            member.executable = binary()
            member.restart()
            write_on(member)
            write_on(cluster.members[-1])
        martlet("backup", "now", f"--endpoints={cluster.endpoints}")
        wait_archived(tmp_path, cluster.client(0).delete(b"/a").header.revision)
    assert len(list((tmp_path / "archive").iterdir())) == 1
    subprocess.run([old, "backup", "verify", tmp_path], check=True)
    for revision, time, value in points:
        for point in (revision, time):
            with restored(tmp_path, f"--to={point}") as client:
                assert contents(client) == {b"/a": value}
