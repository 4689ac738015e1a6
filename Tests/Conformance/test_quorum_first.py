"""test_quorum_first.py: one client's writes, which a leader sends to a quorum first.

Belongs here: that no write depends on one particular follower. Never here: timing (QuorumFirstTests.swift).
Source of truth: Replication.md, "Isolated requests".
"""

import pytest

from cluster import STEADY, Cluster

pytestmark = [pytest.mark.cluster, pytest.mark.martlet]


@pytest.mark.parametrize("enabled", ["true", "false"])
def test_isolated_writes_survive_either_follower_and_a_crash_of_all(enabled):
    with Cluster(3, flags=[*STEADY, f"--martlet-quorum-first={enabled}"]) as three:
        leader = three.members[three.leader()]
        client = three.client(leader)
        for follower in [member for member in three.members if member is not leader]:
            for _ in range(100):
                three.client(follower).put(b"k", b"forwarded")
            follower.pause()
            revision = client.put(b"k", b"direct").header.revision
            assert client.range(b"k").kvs[0].mod_revision == revision
            follower.resume()
        for _ in range(100):
            client.put(b"k", b"last")
        for member in three.members:
            member.kill()
        survivors = [member for member in three.members if member is not leader]
        for member in survivors:
            member.start(wait=False)
        for member in survivors:
            member.wait_ready()
            assert three.connect(member).range(b"k").kvs[0].version == 302
