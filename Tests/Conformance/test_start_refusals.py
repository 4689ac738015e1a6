"""test_start_refusals.py: a directory with only some of its files serves everything, or is refused.

Belongs here: missing, truncated and mixed files of Martlet and of etcd, and probes while a start waits.
Never here: every combination of inputs (StartDecisionTests.swift), what peers say.
"""

from __future__ import annotations

import itertools
import os
import shutil
import subprocess
import urllib.error
import urllib.request
from collections.abc import Iterator

import pytest

from client import Client
from cluster import Cluster, wait_until
from layout import STORE, refusal, roll_back, served, write
from migration import etcdutl, martlet, restore_flags, tool
from server import Server, ServerFailed, binary, free_port

pytestmark = pytest.mark.martlet


@pytest.fixture
def server() -> Iterator[Server]:
    with Server(start=False) as made:
        yield made


def snapshot_of_etcd(server: Server, value: bytes):
    """A snapshot with that value; the server's directory is gone afterwards."""
    write(server, value)
    martlet("export", server.data_dir, f"--output={server.folder / 'saved.db'}")
    shutil.rmtree(server.data_dir)
    return server.folder / "saved.db"


@pytest.mark.parametrize("kill", [False, True])
def test_any_subset_of_the_files_serves_everything_or_is_refused(server, kill):
    write(server, b"v", kill=kill)
    whole = server.data_dir.rename(server.folder / "whole")
    names = ["identity", "db", "db.pages", "db.meta", "log"]
    outcomes = set()
    for count in range(1, len(names) + 1):
        for lost in itertools.combinations(names, count):
            shutil.rmtree(server.data_dir, ignore_errors=True)
            subprocess.run(["cp", "-a", "--sparse=always", whole, server.data_dir], check=True)
            subprocess.run(["rm", "-r", *lost], check=True, cwd=server.data_dir / STORE)
            try:
                assert served(server) == b"v", f"without {lost}"
                outcomes.add("served")
            except ServerFailed:
                assert server.process.poll() == 1, f"without {lost}: {server.log()}"
                outcomes.add("refused")
    assert outcomes == {"served", "refused"}


def test_the_wal_from_before_a_migration_does_not_replace_a_deleted_store(server):
    write(server, b"old", etcd=True)
    write(server, b"new")
    subprocess.run("rm -r member/martlet member/snap*", shell=True, check=True, cwd=server.data_dir)
    assert "belonged to a Martlet member" in refusal(server)


def test_etcds_member_folder_is_no_data_directory(server):
    write(server, b"old", etcd=True)
    root = server.data_dir
    server.flags.append(f"--data-dir={root}/member")
    assert "set --data-dir to its parent" in refusal(server)
    assert sorted(os.listdir(root / "member")) == ["snap", "wal"]


@pytest.mark.parametrize("size", [0, 1024, 32 << 20])
def test_a_truncated_segment_is_refused(server, size):
    write(server, b"v", kill=True)
    os.truncate(min((server.data_dir / "log").glob("*.wal")), size)
    assert "the segment is truncated" in refusal(server)


def test_a_deleted_segment_is_refused(server):
    server.start()
    wait_until(lambda: len(list((server.data_dir / "log").glob("*.wal"))) == 2, "the next segment is prepared")
    server.kill()
    min((server.data_dir / "log").glob("*.wal")).unlink()
    assert "the segment before it is missing" in refusal(server)


def test_the_loss_of_the_newest_segments_is_refused(server):
    server.start()
    with Client(server.endpoint) as client:
        for number in range(50):
            client.put(b"%d" % number, os.urandom(1_400_000))
    wait_until(lambda: list((server.data_dir / "log").glob("0-last-segment-*")), "the second segment is recorded")
    server.kill()
    for path in (server.data_dir / "log").glob("*[2-9].wal"):
        path.unlink()
    server.start(wait=False)
    assert server.wait_exit() == 1 and "was in use, and is missing" in server.log()


@pytest.mark.parametrize("also", ["", "member/snap"])
def test_etcds_old_files_do_not_replace_a_deleted_store(server, also):
    write(server, b"old", etcd=True)
    write(server, b"new")
    subprocess.run(f"rm -r {STORE} {also}", shell=True, check=True, cwd=server.data_dir)
    assert "its store in" in refusal(server)


