"""test_cleanup.py: the scheduled cleanup of overwritten values, on real processes.

Belongs here: its flag, and its schedule across leaders. Never here: its pace (CleanupTests.swift), `defrag`
(test_format.py).
"""

from __future__ import annotations

import sqlite3
import time
from contextlib import closing

import pytest

from cluster import Cluster, wait_until
from migration import refused
from objects import check, fill, format_of

pytestmark = pytest.mark.martlet
FINISHED = "finished cleanup of overwritten values"


@pytest.mark.cluster
def test_leader_changes_neither_postpone_nor_multiply_the_cleanup():
    interval = 3
    with Cluster(3, start=False) as cluster:
        for member in cluster.members:
            member.flags.append(f"--martlet-cleanup-interval={interval}s")
            member.start(wait=False)
        cluster.wait_agreed(cluster.members)
        first, client = cluster.members[0], cluster.client(0)
        wait_until(lambda: format_of(first.endpoint) == "format 2", "the format of a new cluster")
        fill(client, keys=10, versions=2)
        began = time.monotonic()
        client.compact(client.revision(), physical=True)

        def has_two_cleanups() -> bool:
            cluster.hand_over(cluster.members[(cluster.leader() + 1) % 3])
            return sum(member.log().count(FINISHED) for member in cluster.members) >= 2
        wait_until(has_two_cleanups, "two cleanups")
        # Times are stored in whole seconds. A busy host can only make this longer.
        assert time.monotonic() - began > 2 * interval - 2
        check(client, keys=10, version=1)
        first.stop()
        with closing(sqlite3.connect(f"file:{first.data_dir}/db?immutable=1", uri=True)) as database:
            bases, current = (set(database.execute(f"SELECT rev FROM {table}")) for table in ("value_base", "cur"))
        assert bases == current


def test_the_cleanup_cannot_be_turned_off():
    refused("--martlet-cleanup-interval=0", saying="at least 1s", status=2)
