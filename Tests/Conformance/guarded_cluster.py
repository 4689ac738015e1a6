"""guarded_cluster.py: the clients of a cluster with authentication.

Belongs here: what several test files share. Never here: tests (test_auth_cluster.py).
"""

from __future__ import annotations

import time
from collections.abc import Callable

import grpc

from auth import OLD_REVISION, ROOT_PASSWORD, Auth
from client import Client
from cluster import Cluster


def settled(call: Callable[[], object]) -> object:
    """What a call comes to once it is known on this member what changed elsewhere.

    A member that has yet to hear of it is told so by the leader; clients then log in and try again.
    """
    for _ in range(100):
        try:
            return call()
        except grpc.RpcError as error:
            if (error.code().name, error.details()) != OLD_REVISION:
                raise
        time.sleep(0.01)
    raise AssertionError("the member does not catch up")


class GuardedCluster:
    """Clients of each member, with and without tokens."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self._clients: list[Client] = []
        setup = Auth(self.at(0))
        setup.add_user("root", ROOT_PASSWORD)
        setup.grant_role("root", "root")
        setup.enable()
        self.token = setup.authenticate("root", ROOT_PASSWORD)
        cluster.metadata = [("token", self.token)]

    def at(self, number: int, token: str | None = None) -> Client:
        metadata = [("token", token)] if token else []
        client = self.cluster.connect(self.cluster.members[number], metadata=metadata)
        self._clients.append(client)
        return client

    def root(self, number: int) -> Client:
        return self.at(number, self.token)

    def auth(self, number: int = 0) -> Auth:
        return Auth(self.root(number))

    def close(self) -> None:
        for client in self._clients:
            client.close()
