"""faults.py: the faults, each of which lasts while its context is open.

Belongs here: causing and ending them. Never here: what clients should see (__main__.py).
`victim` is the member of etcd that the standby follows.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager

from availability.faults import Intercepted
from availability.standby.sites import Sites
from cluster import Member


@contextmanager
def hung(_: Sites, victim: Member) -> Iterator[None]:
    victim.pause()
    yield
    victim.resume()


@contextmanager
def slow(sites: Sites, victim: Member) -> Iterator[None]:
    control, field = sites.disks[victim], Intercepted.FIELDS.index("sync_milliseconds")
    control[0], control[field] = 0, 1000
    yield
    control[field] = 0
    assert control[0], "no system call was affected"


@contextmanager
def restarted(_: Sites, victim: Member) -> Iterator[None]:
    victim.stop()
    victim.start(wait=False)
    yield


@contextmanager
def defragmenting(sites: Sites, victim: Member) -> Iterator[None]:
    sites.source.client(victim).defragment()
    yield


@contextmanager
def full(sites: Sites, victim: Member) -> Iterator[None]:
    client, member = sites.source.client(victim), sites.source.member_id(victim)
    assert client.alarm("ACTIVATE", member, "NOSPACE").alarms
    yield
    client.alarm("DEACTIVATE", member, "NOSPACE")


@contextmanager
def cut(sites: Sites, ours: list[int], theirs: list[Member]) -> Iterator[None]:
    for number in ours:
        for member in theirs:
            sites.rig.network.cut(number, member.number)
            sites.rig.network.cut(member.number, number)
    yield
    sites.rig.network.heal()


@contextmanager
def rolling_restart(sites: Sites, _: Member) -> Iterator[None]:
    for member in sites.standby.members:
        member.restart()
        time.sleep(3)
    yield


# In a cell whose name has "etcd-leader", the victim leads.
FAULTS = {
    **{f"standby.{fault.__name__}-etcd-{role}": fault
       for fault in (hung, slow, restarted, defragmenting) for role in ("leader", "follower")},
    "standby.cut-to-etcd-leader": lambda sites, victim: cut(sites, [0, 1, 2], [victim]),
    "standby.cut-from-leader": lambda sites, _: cut(sites, [sites.standby.leader()], sites.source.members),
    "standby.cut-from-follower": lambda sites, _: cut(sites, [sites.standby.follower()], sites.source.members),
    "standby.rolling-restart": rolling_restart,
    "standby.full-etcd-follower": full,
}
