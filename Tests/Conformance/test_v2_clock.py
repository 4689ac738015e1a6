"""test_v2_clock.py: API v2 keys keep their TTLs when a wall clock steps.

Belongs here: the fields `ttl` and `expiration` under wrong clocks. Never here: leader changes (test_v2_cluster.py).
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import closing
from datetime import datetime
from pathlib import Path

import pytest

from cluster import STEADY, Cluster, Member, wait_until
from shims import shim
from v2 import V2, Reply

pytestmark = [pytest.mark.martlet, pytest.mark.cluster]
TTL = 600


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    folder = tmp_path_factory.mktemp("clocks")
    library = shim("wrong_clock", folder)
    with Cluster(3, flags=("--enable-v2", *STEADY), start=False) as made:
        for member in made.members:
            member.environment = {"LD_PRELOAD": str(library), "WRONG_CLOCK": str(folder / member.name)}
            member.start(wait=False)
        made.wait_agreed(made.members)
        yield made


def set_error(member: Member, seconds: int) -> None:
    file = Path(member.environment["WRONG_CLOCK"])
    file.with_suffix(".new").write_text(str(seconds))
    file.with_suffix(".new").rename(file)


def is_dated(reply: Reply, error: int) -> bool:
    """Checks the TTL, and returns whether the expiration agrees with a clock that has this error."""
    node = reply.json["node"]
    assert TTL - 60 < node["ttl"] <= TTL + 10
    return TTL - 60 < datetime.fromisoformat(node["expiration"]).timestamp() - time.time() - error <= TTL + 1


@pytest.mark.parametrize("step", [3600, -3600])
def test_dates_follow_the_clock_of_the_leader_and_no_ttl_changes(cluster: Cluster, step: int) -> None:
    leader, follower = cluster.members[cluster.leader()], cluster.members[cluster.follower()]
    with closing(V2(leader.endpoint)) as at_leader, closing(V2(follower.endpoint)) as at_follower:
        assert is_dated(at_leader.put("/old", ttl=TTL), 0)
        set_error(follower, step)
        assert is_dated(at_follower.put("/new", ttl=TTL), 0)
        assert is_dated(at_follower.get("/old", quorum="true"), 0)

        set_error(leader, step)
        wait_until(lambda: is_dated(at_follower.put("/new", ttl=TTL), step), "the leader's new time")
        assert is_dated(at_leader.get("/old"), step)

        set_error(leader, 0)
        assert is_dated(at_leader.put("/new", ttl=TTL), 0)
        assert is_dated(at_leader.get("/new"), 0)
