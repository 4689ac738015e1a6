"""test_spares.py: a spare replaces a dead voter, on real processes.

Belongs here: successive failures, and failure domains. Never here: the rules (SpareTests.swift).
"""

from __future__ import annotations

import pytest

from automatic_members import Town, voters
from cluster import Cluster, wait_until

pytestmark = [pytest.mark.martlet, pytest.mark.cluster]


def four_members(cluster, folder, flags):
    town = Town(cluster, folder, places=4)
    for member, flag in zip(town.members, flags, strict=True):
        member.flags = [*town.flags, flag]
    town.start(0, 1, 2)
    assert town.found(0, 1, 2).returncode == 0
    town.start(3)
    town.members[3].wait_ready()
    return town


def test_four_members_survive_two_failures_and_the_first_returns_as_the_spare(tmp_path):
    with Cluster(0, start=False) as cluster:
        town = four_members(cluster, tmp_path, ["--martlet-voter-replacement-timeout=3s"] * 4)
        town.members[2].kill()
        town.wait_roles(**voters(0, 1, 3), n2="learner")
        town.members[1].kill()
        cluster.wait_agreed()
        cluster.client(0).put(b"/k", b"v")
        town.start(1, 2)
        cluster.wait_agreed()
        assert cluster.client(2).get(b"/k").value == b"v"
        assert town.roles() == voters(0, 1, 3) | {"n2": "learner"}


def test_members_in_the_domains_a_a_b_c_survive_the_loss_of_a(tmp_path):
    with Cluster(0, start=False) as cluster:
        town = four_members(cluster, tmp_path, [f"--martlet-failure-domain={name}" for name in "aabc"])
        spread = [voters(0, 2, 3) | {"n1": "learner"}, voters(1, 2, 3) | {"n0": "learner"}]
        wait_until(lambda: town.roles() in spread, "one voter in each domain")
        for member in town.members[:2]:
            member.kill()
        cluster.wait_agreed()
        assert cluster.client(3).put(b"/k").header.revision == 2
