"""in_place.py: replaces etcd with Martlet on the same data directories, and rolls that back.

Belongs here: what several test files share. Never here: tests (test_takeover.py).
"""

from __future__ import annotations

import json
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

from cluster import Cluster
from migration import tool
from server import Server, binary


def become_martlet(*servers: Server, wait: bool = True) -> None:
    for server in servers:
        server.executable = binary()
        server.start(wait=False)
    for server in servers if wait else ():
        server.wait_ready()


def way_back(server: Server) -> str:
    """The command that the log names."""
    lines = [json.loads(line) for line in server.log().splitlines() if "this command rolls back" in line]
    return lines[-1]["command"]


def run(command: str, server: Server) -> None:
    """Pastes a command into a shell."""
    subprocess.run(command, shell=True, check=True, cwd=server.folder)


@contextmanager
def cluster_of_etcd(size: int = 3, **more: object) -> Iterator[Cluster]:
    cluster = Cluster(size, start=False, **more)
    try:
        for member in cluster.members:
            member.executable = tool("etcd-3.5")
            member.start(wait=False)
        cluster.wait_agreed(cluster.members)
        yield cluster
    finally:
        cluster.close()


def stop_all(cluster: Cluster) -> None:
    for member in cluster.running:
        member.kill()
