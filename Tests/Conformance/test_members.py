"""test_members.py: members that organise themselves, each with one command line for ever.

Belongs here: --martlet-members and the commands found, scale and leave, with real processes on loopback. Never here:
Kubernetes and its faults (Deploy), which order or proof is taken (the unit tests FoundingTests and ClusterShapeTests).
"""

from __future__ import annotations

import pytest

from automatic_members import Town, voters
from cluster import Cluster, wait_until
from v2 import V2

pytestmark = pytest.mark.cluster


@pytest.fixture
def town(tmp_path):
    with Cluster(0, start=False) as cluster:
        yield Town(cluster, tmp_path)


def test_founding_is_one_act_and_members_only_join(town):
    town.start(0, 1)
    wait_until(lambda: "waiting for a cluster to join" in town.members[0].log(), "who sees nobody waits")
    assert not town.roles()
    town.start(2)
    done = town.found(0, 1, 2)
    assert done.returncode == 0, done.stderr
    town.cluster.wait_agreed(town.members[:3])
    town.wait_roles(**voters(0, 1, 2))
    assert done.stdout.startswith("bootstrapped ")
    again = town.found(0, 1, 2)
    assert again.returncode == 0 and "nothing was bootstrapped" in again.stdout, again
    for member in town.members[:3]:
        member.restart()
    town.cluster.wait_agreed(town.members[:3])


def test_members_come_and_go_by_their_number_alone(town):
    town.start(0, 1, 2)
    assert town.found(0, 1, 2).returncode == 0
    town.cluster.wait_agreed(town.members[:3])
    client = town.cluster.client(town.members[0])
    client.put(b"kept", b"1")
    town.start(3)
    town.wait_roles(**voters(0, 1, 2), n3="learner")
    # It serves as all others do, and is ready: nobody waits for it in vain.
    spare = town.members[3]
    spare.wait_ready()
    wait_until(lambda: V2(spare.endpoint)("GET", "/readyz").status == 200, "a spare member is ready")
    assert town.cluster.client(spare).get(b"kept").value == b"1"
    town.cluster.client(spare).put(b"kept", b"1")
    town.start(4)
    town.wait_roles(**voters(0, 1, 2, 3, 4))
    done = town.run("scale", "3")
    assert done.returncode == 0 and "to leave: n4, n3" in done.stdout, done
    town.wait_roles(**voters(0, 1, 2))
    assert town.run("leave", "--if-beyond", "--name=n1").returncode == 0
    # They wait, and come back when there are to be more.
    assert town.run("scale", "5").returncode == 0
    town.wait_roles(**voters(0, 1, 2, 3, 4))
    town.cluster.wait_agreed(town.members)
    assert town.cluster.client(town.members[4]).get(b"kept").value == b"1"


def test_a_lost_disk_is_replaced_and_a_lost_majority_founds_nothing(town):
    town.start(0, 1, 2)
    assert town.found(0, 1, 2).returncode == 0
    town.cluster.wait_agreed(town.members[:3])
    town.cluster.client(town.members[0]).put(b"kept", b"1")
    lost = town.members[2]
    old = town.cluster.member_id(lost)
    lost.kill()
    lost.wipe()
    lost.start(wait=False)
    town.cluster.wait_agreed(town.members[:3])
    town.wait_roles(**voters(0, 1, 2))
    assert town.cluster.member_id(lost) != old
    for member in town.members[1:3]:
        member.kill()
        member.wipe()
        member.start(wait=False)
    wait_until(lambda: "waiting for a cluster to join" in lost.log(), "who lost its disk waits")
    done = town.run("found", f"--members={town.hosts}", "--wait=3s")
    assert done.returncode == 1 and "has no quorum" in done.stderr and not done.stdout, done
    assert town.cluster.agreed(town.members[1:3]) is None, "two empty members must not become a cluster"


def test_strangers_do_not_join(town, tmp_path):
    town.start(0)
    assert town.found(0).returncode == 0
    town.wait_roles(**voters(0))
    other = tmp_path / "other"
    other.write_text("another secret, and long enough")
    town.members[1].flags = [town.flags[0], f"--martlet-join-token-file={other}"]
    town.start(1)
    wait_until(lambda: "does not match this member's" in town.members[1].log(), "the stranger is told why")
    assert town.roles() == voters(0)
    town.members[1].stop()
    town.members[1].flags = town.flags[:1]
    town.start(1)
    assert town.members[1].wait_exit() != 0
    assert "--martlet-join-token-file" in town.members[1].log()
    town.cluster.members.remove(town.members[1])
