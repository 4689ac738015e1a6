"""test_older_majority.py: a majority returns on older disks, and one member has the only copy of later writes.

Belongs here: that this member keeps them, and that its advice works. Never here: one member on an older disk
(test_peer_evidence.py). Source of truth: Troubleshooting.md, "Disk images".
"""

from __future__ import annotations

import random
import shutil
import sqlite3
import subprocess
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path

import pytest
import requests

from client import Client
from cluster import Cluster, Member, wait_until
from server import READY, Server, binary, free_port
from shims import shim

pytestmark = [pytest.mark.cluster, pytest.mark.martlet]

CAUSE = "a majority was started on older disks"
# So small that the majority rewrites every page that they are in.
LOST = {b"lost/%02d" % number: b"v" for number in range(40)}
SEGMENT_MEBIBYTES = 64


def martlet(*arguments: str | Path) -> None:
    done = subprocess.run([binary(), *arguments], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr


def start_all(cluster: Cluster, members: list[Member]) -> Client:
    for member in members:
        member.start(wait=False)
    return cluster.client(cluster.wait_agreed(members))


def raise_term(cluster: Cluster, term: int) -> None:
    while cluster.client(cluster.leader()).status().raftTerm < term:
        cluster.hand_over(cluster.members[cluster.follower()])


def write_others(cluster: Cluster, count: int) -> None:
    for number in range(count):
        cluster.client(0).put(b"other/%02d" % number, b"w")


def lost_keys(client: Client) -> dict[bytes, bytes]:
    return {item.key: item.value for item in client.wait_ready().prefix(b"lost/").kvs}


@contextmanager
def reverted_after(write: Callable[[Client, bytes], object], tmp_path: Path) -> Iterator[Cluster]:
    """Two members run on older disks, normally in the same term as the third, which has the writes only in its log."""
    with Cluster(3, flags=("--martlet-log-retention-bytes=0",)) as cluster:
        *older, newer = cluster.members
        cluster.client(0).put(b"common", b"v")
        cluster.check_same()
        for member in cluster.members:
            member.kill()
        for member in older:
            shutil.copytree(member.data_dir, tmp_path / member.name, symlinks=True)
        client = start_all(cluster, cluster.members)
        cluster.check_same()
        for key in LOST:
            write(client, key)
        # With another follower down, the third member must persist its whole log for a write to commit.
        cluster.members[cluster.follower()].kill()
        write(cluster.client(cluster.leader()), b"last")
        term = cluster.client(newer).status().raftTerm
        for member in cluster.members:
            member.kill()
        for member in older:
            member.wipe()
            shutil.copytree(tmp_path / member.name, member.data_dir, symlinks=True)
        start_all(cluster, older)
        raise_term(cluster, term)
        yield cluster


@pytest.fixture
def reverted(tmp_path: Path) -> Iterator[Cluster]:
    with reverted_after(lambda client, key: client.put(key, b"v"), tmp_path) as cluster:
        yield cluster


def check_stops_and_keeps(newer: Member, folder: Path) -> None:
    """The member exits, refuses the next start even with flags to rejoin, and its export has the lost writes."""
    assert newer.wait_exit(60) == 1
    assert "log divergence" in newer.log() and CAUSE in newer.log() and "is corrupt" not in newer.log()
    newer.state = "existing"
    newer.start(wait=False)
    assert newer.wait_exit() == 1
    assert CAUSE in newer.log() and READY not in newer.log()
    martlet("export", newer.data_dir, "--output", folder / "lost.db")
    martlet("snapshot", "restore", folder / "lost.db", f"--data-dir={folder / 'restored'}")
    with Server(data_dir=folder / "restored") as server, Client(server.endpoint) as client:
        assert lost_keys(client) == LOST
        assert not client.prefix(b"other/").kvs


def test_after_a_longer_log_the_member_rejoins_as_advised(reverted: Cluster, tmp_path: Path) -> None:
    newer = reverted.members[2]
    write_others(reverted, 2 * len(LOST))
    newer.start(wait=False)
    check_stops_and_keeps(newer, tmp_path)
    shutil.move(newer.data_dir, tmp_path / "kept")
    newer.start()
    reverted.check_same()


def test_after_a_shorter_log_the_member_is_recovered_as_advised(reverted: Cluster, tmp_path: Path) -> None:
    *older, newer = reverted.members
    write_others(reverted, 3)
    newer.start(wait=False)
    wait_until(lambda: "following a leader" in newer.log() or not newer.running, "the member meets the leader")
    write_others(reverted, 2 * len(LOST))
    assert newer.wait_exit() == 1
    # As after a crash just before the marker was written.
    (newer.data_dir / "member/martlet/DIVERGED").unlink()
    newer.start(wait=False)
    check_stops_and_keeps(newer, tmp_path)
    for member in older:
        member.stop()
    martlet("recover", f"--data-dir={newer.data_dir}", "--yes")
    newer.start()
    with reverted.connect(newer) as client:
        assert lost_keys(client) == LOST
        client.put(b"after", b"v")


def test_entries_of_a_higher_term_do_not_replace_it(reverted: Cluster, tmp_path: Path) -> None:
    raise_term(reverted, reverted.client(0).status().raftTerm + 1)
    write_others(reverted, 2 * len(LOST))
    check_stops_and_keeps(reverted.members[2].start(wait=False), tmp_path)


def step_clocks(cluster: Cluster, members: list[Member], folder: Path) -> None:
    """Sets their clocks ahead, as on VMs that resume. The next revisions then get no time."""
    library = shim("wrong_clock", folder)
    for member in members:
        member.stop()
        member.environment = {"LD_PRELOAD": str(library), "WRONG_CLOCK": str(folder / "shift")}
    start_all(cluster, members)
    (folder / "shift").write_text("600")


def start_behind_the_log(cluster: Cluster, until: str = "fetching a snapshot") -> Member:
    """Starts the third member once the others can send it only a snapshot."""
    *older, newer = cluster.members
    segments = [min((member.data_dir / "log").glob("*.wal")) for member in older]
    for number in range(SEGMENT_MEBIBYTES + 2):
        cluster.client(0).put(b"large", random.Random(number).randbytes(1 << 20))
    cluster.client(0).compact(cluster.client(0).revision())
    wait_until(lambda: not any(segment.exists() for segment in segments), "a checkpoint releases the first segment")
    # The restart drops the entries that the leader still has in memory.
    for member in older:
        member.stop()
    start_all(cluster, older)
    newer.start(wait=False)
    wait_until(lambda: until in newer.log(), f"the member logs {until!r}")
    return newer


@pytest.mark.parametrize("clocks", ["steady", "stepped"])
def test_a_snapshot_does_not_replace_it(reverted: Cluster, tmp_path: Path, clocks: str) -> None:
    if clocks == "stepped":
        step_clocks(reverted, reverted.members[:2], tmp_path)
    write_others(reverted, 2 * len(LOST))
    check_stops_and_keeps(start_behind_the_log(reverted), tmp_path)


def test_a_snapshot_does_not_replace_it_during_a_read_error(reverted: Cluster, tmp_path: Path) -> None:
    *older, newer = reverted.members
    write_others(reverted, 2 * len(LOST))
    for member in older:
        member.stop()
    # A clean stop moves the writes from the log into the database file.
    newer.start(wait=False)
    wait_until(lambda: reverted.status(newer), "the member has opened its store")
    newer.stop()
    start_all(reverted, older)
    with closing(sqlite3.connect(f"file:{newer.data_dir}/db?immutable=1", uri=True)) as database:
        [(page,)] = database.execute("SELECT rootpage FROM sqlite_master WHERE name = 'meta'")
    fault = tmp_path / "unreadable"
    fault.write_text(str((page - 1) * 4096))
    newer.environment = {"LD_PRELOAD": str(shim("unreadable_disk", tmp_path)), "UNREADABLE": str(fault)}
    probes = f"http://127.0.0.1:{free_port()}"
    newer.flags.append(f"--listen-metrics-urls={probes}")
    start_behind_the_log(reverted, until="postponed a snapshot")
    wait_until(lambda: requests.get(f"{probes}/livez", timeout=5).ok, "the waiting member is live")
    assert not requests.get(f"{probes}/readyz/serializable_read", timeout=5).ok
    fault.unlink()
    check_stops_and_keeps(newer, tmp_path)


def test_a_snapshot_does_not_replace_writes_without_a_revision(tmp_path: Path) -> None:
    with reverted_after(lambda client, _: client.grant(3600), tmp_path) as cluster:
        for _ in range(2 * len(LOST)):
            cluster.client(0).grant(3600)
        newer = start_behind_the_log(cluster)
        assert newer.wait_exit(60) == 1
        assert CAUSE in newer.log()
