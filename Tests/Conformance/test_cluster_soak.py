"""test_cluster_soak.py: the long loops over a cluster: any fault again and again, and none at all.

Belongs here: what only hours find; MARTLET_SOAK_SECONDS (600) says how long each loop lasts.
Never here: one fault and what comes of it (test_cluster_faults.py).
"""

from __future__ import annotations

import os
import random
import signal
import time
from pathlib import Path

import pytest

from cluster import Cluster, Member
from history import Load
from launch.certs import make_cluster_certificates
from server import HOST, is_etcd

pytestmark = [pytest.mark.cluster, pytest.mark.target("soak")]

SECONDS = float(os.environ.get("MARTLET_SOAK_SECONDS", "600"))
KINDS = ("KILL", "TERM", "STOP", "all", "cut", "one-way", "replace")
if not is_etcd():  # which wants a wiped member removed first, and syncs without the C library
    KINDS += ("wipe", "slow")


def test_soak_one_leader_stays_under_steady_load(tmp_path: Path):
    """With TLS and default flags, as Installation.md starts members."""
    certificates = make_cluster_certificates(tmp_path, [HOST, "localhost"])
    with Cluster(3, certificates=certificates, fast_failover=True) as cluster:
        first = cluster.reign()
        until = time.monotonic() + SECONDS
        while time.monotonic() < until:
            with Load(cluster) as load:
                for _ in range(100):  # what is judged at once has to fit into memory
                    load.warm_up()
            print(load.verify(), flush=True)
        assert cluster.reign() == first


@pytest.mark.netns
def test_soak_any_fault_again_and_again(shim):
    """Every ten faults the history is judged; the same MARTLET_SOAK_SEED chooses the same faults."""
    chosen = os.environ.get("MARTLET_SOAK_SEED")
    seed = int(chosen) if chosen else random.SystemRandom().getrandbits(32)
    print(f"MARTLET_SOAK_SEED={seed}")
    choose = random.Random(seed)
    until = time.monotonic() + SECONDS
    with Cluster(3, network=True, shim=shim, fast_failover=True) as cluster:
        while time.monotonic() < until:
            with Load(cluster, writers=6) as load:
                for _ in range(10):
                    load.warm_up(choose.randrange(10, 200))
                    print(one_fault(cluster, choose), flush=True)
                    load.recover()
            print(load.verify(), flush=True)


def one_fault(cluster: Cluster, choose: random.Random) -> str:
    """Does one fault to one or all members, and undoes it."""
    victim = choose.choice([cluster.leader(), choose.randrange(3)])
    member, lasts = cluster.members[victim], choose.choice([0.1, 1.0, 3.0, 10.0])
    kind = choose.choice(KINDS)
    if kind in ("KILL", "TERM"):
        member.end(signal.Signals[f"SIG{kind}"])
        time.sleep(lasts)
        member.start(wait=False)
    elif kind == "STOP":
        member.pause()
        time.sleep(lasts)
        member.resume()
    elif kind == "all":
        for one in cluster.members:
            one.process.kill()
        for one in cluster.members:
            one.wait_exit()
            one.start(wait=False)
    elif kind in ("wipe", "replace"):
        lose_disk(cluster, member, lasts, is_added_again=kind == "replace")
    elif kind == "slow":
        member.slow_disk(choose.choice([30, 300, 3000]))
        time.sleep(lasts)
        member.slow_disk(0)
    else:
        if kind == "cut":
            cluster.network.isolate(victim)
        else:
            cluster.network.cut(*choose.sample(range(3), 2))
        time.sleep(lasts)
        cluster.network.heal()
    return f"{kind} of n{victim}, {lasts:g} s"


def lose_disk(cluster: Cluster, member: Member, seconds: float, is_added_again: bool) -> None:
    """The member comes back by one command, or under a new id after it was removed and added."""
    old = cluster.member_id(member)
    member.kill()
    member.wipe()
    time.sleep(seconds)
    if is_added_again:
        cluster.change(lambda c: c.member_remove(old))
        cluster.change(lambda c: c.member_add(member.peer_url))
    member.state = "existing"
    member.start(wait=False)


def test_soak_the_leader_hangs_for_minutes():
    with Cluster(3, fast_failover=True) as cluster:
        with Load(cluster) as load:
            load.warm_up()
            leader = cluster.members[cluster.leader()]
            leader.pause()
            time.sleep(120)
            load.recover([member for member in cluster.members if member is not leader])
            leader.resume()
            load.recover()
        print(load.verify())
