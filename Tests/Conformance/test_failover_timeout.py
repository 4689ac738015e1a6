"""test_failover_timeout.py: --martlet-failover-timeout beside --election-timeout.

Belongs here: which of the two decides, and their limits. Never here: how fast a failover is (Benchmarks).
"""

from __future__ import annotations

import pytest

from cluster import Cluster
from migration import refused
from server import Server
from status import flags_of, status

pytestmark = pytest.mark.martlet


@pytest.mark.cluster
@pytest.mark.parametrize("adaptive, words", [("true", "adaptive from 2000 ms"), ("false", "fixed at 2000 ms")])
def test_it_decides_although_the_election_timeout_is_set(adaptive, words):
    """The outage is as the new leader counted it, so a busy machine cannot make it shorter."""
    flags = "--election-timeout=20000", "--martlet-failover-timeout=2000", f"--martlet-failover-adaptive={adaptive}"
    with Cluster(3, flags=flags) as cluster:
        leader = cluster.members[cluster.leader()]
        assert "fast failover is off" not in leader.log()
        leader.pause()
        cluster.wait_agreed([member for member in cluster.members if member is not leader])
        document = status(*flags_of(cluster), "--timeout=5s")
        assert document["failure_detection"].startswith(words)
        assert 1900 <= document["leader_changes"][0]["outage_ms"] < 20_000


@pytest.mark.parametrize("flag, words", [
    ("--election-timeout=1000", "because --election-timeout is set"), ("--pre-vote=false", "because of --pre-vote")])
def test_the_log_says_what_turned_fast_failover_off(flag, words):
    with Server([flag]) as server:
        assert f"fast failover is off {words}" in server.log()


@pytest.mark.parametrize("flags, words", [
    (["--martlet-failover-adaptive=false", "--election-timeout=1000"], "needs fast failover"),
    (["--martlet-failover-timeout=249"], "must be from 250 ms"),
    (["--martlet-failover-timeout=1001"], "to 1000 ms"),
    (["--martlet-failover-timeout=500", "--pre-vote=false"], "needs pre-votes"),
])
def test_values_that_cannot_work_are_refused(flags, words):
    refused("check", *flags, saying=words, status=2)
