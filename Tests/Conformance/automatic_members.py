"""automatic_members.py: a cluster with automatic membership.

Belongs here: what several test files share. Never here: tests (test_members.py).
"""

from __future__ import annotations

import subprocess

from cluster import Cluster, Member, wait_until
from server import binary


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
