"""test_read_errors.py: disks that fail to read the database file, for a moment or permanently.

Belongs here: that an unreadable page does not count as corrupt. Never here: wrong checksums (test_faults.py,
test_cluster_disks.py). Source of truth: Troubleshooting.md, "Disk errors".
"""

from __future__ import annotations

import random
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

import grpc
import pytest
import requests

from client import Client, op_put
from cluster import Cluster, Member, wait_until
from server import binary
from shims import shim

pytestmark = [pytest.mark.cluster, pytest.mark.martlet]

VALUES = {b"k%02d" % number: random.Random(number).randbytes(8000) for number in range(50)}
KEY = b"k25"
WHOLE_FILE = -1


@pytest.fixture(scope="module")
def library(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return shim("unreadable_disk", tmp_path_factory.mktemp("shim"))


def fault_file(member: Member) -> Path:
    return member.folder / "unreadable"


def restart_cold(cluster: Cluster, member: Member, library: Path) -> Client:
    """Writes VALUES, and restarts a member so that they are only on its disk."""
    cluster.client(member).txn(success=[op_put(key, value) for key, value in VALUES.items()])
    member.environment = {"LD_PRELOAD": str(library), "UNREADABLE": str(fault_file(member))}
    member.restart()
    return cluster.client(member).wait_ready()


def offset_of_value(member: Member) -> int:
    return (member.data_dir / "db").read_bytes().index(VALUES[KEY][6000:6016])


def is_ready(member: Member) -> bool:
    try:
        return requests.get(f"{member.url}/readyz", timeout=5).status_code == 200
    except requests.ConnectionError:
        return False


def is_unavailable(call: Callable[[], object]) -> bool:
    with pytest.raises(grpc.RpcError) as failure:
        call()
    return failure.value.code().name == "UNAVAILABLE" and "cannot be read" in failure.value.details()


def check_intact(cluster: Cluster, member: Member) -> None:
    wait_until(lambda: is_ready(member), "the member is ready again")
    with cluster.connect(member) as client:
        client.put(b"after", b"v")
        assert {item.key: item.value for item in client.prefix(b"k").kvs} == VALUES
        assert not client.alarm("GET").alarms
    assert "is corrupt" not in member.log()


@pytest.fixture
def single() -> Iterator[Cluster]:
    with Cluster(1) as cluster:
        yield cluster


@pytest.mark.parametrize("path", ["read", "write", "scrub"])
def test_a_single_node_recovers_from_a_short_outage(single: Cluster, library: Path, path: str) -> None:
    member = single.members[0]
    client = restart_cold(single, member, library)
    fault_file(member).write_text(str(WHOLE_FILE))
    if path == "read":
        assert is_unavailable(lambda: client.get(KEY))
    elif path == "write":
        assert is_unavailable(lambda: client.put(KEY, b"lost", prev_kv=True))
    wait_until(lambda: "cannot read a database page" in member.log(), "the member reports the page")
    assert not is_ready(member)
    fault_file(member).unlink()
    check_intact(single, member)


def test_a_start_during_an_outage_fails_and_the_next_one_serves(single: Cluster, library: Path) -> None:
    member = single.members[0]
    restart_cold(single, member, library).put(b"only in the log", b"v")
    member.kill()
    fault_file(member).write_text(str(WHOLE_FILE))
    member.start(wait=False)
    wait_until(lambda: "cannot be read" in member.log(), "the member reports the page")
    fault_file(member).unlink()
    wait_until(lambda: not member.running or is_ready(member), "the member exits or recovers")
    if not member.running:
        assert member.wait_exit() == 1
        member.start()
    check_intact(single, member)
    assert single.client(member).wait_ready().get(b"only in the log").value == b"v"


def test_a_single_node_reports_a_bad_sector_and_serves_the_rest(single: Cluster, library: Path) -> None:
    member = single.members[0]
    client = restart_cold(single, member, library)
    fault_file(member).write_text(str(offset_of_value(member)))
    assert is_unavailable(lambda: client.get(KEY))
    wait_until(lambda: not is_ready(member), "the member reports the page")
    client.put(b"other", b"v")
    assert client.get(b"k00").value == VALUES[b"k00"]
    assert not client.alarm("GET").alarms and not is_ready(member)
    member.stop()
    export = subprocess.run([binary(), "export", member.data_dir, "--output", member.folder / "export.db"],
                            env=member.environment, capture_output=True, text=True, check=False)
    assert export.returncode == 1 and "cannot be read" in export.stderr and "corrupt" not in export.stderr


def test_a_bad_sector_is_repaired_from_a_peer(library: Path) -> None:
    with Cluster(3) as three:
        member = three.members[three.follower()]
        client = restart_cold(three, member, library)
        fault_file(member).write_text(str(offset_of_value(member)))
        assert is_unavailable(lambda: client.get(KEY, serializable=True))
        wait_until(lambda: not fault_file(member).exists(), "the sector is written again")
        check_intact(three, member)
