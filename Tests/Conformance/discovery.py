"""discovery.py: discovery URLs, and members that bootstrap from them.

Belongs here: what several test files share. Never here: tests (test_discovery_service.py).
"""

from __future__ import annotations

from cluster import Cluster, Member
from server import Server
from v2 import V2

SERVICE = ("--martlet-discovery-service",)


def new_url(service: Server, size: int = 3) -> str:
    reply = V2(service.endpoint)("GET", f"/new?size={size}")
    assert reply.status == 200, reply.text
    assert reply.text.startswith(f"http://{service.endpoint}/"), reply.text
    return reply.text


class Founder(Member):
    """A member that is told of the others by nothing but its flags."""

    def command(self) -> list[str]:
        return [word for word in super().command() if not word.startswith("--initial-cluster")]


def founders(cluster: Cluster, count: int, *flags: str) -> list[Founder]:
    cluster.flags = flags
    members = [Founder(cluster, len(cluster.members) + number, "new") for number in range(count)]
    cluster.members += members
    return members