def test_after_a_rollback_the_operator_chooses_between_two_stores(server):
    write(server, b"first", etcd=True)
    write(server, b"martlet")
    roll_back(server)
    write(server, b"etcd", etcd=True)
    assert f"move away {server.data_dir / STORE}" in refusal(server)
    told = martlet("export", server.data_dir, f"--output={server.folder / 'x.db'}").stderr
    assert "has both etcd and Martlet data" in told
    (server.data_dir / STORE).rename(server.folder / "aside")
    assert served(server) == b"etcd"


@pytest.mark.parametrize("command", ["rm snap/db", "truncate -s 0 snap/db", "rm -r snap"])
def test_etcds_wal_rebuilds_a_missing_database(server, command):
    write(server, b"v", etcd=True)
    subprocess.run(command, shell=True, check=True, cwd=server.data_dir / "member")
    assert served(server) == b"v"
    assert served(server) == b"v"


@pytest.mark.parametrize("command", ["rm snap/db", "rm snap/*"])
def test_the_wal_of_a_restore_does_not_replace_its_database(server, command):
    etcdutl("snapshot", "restore", snapshot_of_etcd(server, b"saved"), *restore_flags(server))
    subprocess.run(command, shell=True, check=True, cwd=server.data_dir / "member")
    server.start(wait=False)
    assert server.wait_exit() == 1 and "cannot rebuild it" in server.log()


def test_a_database_without_its_wal_is_refused_and_can_be_imported(server):
    write(server, b"v", etcd=True)
    shutil.rmtree(server.data_dir / "member/wal")
    assert "martlet import" in refusal(server)
    old = server.data_dir.rename(server.folder / "old")
    martlet("import", old / "member/snap/db", *restore_flags(server))
    assert served(server) == b"v"


def test_a_restore_that_ignored_wal_dir_is_served(server):
    etcdutl("snapshot", "restore", snapshot_of_etcd(server, b"saved"), *restore_flags(server))
    server.flags = [f"--wal-dir={server.folder / 'wal'}"]
    assert served(server) == b"saved"


def test_an_old_wal_in_wal_dir_is_not_replayed_on_a_restore(server):
    snapshot = snapshot_of_etcd(server, b"saved")
    server.flags = [f"--wal-dir={server.folder / 'wal'}"]
    write(server, b"mistake", etcd=True)
    shutil.rmtree(server.data_dir)
    assert "is it mounted?" in refusal(server)
    etcdutl("snapshot", "restore", snapshot, *restore_flags(server))
    assert "a newer one in" in refusal(server)


def status(url: str) -> int:
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=5) as response:
            return response.status
    except urllib.error.HTTPError as error:
        return error.code
    except OSError:
        return 0


@pytest.mark.cluster
def test_probes_are_answered_while_a_migration_waits_for_a_majority():
    with Cluster(3, start=False) as cluster:
        for member in cluster.members:
            member.executable = tool("etcd-3.5")
            member.start(wait=False)
        cluster.wait_agreed(cluster.members)
        for member in cluster.members:
            member.kill()
        first, second, _ = cluster.members
        probes = f"http://127.0.0.1:{free_port()}"
        first.flags.append(f"--listen-metrics-urls={probes}")
        first.executable = second.executable = binary()
        first.start(wait=False)
        wait_until(lambda: "waiting for a majority" in first.log(), "it waits")
        assert (status(f"{probes}/livez"), status(f"{probes}/readyz")) == (200, 503)
        second.start(wait=False)
        wait_until(lambda: status(f"{probes}/readyz") == 200, "it is ready")


def test_probes_are_answered_while_discovery_is_unreachable(server, monkeypatch):
    probes = f"http://127.0.0.1:{free_port()}"
    words = [word for word in server.command() if not word.startswith("--initial-cluster=")]
    monkeypatch.setattr(server, "command", lambda: [
        *words, f"--listen-metrics-urls={probes}", f"--discovery=http://127.0.0.1:{free_port()}/token"])
    server.start(wait=False)
    wait_until(lambda: status(f"{probes}/livez") == 200, "it lives")
    assert status(f"{probes}/readyz") == 503


@pytest.mark.parametrize("folder", ["", "log"])
def test_a_read_only_folder_is_refused_at_the_start(folder):
    with Server(start=False) as server:
        write(server, b"v")
        path = server.data_dir / STORE / folder
        path.chmod(0o500)
        server.launcher = ["setpriv", "--bounding-set=-dac_override", "--"]
        assert f"{path}: permission denied" in refusal(server)
        path.chmod(0o700)
        assert served(server) == b"v"
