"""test_exactly_once.py: a leader's failure fails no request on the other members, and repeats none.

Belongs here: the faults, and leases across a partition. Never here: the load and its check (failovers.py).
"""

from __future__ import annotations

import itertools
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import grpc
import pytest
import requests

from cluster import Cluster, Member, wait_until
from failovers import FAULTS, Failovers, Swap, check_history

pytestmark = pytest.mark.cluster


def run(size: int, rounds: list[tuple[str, ...]]) -> None:
    with Cluster(size, network=True, fast_failover=True, flags=("--enable-v2",)) as cluster:
        with Failovers(cluster) as load:
            for faults in rounds:
                load.fail_leaders(*faults)
        print(load.verify())
        assert [failure.error for failure in load.failed_on_survivors()] == []


@pytest.mark.martlet
@pytest.mark.netns
def test_each_kind_of_leader_failure():
    run(3, [(fault,) for fault in FAULTS])


@pytest.mark.martlet
@pytest.mark.netns
def test_two_leaders_fail_in_a_row():
    run(5, [("kill", "freeze"), ("partition", "host failure")])


@pytest.mark.martlet
@pytest.mark.netns
@pytest.mark.target("soak")
def test_soak_a_hundred_failovers():
    run(3, [(fault,) for fault in FAULTS * 25])


@pytest.mark.martlet
@pytest.mark.netns
@pytest.mark.target("soak")
def test_soak_every_pair_of_failures():
    run(5, list(itertools.product(FAULTS, repeat=2)))


@pytest.mark.martlet
def test_without_a_quorum_the_outcome_stays_unknown():
    with Cluster(3) as cluster, ThreadPoolExecutor() as pool:
        leader = cluster.members[cluster.leader()]
        asked, other = (member for member in cluster.members if member is not leader)
        client = cluster.client(asked)
        client.put(b"k", b"1")
        other.kill()
        leader.pause()
        put = pool.submit(client.put, b"k", b"2")
        wait_until(lambda: "\netcd_server_proposals_pending 1" in requests.get(f"{asked.url}/metrics", timeout=5).text,
                   "the put is forwarded")
        leader.end(signal.SIGKILL)
        assert put.exception().details() == "etcdserver: request timed out, possibly due to connection lost"


@pytest.mark.martlet
@pytest.mark.timed
@pytest.mark.netns
@pytest.mark.skipif(not Path("/proc/sys/net/ipv4/tcp_rto_max_ms").exists(), reason="needs Linux 6.15")
def test_requests_outlast_a_cut_that_ends_after_a_retransmission():
    """TCP retransmits after 3 s, and left to itself again after 6 s, when the connection is closed as idle."""
    with Cluster(3, network=True, fast_failover=True, flags=("--enable-v2",)) as cluster:
        with Failovers(cluster) as load:
            cluster.network.isolate(cluster.follower())  # a leadership transfer would bypass a single cut link
            time.sleep(3.6)  # the length of the cut is what is tested
            cluster.network.heal()
            wait_until(lambda: any(swap.ended - swap.began > 3.5 for swap in load.swaps),
                       "the waiting requests are done", 1.9)
        load.verify()
        assert not load.failures


def test_the_check_finds_repetitions_wrong_responses_and_reordering():
    history = [(2, b"a"), (3, b"b")]
    first, second = Swap(0, 1, b"a", b"", 2), Swap(2, 3, b"b", b"a", 3)
    check_history([first, second], history)
    for swaps, events, words in [
            ([first, second], [*history, (4, b"a")], "twice"), ([first, second], history[:1], "lost write"),
            ([replace(second, previous=b"")], history, "wrong response"),
            ([replace(first, began=4, ended=5), second], history, "began later")]:
        with pytest.raises(AssertionError, match=words):
            check_history(swaps, events)


@pytest.mark.timed
@pytest.mark.netns
def test_a_partitioned_leader_revokes_no_lease_that_others_renewed():
    """With the shortest TTL, all leases expire on the old leader while it is cut off."""
    ttl, stop = 2, threading.Event()

    def renew(member: Member, leases: list[int]) -> None:
        while not stop.wait(ttl / 3):
            with suppress(grpc.RpcError, AssertionError), cluster.client(member).keepalive() as stream:
                for lease in leases:
                    stream.ping(lease)

    with Cluster(3, network=True, fast_failover=True) as cluster, ThreadPoolExecutor(20) as pool:
        leader = cluster.members[cluster.leader()]
        others = [member for member in cluster.members if member is not leader]
        clients = [cluster.client(member) for member in others]
        leases = list(pool.map(lambda _: clients[0].grant(ttl).ID, range(200)))
        renewals = [pool.submit(renew, others[number % 2], leases[number::10]) for number in range(10)]
        try:
            # Only a full TTL in each phase shows that no lease expires.
            time.sleep(ttl)
            cluster.network.isolate(leader.number)
            cluster.wait_agreed(others)
            time.sleep(ttl)
            kept = len(clients[0].leases().leases)
            cluster.network.heal()
            cluster.wait_agreed()
            time.sleep(ttl)
            left = len(clients[0].leases().leases)
        finally:
            stop.set()
        for renewal in renewals:
            renewal.result()
        print(f"of 200 leases, {kept} were left during the partition and {left} after it")
        assert left == 200
