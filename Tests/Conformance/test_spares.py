"""test_spares.py: a spare replaces a dead voter, on real processes.

Belongs here: successive failures, failure domains, two releases. Never here: the rules (SpareTests.swift).
"""

from __future__ import annotations

import pytest

from automatic_members import Town, voters
from availability.faults import Intercepted, intercept
from cluster import Cluster, wait_until
from releases import moves_votes, older_release, version_of
from server import binary
from status import status

pytestmark = [pytest.mark.martlet, pytest.mark.cluster]


def four_members(cluster, folder, flags, prepare=lambda members: None):
    town = Town(cluster, folder, places=4)
    prepare(town.members)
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


def test_a_spare_whose_disk_hangs_gets_no_vote_until_it_can_write(tmp_path):
    controls, is_hung = [], Intercepted.FIELDS.index("is_hung")
    with Cluster(0, start=False) as cluster:
        town = four_members(cluster, tmp_path, ["--martlet-voter-replacement-timeout=12s"] * 4,
                            lambda members: controls.append(intercept(members[3], "disk")))
        [control], at = controls, f"--endpoints={town.members[0].url}"

        def spare_state():
            return status(at, "--timeout=20s")["members"][3]["service_state"]
        town.members[2].kill()
        cluster.wait_agreed()
        wait_until(lambda: spare_state() == "healthy", "the spare is healthy")
        control[is_hung] = 1
        try:
            wait_until(lambda: spare_state() != "healthy", "a write shows the hung disk")
            cluster.client(0).put(b"/k", b"v")
            assert town.roles() == voters(0, 1, 2) | {"n3": "learner"}
        finally:
            control[is_hung] = 0
        town.wait_roles(**voters(0, 1, 3), n2="learner")


@pytest.mark.target("upgrade")
@pytest.mark.parametrize("older", [(), (1,), (2,), (3,), (0, 1)], ids=str)
def test_a_swap_falls_due_between_two_releases_and_all_members_are_downgraded_after_it(tmp_path, older):
    old = older_release()
    if not moves_votes(old):
        pytest.skip("the older release has no spares")

    def install(members):
        for member in members:
            member.executable = old if member.number in older else binary()
    with Cluster(0, start=False) as cluster:
        town = four_members(cluster, tmp_path, ["--martlet-voter-replacement-timeout=3s"] * 4, install)
        cluster.hand_over(town.members[0])
        cluster.client(0).put(b"/k", b"before")
        town.members[2].kill()
        town.wait_roles(**voters(0, 1, 3), n2="learner")
        # The log is written in the background, so it can be behind the member list.
        wait_until(lambda: "demoted n2 to learner" in town.members[0].log(), "the leader logs the demotion")
        # A joint change takes one decision, and a promotion with a demotion two.
        is_joint = not older or version_of(old) >= (0, 12)
        assert town.members[0].log().count("changing a member's vote") == (1 if is_joint else 2)
        town.start(2)
        for member in town.members:
            cluster.wait_agreed()
            member.stop()
            member.executable = old
            member.start()
        cluster.wait_agreed()
        assert cluster.client(2).get(b"/k").value == b"before"
        town.members[3].kill()
        town.wait_roles(**voters(0, 1, 2), n3="learner")
        cluster.client(2).put(b"/k", b"after")


def test_members_in_the_domains_a_a_b_c_survive_the_loss_of_a(tmp_path):
    with Cluster(0, start=False) as cluster:
        town = four_members(cluster, tmp_path, [f"--martlet-failure-domain={name}" for name in "aabc"])
        spread = [voters(0, 2, 3) | {"n1": "learner"}, voters(1, 2, 3) | {"n0": "learner"}]
        wait_until(lambda: town.roles() in spread, "one voter in each domain")
        for member in town.members[:2]:
            member.kill()
        cluster.wait_agreed()
        assert cluster.client(3).put(b"/k").header.revision == 2
