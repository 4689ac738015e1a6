"""test_cluster_new_member.py: how a new member gets its data, and what operators see meanwhile.

Belongs here: the choice of a snapshot, and its effects. Never here: interrupted transfers (test_cluster_snapshots.py).
"""

from __future__ import annotations

import random

import pytest

from archives import wait_archived
from cluster import STEADY, Cluster, wait_until
from status import finding, flags_of

pytestmark = [pytest.mark.cluster, pytest.mark.martlet]


def value(number):
    return random.Random(number).randbytes(1 << 20)


def write(cluster, megabytes):
    """Returns the last revision."""
    client = cluster.client(cluster.leader())
    return max(client.put(b"large/%03d" % number, value(number)).header.revision for number in range(megabytes))


@pytest.mark.parametrize("megabytes, is_snapshot", [(2, False), (12, True)])
def test_a_long_history_arrives_as_a_snapshot(megabytes, is_snapshot):
    """The others still have their whole logs, which the member would write to its log and again to its database."""
    with Cluster(3, flags=STEADY) as cluster:
        write(cluster, megabytes)
        member, _ = cluster.add()
        cluster.wait_agreed(cluster.members)
        assert cluster.client(member).get(b"large/001").value == value(1)
        assert ("installed a snapshot" in member.log()) == is_snapshot
        member.kill()
        member.start()
        cluster.check_same()


def test_a_slow_copy_is_reported_and_archived(tmp_path):
    """The new member may soon lead, and its log starts after the snapshot, so the archive must not wait for its RPO."""
    archive = (f"--martlet-backup-dir={tmp_path}", "--martlet-backup-continuous", "--martlet-backup-rpo=1h")
    with Cluster(3, flags=(*STEADY, *archive, "--martlet-snapshot-bytes-per-second=100000")) as cluster:
        wait_until(lambda: any("archived a base" in member.log() for member in cluster.members), "the first base")
        write(cluster, 12)
        revision = cluster.client(0).put(b"buffered", b"change").header.revision
        flags = flags_of(cluster)
        member, _ = cluster.add()
        wait_archived(tmp_path, revision)
        wait_until(lambda: "receiving a snapshot" in member.log(), "the progress in the log")
        _, document = finding("lagging", *flags, saying="It is receiving a snapshot.")
        assert not {"new-connections", "peer-rejected"} & {each["id"] for each in document["findings"]}
        assert "waiting for the other members" not in member.log()
