"""test_leader_priority.py: --martlet-leader-priority on real processes, under load.

Belongs here: the transfers that clients must not notice. Never here: the longer waits (LeaderPriorityTests.swift).
"""

from __future__ import annotations

import pytest

from cluster import Cluster, wait_until
from migration import refused
from standbys import repeating

pytestmark = [pytest.mark.martlet, pytest.mark.cluster]


def test_two_servers_lead_and_the_arbiter_only_when_it_must():
    with Cluster(3, start=False) as cluster:
        first, second, arbiter = cluster.members
        first.flags.append("--martlet-leader-priority=1")
        arbiter.flags.append("--martlet-leader-priority=-1")
        for member in (second, arbiter):
            member.start(wait=False)
        cluster.wait_agreed([second, arbiter])
        wait_until(lambda: cluster.agreed([second, arbiter]) == 1, "the second server's leadership")
        client, revisions = cluster.client(arbiter), []
        with repeating(lambda: revisions.append(client.put(b"/k").header.revision)):
            first.start()
            wait_until(lambda: "has a higher priority" in second.log() and cluster.agreed() == 0, "the transfer")
            first.stop()
            # On a busy host the second server may be too slow for this transfer, and then takes over from the arbiter.
            wait_until(lambda: cluster.agreed([second, arbiter]) == 1, "the second server's leadership")
            count = len(revisions)
            wait_until(lambda: len(revisions) > count + 5, "more writes")
        assert revisions == list(range(2, len(revisions) + 2))

        # The arbiter alone has the newest entries, so only it can win.
        second.kill()
        first.start(wait=False)
        assert cluster.wait_agreed([first, arbiter]) == 2
        wait_until(lambda: cluster.agreed([first, arbiter]) == 0, "the first server's return")


def test_a_priority_is_a_small_number():
    refused("--martlet-leader-priority=high", saying="martlet-leader-priority", status=2)
