"""test_members.py: members that organise themselves, each with one command line for ever.

Belongs here: --martlet-members and the commands found, scale and leave, with real processes on loopback. Never here:
Kubernetes and its faults (Deploy), which order or proof is taken (the unit tests FoundingTests and ClusterShapeTests).
"""

from __future__ import annotations

import subprocess

import pytest

from cluster import Cluster, Member, wait_until
from server import binary
from v2 import V2

pytestmark = pytest.mark.cluster


class Organised(Member):
    """Its command line never changes: it names hosts, and a secret."""

    def command(self) -> list[str]:
        return [word for word in super().command() if not word.startswith("--initial-cluster")]


class Town:
    """Five places for members, of which some run."""

    def __init__(self, cluster: Cluster, folder, places: int = 5) -> None:
        self.cluster = cluster
        self.secret = folder / "secret"
        self.secret.write_text("0123456789abcdef0123456789abcdef\n")
        self.members = [Organised(cluster, number, "new") for number in range(places)]
        self.hosts = ",".join(f"{member.host}:{member.peer_port}" for member in self.members)
        self.flags = [f"--martlet-members={self.hosts}", f"--martlet-join-token-file={self.secret}"]
        for member in self.members:
            member.flags = self.flags

    def start(self, *numbers: int) -> None:
        for number in numbers:
            member = self.members[number]
            if member not in self.cluster.members:
                self.cluster.members.append(member)
            member.start(wait=False)

    def run(self, *words: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([str(binary()), *words, *self.flags], capture_output=True, text=True, timeout=90)

    def found(self, *numbers: int) -> subprocess.CompletedProcess[str]:
        hosts = ",".join(f"{self.members[n].host}:{self.members[n].peer_port}" for n in numbers)
        return self.run("found", f"--members={hosts}")

    def roles(self) -> dict[str, str]:
        """By name, as the first member that runs says it."""
        try:
            members = self.cluster.client(self.cluster.running[0]).members().members
        except Exception:  # noqa: BLE001 - it may be about to leave
            return {}
        return {member.name: "learner" if member.isLearner else "voter" for member in members}

    def wait_roles(self, **roles: str) -> None:
        wait_until(lambda: self.roles() == roles, f"the members are {roles}")


def voters(*numbers: int) -> dict[str, str]:
    return {f"n{number}": "voter" for number in numbers}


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
